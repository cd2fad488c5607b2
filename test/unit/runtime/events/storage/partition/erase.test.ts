/** Erasing records from a partition's files. */

import { readBatchHeader } from '../../../../../../core/events/batch-bytes/batch-header.ts';
import type { PartitionLog } from '../../../../../../runtime/events/storage/partition/partition-log.ts';
import { verifyPartition } from '../../../../../../runtime/events/storage/partition/verify-partition.ts';
import { compressBatch } from '../../../../../../runtime/events/storage/records/batch-compression.ts';
import { memoryFileSystem } from '../../../../../../runtime/events/storage/segments/memory-file-system.ts';
import { type FileSystem, readSmallFile } from '../../../../../../runtime/kit/files/file-system.ts';
import { Prng } from '../../../../../simulation/prng.ts';
import { CrashDisk } from '../../../../../support/crash-disk.ts';
import { replaceBytes } from '../../../../../support/file-damage.ts';
import { batch, contentOf, openLog, store } from '../../../../../support/partition-records.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('storage/erasing');

const ADA = { key: 'ada', value: 'secret' };
const bob = (value: string) => ({ key: 'bob', value });
const producer = (producerId: number, baseSequence: number) => ({ producerId, producerEpoch: 0, baseSequence });

function eraseAda(log: PartitionLog, { before = log.endOffset, isDryRun = false } = {}) {
  return log.erase({ isErased: ({ key }) => key?.toString() === 'ada', before, isDryRun });
}

function hasSecret(files: FileSystem): boolean {
  return files.list('/log').some((name) => readSmallFile(files, `/log/${name}`)?.includes('secret'));
}

function problemsIn(files: FileSystem): readonly string[] {
  return Array.from(
    verifyPartition(files, { directory: '/log', topicId: 'topic', topic: 't', forceSync: true }),
    ({ problem }) => problem,
  );
}

t('other records keep their offsets, later ones of the key stay, and a dry run only counts', async () => {
  const files = memoryFileSystem();
  const log = await openLog({ files });
  await store(log, batch([ADA, bob('a'), ADA]), batch([ADA]), batch([{ key: 'ada', value: 'later' }]));
  assert.equal(await eraseAda(log, { before: 4, isDryRun: true }), { records: 3, damaged: [] });
  assert.is(contentOf(log).length, 5);
  assert.equal(await eraseAda(log, { before: 4 }), { records: 3, damaged: [] });
  await store(log, batch([bob('b')]));
  assert.equal(contentOf(log), ['1 a', '4 later', '5 b']);
  assert.not(hasSecret(files));
  await log.erase({ isErased: () => false, before: log.endOffset, isDryRun: false });
  assert.is(log.growing?.baseOffset, 5, 'a segment without the key keeps growing');
  await log.close();
  assert.equal(problemsIn(files), []);
});

t('compressed batches lose the records too, in every codec', async () => {
  const log = await openLog();
  const long = 'x'.repeat(200);
  const codecs = ['gzip', 'snappy', 'lz4', 'zstd'] as const;
  await store(log, ...codecs.map((codec) => compressBatch(batch([ADA, bob(long)]), codec)));
  await eraseAda(log);
  assert.equal(
    contentOf(log),
    [1, 3, 5, 7].map((offset) => `${offset} ${long}`),
  );
});

t('open, aborted and committed transactions keep their outcome, and a repeated batch is still recognized', async () => {
  const files = memoryFileSystem();
  const log = await openLog({ files });
  const end = (to: PartitionLog, producerId: number, isCommit: boolean) =>
    to.appendMarker({ producerId, producerEpoch: 0, isCommit, coordinatorEpoch: 0 });
  for (const id of [1, 2, 3])
    log.append(batch([ADA, bob(`t${id}`)], { ...producer(id, 0), isTransactional: true }), 'client');
  end(log, 1, false);
  end(log, 2, true);
  await store(log, batch([ADA], producer(4, 0)));
  assert.is((await eraseAda(log))?.records, 4);
  assert.not(hasSecret(files));
  await log.close();
  const next = await openLog({ files, epoch: 2 });
  assert.is(next.append(batch([ADA], producer(4, 0)), 'client').type, 'repeated');
  assert.equal(contentOf(next, { isolation: 'committed' }), ['3 t2']);
  end(next, 3, true);
  await next.sync();
  assert.equal(contentOf(next, { isolation: 'committed' }), ['3 t2', '5 t3']);
});

t('it finishes a running compaction first, and reaches records that were deleted but are still in a file', async () => {
  const files = memoryFileSystem();
  const log = await openLog({ files, settings: { cleanup: 'both', segmentBytesMax: 300, cleanSliceBytes: 50 } });
  for (let n = 0; n < 12; n++) await store(log, batch([ADA, bob(`v${n}`)]));
  assert.ok(log.clean().hasMore);
  log.removeBefore(1);
  await eraseAda(log);
  assert.not(hasSecret(files));
  assert.is(contentOf(log).at(-1), '23 v11');
});

t('a damaged segment is named and keeps the tombstones after it, until its loss is accepted', async () => {
  const files = memoryFileSystem();
  const log = await openLog({ files, settings: { segmentBytesMax: 170 }, warn: () => {} });
  await store(log, batch([bob('lost')]), batch([ADA]), batch([{ key: 'ada', value: null }]));
  const path = `/log/${'0'.repeat(20)}.log`;
  const bytes = Buffer.from(readSmallFile(files, path) ?? []);
  bytes[readBatchHeader(bytes, 0).bytes - 2] = 0;
  replaceBytes(files, path, bytes);
  assert.equal((await eraseAda(log))?.damaged, [path]);
  assert.equal(contentOf(log), ['lost 0-0', '1 secret', '2 null']);
  await log.acceptLosses([{ first: 0, next: 1 }]);
  assert.equal(await eraseAda(log), { records: 2, damaged: [] });
  assert.not(hasSecret(files));
});

t('a power cut at any step loses nothing else, and a finished erase survives one', async () => {
  const settings = { segmentBytesMax: 300 };
  const others = Array.from({ length: 8 }, (_, n) => `${2 * n + 1} v${n}`);
  for (let step = 1, isDone = false; !isDone; step++) {
    const disk = new CrashDisk(new Prng(step));
    const log = await openLog({ files: disk.files(), settings });
    for (let n = 0; n < 8; n++) await store(log, batch([ADA, bob(`v${n}`)], producer(1, 2 * n)));
    disk.crashAt = disk.steps + step;
    isDone = await eraseAda(log).then(
      () => !disk.isDown,
      () => false,
    );
    disk.restart();
    const files = disk.files();
    const next = await openLog({ files, settings, epoch: 1 + (step % 2) });
    if (!isDone) await eraseAda(next);
    assert.equal([step, contentOf(next), next.endOffset, hasSecret(files)], [step, others, 16, false]);
    await next.close();
    assert.equal(problemsIn(files), []);
  }
});

t.run();
