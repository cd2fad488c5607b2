import { EpochFencedError } from '../../../../../../runtime/events/storage/segments/errors.ts';
import { memoryFileSystem } from '../../../../../../runtime/events/storage/segments/memory-file-system.ts';
import { batch, openLog, store } from '../../../../../support/partition-records.ts';
import { assert, suite } from '../../../../../support/suite.ts';
import { oldPartitions, recordsOf, restore } from '../../../../../support/version-1-logs.ts';

const conversion = suite('runtime/events/topics/version-1');

for (const old of oldPartitions) {
  conversion(`a partition of an earlier release opens whole: ${old.name}`, async () => {
    const files = memoryFileSystem();
    restore(files, old);
    const { highWater } = old;
    const first = await openLog({ files, epoch: old.epoch, version1: { highWater } });
    assert.equal(recordsOf(first), old.records);
    const startOffset = Math.min(...Object.keys(old.files).map((name) => Number.parseInt(name, 10)));
    assert.equal([first.startOffset, first.endOffset], [startOffset, highWater]);
    assert.equal(
      files.list('/log').filter((name) => /^\d{20}-/.test(name)),
      [],
    );
    await store(first, batch(['new']));
    await first.close();
    // Its znode may still say where the old one ended.
    for (const version1 of [{ highWater }, null]) {
      const next = await openLog({ files, epoch: old.epoch + 1, version1 });
      assert.equal([next.endOffset, recordsOf(next).slice(0, -1)], [highWater + 1, old.records]);
      await next.close();
    }
  });
}

conversion('an idempotent producer goes on where it was, also when its sequence has begun again at 0', async () => {
  const old = oldPartitions.find(({ name }) => name.startsWith('producers'));
  assert.ok(old !== undefined);
  const files = memoryFileSystem();
  restore(files, old);
  const log = await openLog({ files, epoch: 9, version1: old });
  const [last] = log.producers().filter(({ producerId }) => producerId === 7);
  const sequence = last?.batches.at(-1)?.lastSequence ?? -1;
  assert.equal([last?.producerEpoch, sequence], [3, 13]);
  const stamp = { producerId: 7, producerEpoch: 3 };
  assert.is(log.append(batch(['next'], { ...stamp, baseSequence: sequence + 1 }), 'client').first, old.highWater);
  assert.throws(() => log.append(batch(['later'], { ...stamp, baseSequence: sequence + 3 }), 'client'), /expected 15/);
  await log.close();
});

conversion('a damaged batch costs itself, and the damaged file is kept', async () => {
  const [old] = oldPartitions;
  assert.ok(old !== undefined);
  const files = memoryFileSystem();
  restore(files, old);
  const [name = ''] = Object.keys(old.files).filter((one) => one.endsWith('.log'));
  const fd = files.open(`/log/${name}`, 'update');
  files.write(fd, Buffer.from('#'), 0, 1, 300);
  files.close(fd);
  const warnings: string[] = [];
  const log = await openLog({ files, epoch: 2, version1: old, warn: (text) => void warnings.push(text) });
  assert.equal(recordsOf(log), old.records.slice(-1));
  assert.match(warnings.join(), 'is damaged before byte');
  assert.ok(files.exists(`/log/${name}.damaged`));
  await log.close();
});

conversion('a partition without files goes on at its offset, and a later owner is respected', async () => {
  const files = memoryFileSystem();
  const log = await openLog({ files, version1: { highWater: 12 } });
  await log.close();
  const next = await openLog({ files, epoch: 2 });
  assert.equal([next.startOffset, next.append(batch(['a']), 'client').first], [12, 12]);
  await next.close();
  const [, , , fourth] = oldPartitions;
  assert.ok(fourth !== undefined);
  const others = memoryFileSystem();
  restore(others, fourth);
  await assert.rejects(openLog({ files: others, epoch: 1, version1: fourth }), EpochFencedError);
  assert.equal(others.list('/log').sort(), Object.keys(fourth.files).sort());
});

conversion.run();
