import { compressBatch } from '../../../../../../runtime/events/storage/records/batch-compression.ts';
import {
  EpochFencedError,
  ForeignPartitionError,
  OffsetOutOfRangeError,
} from '../../../../../../runtime/events/storage/segments/errors.ts';
import { memoryFileSystem } from '../../../../../../runtime/events/storage/segments/memory-file-system.ts';
import type { FileSystem } from '../../../../../../runtime/kit/files/file-system.ts';
import { batch, batchesOf, contentOf, openLog, store, TIME_MS } from '../../../../../support/partition-records.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const log = suite('runtime/events/topics/partition');

/** Notes which segments are read. */
function watched(): { readonly files: FileSystem; readonly read: Set<string> } {
  const inner = memoryFileSystem();
  const segments = new Map<number, string>();
  const read = new Set<string>();
  const files: FileSystem = {
    ...inner,
    open(path, mode) {
      const fd = inner.open(path, mode);
      segments.set(fd, path);
      return fd;
    },
    read(fd, ...rest) {
      const path = segments.get(fd) ?? '';
      if (path.endsWith('.log')) read.add(path);
      return inner.read(fd, ...rest);
    },
  };
  return { files, read };
}

log('readers see what is durable, and nothing else', async () => {
  const partition = await openLog();
  assert.equal(partition.append(batch(['a', 'b']), 'client'), {
    type: 'appended',
    first: 0,
    next: 2,
    appendTimeMs: -1,
  });
  assert.equal([partition.endOffset, partition.durableOffset, contentOf(partition)], [2, 0, []]);
  const syncing = partition.sync();
  // The disk is at work from here on.
  await null;
  partition.append(batch(['c']), 'client');
  await syncing;
  assert.equal([partition.endOffset, partition.durableOffset, contentOf(partition)], [3, 2, ['0 a', '1 b']]);
  await partition.sync();
  assert.equal(contentOf(partition, { from: 1 }), ['1 b', '2 c']);
  await partition.close();
});

log('without fsync everything is visible at once', async () => {
  const partition = await openLog({ settings: { forceSync: false } });
  partition.append(batch(['a']), 'client');
  assert.equal([partition.durableOffset, contentOf(partition)], [1, ['0 a']]);
  await partition.close();
});

log('a partition that was never written to leaves nothing on the disk', async () => {
  const files = memoryFileSystem();
  for (const epoch of [1, 2]) await (await openLog({ files, epoch })).close();
  assert.not.ok(files.exists('/log'));
});

log('the next owner finds all that was written, however the last one ended', async () => {
  for (const end of ['closed', 'killed', 'frozen']) {
    const files = memoryFileSystem();
    const first = await openLog({ files });
    await store(first, batch(['a', 'b']), batch(['c']));
    if (end === 'closed') await first.close();
    const second = await openLog({ files, epoch: end === 'killed' ? 1 : 2 });
    assert.equal([second.startOffset, second.endOffset, second.durableOffset], [0, 3, 3], end);
    await store(second, batch(['d']));
    assert.is(
      second.segmentCount,
      end === 'frozen' ? 2 : 1,
      `${end}: an own segment only beside one that may still live`,
    );
    await second.close();
    const third = await openLog({ files, epoch: 3 });
    assert.equal(contentOf(third), ['0 a', '1 b', '2 c', '3 d'], end);
    await third.close();
  }
});

log('an owner that was replaced writes in vain, and may not open the partition again', async () => {
  for (const hasWritten of [true, false]) {
    const files = memoryFileSystem();
    const settings = { segmentBytesMax: 200 };
    const fenced = await openLog({ files, settings });
    const content = hasWritten ? ['0 a', '1 b'] : [];
    if (hasWritten) await store(fenced, batch(['a']), batch(['b']));
    const owner = await openLog({ files, settings, epoch: 2 });
    if (!hasWritten) await store(owner, batch(['a']), batch(['b']));
    const writeOn = async (): Promise<void> => {
      for (let count = 0; count < 10; count++) await store(fenced, batch([`stray ${count}`]));
    };
    await assert.rejects(writeOn(), EpochFencedError);
    await store(owner, batch(['c']), batch(['d']));
    content.splice(0, 2, '0 a', '1 b', '2 c', '3 d');
    assert.equal(contentOf(owner), content);
    await assert.rejects(openLog({ files, epoch: 1 }), EpochFencedError);
    await fenced.close();
    await owner.close();
    const next = await openLog({ files, settings, epoch: 3 });
    assert.equal(contentOf(next), content);
    await next.close();
  }
});

log('files have the names and the layout that Kafka gives them', async () => {
  const files = memoryFileSystem();
  const settings = { segmentBytesMax: 1000, indexIntervalBytes: 200 };
  const partition = await openLog({ files, settings, epoch: 7, topicId: 'x4_5hyp7QCmEwYL2vJTRWg' });
  for (let index = 0; index < 20; index++) await store(partition, batch([`event ${index}`]));
  await partition.close();
  const textOf = (name: string): string => {
    const fd = files.open(`/log/${name}`, 'read');
    const bytes = Buffer.alloc(files.size(fd));
    files.read(fd, bytes, 0, bytes.length, 0);
    files.close(fd);
    return name.includes('0000') ? bytes.toString('hex') : bytes.toString();
  };
  assert.equal(files.list('/log').sort(), [
    '00000000000000000000.index',
    '00000000000000000000.log',
    '00000000000000000000.timeindex',
    '00000000000000000013.index',
    '00000000000000000013.log',
    '00000000000000000013.snapshot',
    '00000000000000000013.timeindex',
    '00000000000000000020.snapshot',
    'clean-shutdown',
    'leader-epoch-checkpoint',
    'partition.metadata',
    'segment-checkpoint',
    'synced-end',
  ]);
  assert.is(textOf('leader-epoch-checkpoint'), '0\n1\n7 0\n');
  assert.is(textOf('partition.metadata'), 'version: 0\ntopic_id: x4_5hyp7QCmEwYL2vJTRWg\n');
  // Offset 3 ends the batch at byte 225, and so on.
  assert.is(textOf('00000000000000000000.index').slice(0, 32), '00000003000000e1' + '00000006000001c2');
  const stored = textOf('00000000000000000000.log');
  assert.match(stored, /^0{16}0000003f0000000702/, 'batches and nothing else: offset, length, epoch, magic');
  await assert.rejects(openLog({ files, epoch: 8, topicId: 'another' }), ForeignPartitionError);
});

log('segments follow one another by size and by age, and read as one', async () => {
  let nowMs = TIME_MS;
  const files = memoryFileSystem();
  const settings = { segmentBytesMax: 400, segmentAgeMsMax: 1000, indexIntervalBytes: 100 };
  const partition = await openLog({ files, nowMs: () => nowMs, settings });
  const names = Array.from({ length: 40 }, (_, index) => `n${index}`);
  for (const name of names) await store(partition, batch([name]));
  const bySize = partition.segmentCount;
  assert.ok(bySize > 5, `${bySize} segments`);
  nowMs += 1001;
  await store(partition, batch(['late']));
  assert.is(partition.segmentCount, bySize + 1);
  const content = [...names, 'late'].map((name, offset) => `${offset} ${name}`);
  await partition.close();
  const next = await openLog({ files, epoch: 2, settings });
  for (const bytesMax of [1, 150, 1 << 20]) assert.equal(contentOf(next, { bytesMax }), content);
  for (const from of [0, 1, 17, 39, 40, 41]) assert.equal(contentOf(next, { from }), content.slice(from));
  for (const from of [-1, 42]) {
    assert.throws(() => next.read(from, { bytesMax: 1, isolation: 'committed' }), OffsetOutOfRangeError);
  }
  await next.close();
});

log(
  'a read gives whole batches, from the one that contains the offset, in few pieces, from memory and from files',
  async () => {
    const files = memoryFileSystem();
    const partition = await openLog({ files });
    const size = batch(['a', 'b', 'c']).length;
    for (let index = 0; index < 100; index++) partition.append(batch(['a', 'b', 'c']), 'client');
    await partition.sync();
    await partition.close();
    const next = await openLog({ files, epoch: 2 });
    for (const source of [partition, next]) {
      const isFromFile = source === next;
      if (!isFromFile) continue;
      const first = source.read(4, { bytesMax: 10, isolation: 'committed' });
      assert.equal([first.next, first.batches.length, first.batches[0]?.length], [6, 1, size]);
      const more = source.read(4, { bytesMax: 10 * size + 1, isolation: 'committed' });
      assert.equal([more.next, more.batches.length, more.batches[0]?.length], [33, 1, 10 * size]);
      assert.equal([...batchesOf(more.batches)].map(({ header }) => header.baseOffset).slice(0, 3), [3, 6, 9]);
    }
    for (let index = 0; index < 10; index++) await store(next, batch(['x', 'y', 'z']));
    const recent = next.read(301, { bytesMax: 3 * size, isolation: 'committed' });
    assert.equal([recent.next, recent.batches.length, recent.batches[0]?.length], [309, 1, 3 * size]);
    await next.close();
  },
);

log('after an orderly end no segment is read, and after a crash the last one alone', async () => {
  const { files, read } = watched();
  const settings = { segmentBytesMax: 1000 };
  const first = await openLog({ files, settings });
  for (let index = 0; index < 50; index++) await store(first, batch([`event ${index}`]));
  await first.close();
  read.clear();
  const second = await openLog({ files, settings, epoch: 2 });
  assert.equal([second.endOffset, read.size], [50, 0]);
  await store(second, batch(['more']));
  const third = await openLog({ files, settings, epoch: 2 });
  assert.equal([third.endOffset, read.size], [51, 1]);
  await third.close();
});

log('a partition that rests now and then is still opened by its last segment alone', async () => {
  const { files, read } = watched();
  const settings = { segmentBytesMax: 1000, retentionMs: null };
  let nowMs = TIME_MS;
  const first = await openLog({ files, settings, nowMs: () => nowMs });
  for (let index = 0; index < 30; index++) await store(first, batch([`event ${index}`]));
  for (const word of ['a', 'b', 'c']) {
    nowMs += 61_000;
    first.clean();
    await store(first, batch([word]));
  }
  read.clear();
  const second = await openLog({ files, settings });
  assert.equal([second.endOffset, read.size], [33, 1]);
  await second.close();
});

log('the files beside the segments can be lost: all of them are rebuilt', async () => {
  const files = memoryFileSystem();
  const settings = { segmentBytesMax: 1000, indexIntervalBytes: 200 };
  const first = await openLog({ files, settings });
  const stamp = { producerId: 5, producerEpoch: 0, isTransactional: true };
  for (let index = 0; index < 30; index++) {
    first.append(batch([`event ${index}`], { ...stamp, baseSequence: index }), 'client');
    first.appendMarker({ ...stamp, isCommit: index % 2 === 0, coordinatorEpoch: 0 });
  }
  await first.sync();
  const committed = contentOf(first, { isolation: 'committed' });
  assert.is(committed.length, 15);
  await first.close();
  for (const name of files.list('/log')) if (!name.endsWith('.log')) files.remove(`/log/${name}`);
  const warnings: string[] = [];
  const second = await openLog({ files, settings, epoch: 2, warn: (text) => void warnings.push(text) });
  assert.match(warnings.join('\n'), /^\/log\/segment-checkpoint is damaged or missing: .*$/);
  assert.equal(contentOf(second, { isolation: 'committed' }), committed);
  assert.is(contentOf(second).length, 30);
  assert.is(second.append(batch(['event 29'], { ...stamp, baseSequence: 29 }), 'client').type, 'repeated');
  await second.close();
});

log('the first record at or after a time is found, with any timestamp type and compression', async () => {
  const times = [100, 300, 200, 400, 500, 450, 600, 700, 800];
  for (const codec of ['none', 'gzip'] as const) {
    const files = memoryFileSystem();
    const settings = { segmentBytesMax: 300, indexIntervalBytes: 60, timestampBeforeMsMax: null };
    const partition = await openLog({ files, settings });
    for (let index = 0; index < times.length; index += 3) {
      const words = times.slice(index, index + 3).map((timeMs) => ({ value: `${timeMs}`, timeMs }));
      await store(partition, compressBatch(batch(words), codec));
    }
    const found = (timeMs: number): number | undefined => partition.offsetAt(timeMs, 'committed')?.offset;
    assert.equal([0, 100, 101, 250, 350, 401, 501, 701, 801].map(found), [0, 0, 1, 1, 3, 4, 6, 8, undefined], codec);
    assert.equal(partition.latest(), { offset: 8, timeMs: 800 });
    await partition.close();
  }
  let nowMs = TIME_MS;
  const partition = await openLog({ nowMs: () => nowMs, settings: { timestampType: 'append' } });
  const { appendTimeMs } = partition.append(batch([{ value: 'a', timeMs: 5 }]), 'client');
  nowMs += 10;
  await store(partition, batch([{ value: 'b', timeMs: 6 }]));
  assert.equal(
    [appendTimeMs, partition.offsetAt(TIME_MS + 1, 'committed')],
    [TIME_MS, { offset: 1, timeMs: TIME_MS + 10 }],
  );
  await partition.close();
});

log('a consumer learns where the epoch of an earlier owner ended', async () => {
  const files = memoryFileSystem();
  for (const epoch of [2, 3, 6]) {
    const owner = await openLog({ files, epoch });
    // The owner of epoch 3 writes nothing.
    if (epoch !== 3) await store(owner, batch(['a', 'b', 'c']));
    await owner.close();
  }
  const owner = await openLog({ files, epoch: 8 });
  await store(owner, batch(['d']));
  const answers = [1, 2, 3, 6, 7, 8, 9].map((epoch) => owner.endOfEpoch(epoch));
  assert.equal(
    answers.map(({ epoch, endOffset }) => `${epoch} ${endOffset}`),
    ['1 0', '2 3', '2 3', '6 6', '6 6', '8 7', '-1 -1'],
  );
  await owner.close();
});

log('deleted records are gone for readers at once, also after a restart, and from the disk soon', async () => {
  const files = memoryFileSystem();
  const settings = { segmentBytesMax: 300, retentionMs: null };
  const partition = await openLog({ files, settings });
  for (let index = 0; index < 20; index++) await store(partition, batch([`${index}`]));
  const before = partition.segmentCount;
  partition.removeBefore(11);
  assert.equal([partition.startOffset, contentOf(partition)[0]], [11, '11 11']);
  assert.is(partition.offsetAt(0, 'committed')?.offset, 11);
  assert.throws(() => partition.read(10, { bytesMax: 1, isolation: 'committed' }), OffsetOutOfRangeError);
  assert.throws(() => partition.removeBefore(21), OffsetOutOfRangeError);
  while (partition.clean().hasMore);
  assert.ok(partition.segmentCount < before);
  await partition.close();
  const next = await openLog({ files, settings, epoch: 2 });
  assert.equal([next.startOffset, contentOf(next).length], [11, 9]);
  next.removeBefore(20);
  while (next.clean().hasMore);
  await next.close();
  const last = await openLog({ files, settings, epoch: 3 });
  assert.equal([last.startOffset, last.endOffset, last.bytes], [20, 20, 0]);
  await last.close();
});

log('a full segment is not sealed while the sync of its journaled batches is under way', async () => {
  const partition = await openLog({ settings: { segmentBytesMax: 200 } });
  await store(partition, batch(['a']));
  partition.append(batch(['b']), 'client');
  const piece = partition.unsynced();
  assert.ok(piece);
  partition.journaled(piece);
  const flushing = partition.flush();
  await Promise.resolve();
  partition.append(batch(['c']), 'client');
  assert.is(partition.segmentCount, 1);
  await flushing;
  partition.append(batch(['d']), 'client');
  assert.is(partition.segmentCount, 2);
});

log.run();
