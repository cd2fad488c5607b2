/** A partition that continues at a higher offset after a restore. */

import { OffsetJumps } from '../../../../../../core/events/records/offset-jumps.ts';
import { offsetAfterRestore } from '../../../../../../core/events/records/restore-offset.ts';
import { verifyPartition } from '../../../../../../runtime/events/storage/partition/verify-partition.ts';
import { memoryFileSystem } from '../../../../../../runtime/events/storage/segments/memory-file-system.ts';
import type { FileSystem } from '../../../../../../runtime/kit/files/file-system.ts';
import { Prng } from '../../../../../simulation/prng.ts';
import { CrashDisk } from '../../../../../support/crash-disk.ts';
import { eventually } from '../../../../../support/eventually.ts';
import { batch, contentOf, openLog, store, TIME_MS } from '../../../../../support/partition-records.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('storage/offset jumps');
const firstOffset = offsetAfterRestore(0, TIME_MS);

function damageIn(files: FileSystem): readonly unknown[] {
  const partition = { directory: '/log', topicId: 'topic', topic: 't', forceSync: true };
  return [...verifyPartition(files, partition)].filter(({ level }) => level === 'damage');
}

t('each restore continues higher, whatever the clock says', () => {
  assert.ok(offsetAfterRestore(0, TIME_MS + 1000) > firstOffset);
  for (const nowMs of [0, TIME_MS - 1, TIME_MS, 1e15])
    assert.is(offsetAfterRestore(firstOffset, nowMs), firstOffset + 1e10);
});

t('counting forward and back leaves the jumps out', () => {
  const jumps = new OffsetJumps([
    { first: 5, next: 100 },
    { first: 102, next: 200 },
  ]);
  assert.equal([jumps.count(0, 203), jumps.count(50, 101), jumps.count(150, 5)], [10, 1, 0]);
  for (const end of [4, 5, 50, 100, 101, 203])
    for (let count = 0; count < 12; count++) assert.is(jumps.count(jumps.back(end, count), end), count);
});

t('a read inside the gap gets the next record, and an open transaction keeps its outcome', async () => {
  const files = memoryFileSystem();
  const producer = { producerId: 0, producerEpoch: 0 };
  const before = await openLog({ files });
  await store(before, batch(['a']), batch(['open'], { ...producer, baseSequence: 0, isTransactional: true }));
  await before.close();
  for (const epoch of [1, 2]) {
    const log = await openLog({ files, firstOffset, epoch });
    if (epoch === 1) await store(log, batch(['b']));
    else log.appendMarker({ ...producer, isCommit: false, coordinatorEpoch: 0 });
    await log.sync();
    assert.equal(contentOf(log, { from: 7 }), [`${firstOffset} b`]);
    assert.equal(contentOf(log, { isolation: 'committed' }), epoch === 1 ? ['0 a'] : ['0 a', `${firstOffset} b`]);
    assert.equal(log.jumps, [{ first: 2, next: firstOffset }]);
    await log.close();
  }
  assert.equal(damageIn(files), []);
});

t('compaction and erasing work across the gap', async () => {
  const files = memoryFileSystem();
  const settings = { cleanup: 'compact', segmentBytesMax: 100, indexIntervalBytes: 0 } as const;
  const of = (key: string, value: string) => batch([{ key, value }]);
  const before = await openLog({ files, settings });
  await store(before, of('a', 'old'), of('b', 'kept'), of('c', 'secret'));
  await before.close();
  const log = await openLog({ files, settings, firstOffset });
  await store(log, of('a', 'new'), of('c', 'secret'));
  await eventually(() => !log.clean().hasMore);
  await log.erase({ isErased: ({ key }) => key?.toString() === 'c', before: log.endOffset, isDryRun: false });
  assert.equal(contentOf(log), ['1 kept', `${firstOffset} new`]);
  await log.close();
  assert.equal(damageIn(files), []);
});

t('a power cut at any step of the jump is no loss', async () => {
  for (const old of [[], ['a']]) {
    for (let step = 1, isDone = false; !isDone; step++) {
      const disk = new CrashDisk(new Prng(step));
      const before = await openLog({ files: disk.files() });
      if (old.length > 0) await store(before, batch(old));
      await before.close();
      const log = await openLog({ files: disk.files(), firstOffset });
      disk.crashAt = disk.steps + step;
      isDone = await store(log, batch(['b'])).then(
        () => !disk.isDown,
        () => false,
      );
      disk.restart();
      const next = await openLog({ files: disk.files(), firstOffset, epoch: 1 + (step % 2), warn() {} });
      const added = isDone || next.endOffset > firstOffset ? ['b', 'c'] : ['c'];
      await store(next, batch(['c']));
      const expected = [...old.map((word) => `0 ${word}`), ...added.map((word, at) => `${firstOffset + at} ${word}`)];
      assert.equal([step, contentOf(next), next.losses.all], [step, expected, []]);
      await next.close();
      assert.equal(damageIn(disk.files()), []);
    }
  }
});

t.run();
