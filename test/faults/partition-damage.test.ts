/** Damaged and full disks under partition logs: damage is found, named and stepped over; a full disk loses nothing. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { decodeCheckpoint, encodeCheckpoint } from '../../core/events/log/partition/segment-checkpoint.ts';
import type { OffsetRange } from '../../core/events/records/offset-ranges.ts';
import type { PartitionLog } from '../../runtime/events/storage/partition/partition-log.ts';
import { verifyPartition } from '../../runtime/events/storage/partition/verify-partition.ts';
import { DiskFullError, SegmentWriteError, SyncFailedError } from '../../runtime/events/storage/segments/errors.ts';
import { memoryFileSystem } from '../../runtime/events/storage/segments/memory-file-system.ts';
import { type FileSystem, readSmallFile } from '../../runtime/kit/files/file-system.ts';
import { Prng } from '../simulation/prng.ts';
import { HARMS, harmFile, replaceBytes } from '../support/file-damage.ts';
import { batch, contentOf, openLog, store } from '../support/partition-records.ts';
import { seedsToPlay } from '../support/seeds.ts';
import { faultyDisk, systemError } from '../support/storage.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const damage = suite('faults/partitions: damaged and full disks');
const directory = makeTemporaryDirectory('partitions');
damage.after(() => directory.remove());

const SEGMENT = '/log/00000000000000000000.log';
const NAMES = ['a', 'b', 'c', 'd', 'e'];
const SIZE = batch(['a']).length;

/** Changes a byte of a file as a failing disk would. */
function spoil(files: FileSystem, path: string, position: number): void {
  const fd = files.open(path, 'update');
  const byte = Buffer.alloc(1);
  files.read(fd, byte, 0, 1, position);
  byte[0] = (byte[0] as number) ^ 0x21;
  files.write(fd, byte, 0, 1, position);
  files.close(fd);
}

async function fiveBatches(files: FileSystem): Promise<PartitionLog> {
  const log = await openLog({ files });
  await store(log, ...NAMES.map((name) => batch([name])));
  return log;
}

damage('a damaged batch is named with file and byte and costs itself alone, whatever byte of it is hit', async () => {
  for (const within of [7, 8, 11, 16, 18, 22, 26, 45, 60, SIZE - 1]) {
    for (const hit of [0, 2, 3]) {
      for (const end of ['closed', 'killed', 'frozen']) {
        const files = memoryFileSystem();
        const before = await fiveBatches(files);
        if (end === 'closed') await before.close();
        spoil(files, SEGMENT, hit * SIZE + within);
        const warnings: string[] = [];
        const warn = (text: string): void => void warnings.push(text);
        const log = await openLog({ files, epoch: end === 'killed' ? 1 : 2, warn });
        const expected = NAMES.map((name, offset) => (offset === hit ? `lost ${hit}-${hit}` : `${offset} ${name}`));
        const when = `byte ${within} of batch ${hit}, ${end}`;
        for (const bytesMax of [1, 1 << 20]) assert.equal(contentOf(log, { bytesMax }), expected, when);
        const { problem } = log.read(hit, { bytesMax: 1, isolation: 'committed' });
        assert.match(problem ?? '', `${SEGMENT} is damaged at byte ${hit * SIZE}`);
        assert.is(warnings.length, 1, when);
        await store(log, batch(['f']));
        assert.equal(contentOf(log), [...expected, '5 f'], when);
        await log.close();
      }
    }
  }
});

damage('sectors that the disk cannot read cost the batches in them, and no others', async () => {
  const inner = memoryFileSystem();
  let bad = { from: 0, to: 0 };
  const files: FileSystem = {
    ...inner,
    read: (fd, target, offset, length, position) => {
      if (position < bad.to && position + length > bad.from) throw systemError('EIO');
      return inner.read(fd, target, offset, length, position);
    },
  };
  const first = await openLog({ files });
  for (let index = 100; index < 400; index++) first.append(batch([`n${index}`]), 'client');
  await first.sync();
  await first.close();
  const log = await openLog({ files, epoch: 2, warn: () => undefined });
  bad = { from: 4096, to: 8192 };
  const size = batch(['n100']).length;
  const lost = contentOf(log).filter((line) => line.startsWith('lost'));
  const lastWhole = Math.floor(4096 / size) - 1;
  assert.is(lost.length, 1);
  assert.equal(lost, [`lost ${lastWhole + 1}-${Math.ceil(8192 / size) - 1}`]);
  await log.close();
});

damage('a file that lost its end says what is missing, and the next segment is read', async () => {
  const files = memoryFileSystem();
  const settings = { segmentBytesMax: 5 * SIZE };
  const first = await openLog({ files, settings });
  await store(first, ...[...NAMES, 'f', 'g'].map((name) => batch([name])));
  await first.close();
  const fd = files.open(SEGMENT, 'update');
  files.truncate(fd, 3 * SIZE + 10);
  files.close(fd);
  const log = await openLog({ files, settings, epoch: 2, warn: () => undefined });
  assert.equal(contentOf(log), ['0 a', '1 b', '2 c', 'lost 3-4', '5 f', '6 g']);
  await log.close();
  files.remove(SEGMENT);
  const warnings: string[] = [];
  const last = await openLog({ files, settings, epoch: 3, warn: (text) => void warnings.push(text) });
  assert.equal(warnings, [`segment ${SEGMENT} is missing; offsets 0 to 4 are lost`]);
  assert.equal(contentOf(last), ['lost 0-4', '5 f', '6 g']);
  await last.close();
});

function zero(files: FileSystem, path: string, position: number): void {
  const fd = files.open(path, 'update');
  files.write(fd, Buffer.alloc(512), 0, 512, position);
  files.close(fd);
}

/** Twenty batches of 512 bytes each, of which the first ones are synced. */
async function twentySectors(files: FileSystem, syncedCount: number, forceSync = true): Promise<void> {
  const log = await openLog({ files, settings: { forceSync } });
  for (let index = 0; index < 20; index++) {
    log.append(batch([String(index).padEnd(442)]), 'client');
    if (index + 1 === syncedCount) await log.sync();
  }
  assert.is(log.bytes, 20 * 512);
  await nextTurn();
}

damage('a sector of zeros costs one batch if it was synced, or if the topic never syncs', async () => {
  for (const forceSync of [true, false]) {
    const files = memoryFileSystem();
    await twentySectors(files, 20, forceSync);
    zero(files, SEGMENT, 1024);
    const warnings: string[] = [];
    const log = await openLog({ files, settings: { forceSync }, warn: (text) => void warnings.push(text) });
    assert.match(warnings.join('\n'), /^segment .* is damaged at byte 1024: .*; offsets 2 to 2 are lost$/);
    assert.equal([log.endOffset, contentOf(log).length, contentOf(log)[2]], [20, 20, 'lost 2-2']);
    await log.close();
  }
});

damage('an unfinished write is put aside whole before it is cut off, each time in a file of its own', async () => {
  const files = memoryFileSystem();
  await twentySectors(files, 10);
  zero(files, SEGMENT, 12 * 512);
  const whole = readSmallFile(files, SEGMENT) ?? Buffer.alloc(0);
  const tail = whole.subarray(12 * 512, whole.findLastIndex((byte) => byte !== 0) + 1);
  for (const aside of [`${SEGMENT}.cut-6144`, `${SEGMENT}.cut-6144-2`]) {
    replaceBytes(files, SEGMENT, whole);
    const warnings: string[] = [];
    const log = await openLog({ files, warn: (text) => void warnings.push(text) });
    const what = `ends with an unfinished write at byte 6144, offset 12: its ${tail.length} bytes are put aside`;
    assert.equal(warnings, [`segment ${SEGMENT} ${what} as ${aside}`]);
    assert.equal([log.endOffset, readSmallFile(files, SEGMENT)?.length], [12, 6144]);
    assert.ok(readSmallFile(files, aside)?.equals(tail));
    await log.close();
  }
});

damage('an unfinished write stays in its file if the disk has no room for a copy', async () => {
  const inner = memoryFileSystem();
  await twentySectors(inner, 10);
  zero(inner, SEGMENT, 12 * 512);
  const whole = readSmallFile(inner, SEGMENT) ?? Buffer.alloc(0);
  const full = (): never => {
    throw systemError('ENOSPC');
  };
  const warnings: string[] = [];
  const log = await openLog({ files: { ...inner, write: full }, warn: (text) => void warnings.push(text) });
  assert.match(warnings.join(), 'stays in the file');
  assert.is(contentOf(log).length, 12);
  assert.ok(readSmallFile(inner, SEGMENT)?.equals(whole));
  await log.close();
});

damage('a takeover on a full disk leaves nothing that the next one takes for damage', async () => {
  const inner = memoryFileSystem();
  let isFull = false;
  const write: FileSystem['write'] = (...args) => {
    if (isFull) throw systemError('ENOSPC');
    return inner.write(...args);
  };
  const warnings: string[] = [];
  const open = (epoch: number) =>
    openLog({ files: { ...inner, write }, epoch, warn: (text) => void warnings.push(text) });
  await store(await open(1), batch(['a']));
  isFull = true;
  const second = await open(2);
  isFull = false;
  await store(second, batch(['b']));
  const third = await open(3);
  assert.equal([contentOf(third), warnings], [['0 a', '1 b'], []]);
  await third.close();
});

damage('a damaged marker is replaced by its copy; without one, its transaction is hidden and reported', async () => {
  for (const isCommit of [true, false]) {
    for (const hasCopy of [true, false]) {
      const files = memoryFileSystem();
      const before = await openLog({ files });
      const stamp = { producerId: 5, producerEpoch: 0, isTransactional: true, coordinatorEpoch: 0 };
      before.append(batch(['first'], { ...stamp, baseSequence: 0 }), 'client');
      const markerAt = before.bytes;
      before.appendMarker({ ...stamp, isCommit });
      before.append(batch(['second'], { ...stamp, baseSequence: 1 }), 'client');
      before.appendMarker({ ...stamp, isCommit: true });
      await before.sync();
      await nextTurn();
      spoil(files, SEGMENT, markerAt + 65);
      if (!hasCopy) files.remove('/log/synced-end');
      const warnings: string[] = [];
      const log = await openLog({ files, warn: (text) => void warnings.push(text) });
      const first = isCommit && hasCopy ? ['0 first'] : [];
      assert.equal(contentOf(log, { isolation: 'committed' }), [...first, 'lost 1-1', '2 second']);
      assert.is(/producer 5 at offsets 0 to 0 counts as aborted/.test(warnings.join()), !hasCopy);
      await log.close();
    }
  }
});

damage('segments that retention has removed are not reported, also after a release without checksums', async () => {
  const files = memoryFileSystem();
  const settings = { segmentBytesMax: SIZE, retentionBytes: 3 * SIZE, retentionMs: null };
  const log = await openLog({ files, settings });
  await store(log, ...NAMES.map((name) => batch([name])));
  const before = decodeCheckpoint(readSmallFile(files, '/log/segment-checkpoint') ?? Buffer.alloc(0));
  while (log.clean().hasMore);
  const kept = contentOf(log);
  assert.equal(kept, ['2 c', '3 d', '4 e']);
  await log.close();
  assert.equal(contentOf(await openLog({ files, settings })), kept);
  assert.ok(before !== null);
  const { segments, ...marks } = before;
  const old = segments.map(({ abortedChecksum: _, indexChecksum: __, ...facts }) => facts);
  replaceBytes(files, '/log/segment-checkpoint', encodeCheckpoint({ ...marks, segments: old }));
  files.remove('/log/synced-end');
  assert.equal(contentOf(await openLog({ files, settings })), kept);
  // That opening has added the checksums, so a missing first segment is noticed from now on.
  files.remove('/log/00000000000000000002.log');
  await assert.rejects(openLog({ files, settings }), /is missing; offsets 2 to 2 are lost/);
});

damage('a full disk refuses batches whole, whatever room is left, and everything else goes on', async () => {
  const { fileSystem: files, faults } = faultyDisk();
  const path = `${directory.path}/full`;
  const settings = { segmentBytesMax: 400 };
  let log = await openLog({ directory: path, files, settings });
  const expected: string[] = [];
  for (let room = 0; room < 600; room += 37) {
    const name = `after ${room}`;
    faults.room = room;
    let isRefused = false;
    try {
      log.append(batch([name]), 'client');
    } catch (error) {
      assert.instance(error, DiskFullError);
      isRefused = true;
      assert.equal(contentOf(log), expected, `with room for ${room} bytes`);
      if (room % 2 === 0) {
        // A full disk does not keep a partition from being read.
        faults.room = 0;
        await log.close();
        log = await openLog({ directory: path, files, settings, epoch: room });
        assert.equal(contentOf(log), expected, `opened after room for ${room} bytes`);
      }
    }
    faults.room = Number.POSITIVE_INFINITY;
    if (isRefused) log.append(batch([name]), 'client');
    await log.sync();
    expected.push(`${expected.length} ${name}`);
    assert.equal(contentOf(log), expected, `with room for ${room} bytes`);
  }
  await log.close();
  const again = await openLog({ directory: path, files, settings, epoch: 1000 });
  assert.equal(contentOf(again), expected);
  await again.close();
});

damage('a failed sync ends the log: nobody learns that events are safe, and reopening finds what was', async () => {
  const { fileSystem: files, faults } = faultyDisk();
  const path = `${directory.path}/sync`;
  const log = await openLog({ directory: path, files });
  await store(log, batch(['a']));
  log.append(batch(['b']), 'client');
  faults.sync = 'EIO';
  const error = await assert.rejects(log.sync(), SyncFailedError);
  assert.equal([error.systemCode, log.isFailed], ['EIO', true]);
  faults.sync = null;
  await assert.rejects(log.sync(), SyncFailedError);
  assert.throws(() => log.append(batch(['c']), 'client'), SyncFailedError);
  assert.throws(() => log.clean(), SyncFailedError);
  assert.equal(contentOf(log), ['0 a']);
  await log.close();
  const next = await openLog({ directory: path, files, epoch: 2 });
  assert.is(contentOf(next)[0], '0 a');
  await next.close();
});

/** @returns the ranges that a reader finds lost */
function lossesIn(log: PartitionLog): readonly OffsetRange[] {
  const lost = contentOf(log).flatMap((line) => /^lost (\d+)-(\d+)$/.exec(line)?.slice(1).join() ?? []);
  return lost.map((pair) => pair.split(',').map(Number)).map(([first = 0, last = 0]) => ({ first, next: last + 1 }));
}

async function compact(log: PartitionLog): Promise<void> {
  while (log.clean().hasMore) await nextTurn();
}

damage(
  'after any harm to any segment, an accepted loss is no damage, keeps its offsets, and is compacted away',
  async () => {
    const settings = { cleanup: 'compact', segmentBytesMax: 1200, dirtyRatioMin: 0.01 } as const;
    for (const seed of seedsToPlay(60)) {
      const prng = new Prng(seed);
      const files = memoryFileSystem();
      const open = (epoch: number) => openLog({ files, settings, epoch, warn: () => undefined });
      const fill = async (log: PartitionLog): Promise<void> => {
        for (let index = 0; index < 40; index++) await store(log, batch([{ key: `k${index % 30}`, value: 'v' }]));
      };
      const first = await open(1);
      await fill(first);
      // `synced-end` is written at the end of the turn.
      await nextTurn();
      if (prng.chance(0.5)) await compact(first);
      if (prng.chance(0.5)) await first.close();
      const name = prng.pick(files.list('/log').filter((one) => one.endsWith('.log')));
      harmFile(files, `/log/${name}`, { harm: prng.pick(HARMS), prng });
      const damaged = () =>
        [...verifyPartition(files, { directory: '/log', topic: 't', topicId: null, forceSync: true })].filter(
          ({ level }) => level === 'damage',
        );
      const second = await open(prng.chance(0.5) ? 1 : 2);
      const before = contentOf(second);
      await second.acceptLosses([...lossesIn(second), ...second.losses.all]);
      assert.equal([second.losses.all, damaged()], [[], []], `seed ${seed}`);

      const third = await open(3);
      assert.equal([contentOf(third), third.losses.all, third.endOffset], [before, [], 40], `seed ${seed}`);
      await fill(third);
      await fill(third);
      await compact(third);
      assert.equal([lossesIn(third), damaged()], [[], []], `seed ${seed}`);
      assert.is(contentOf(third).at(-1), '119 v');
      await third.close();
    }
  },
);

damage('compaction leaves a damaged segment as it is, and gives up without room for its file', async () => {
  const { fileSystem: files, faults } = faultyDisk();
  const path = `${directory.path}/compaction`;
  const warnings: string[] = [];
  const settings = { cleanup: 'compact', segmentBytesMax: 400, dirtyRatioMin: 0.1, cleanSliceBytes: 200 } as const;
  const log = await openLog({ directory: path, files, settings, warn: (text) => void warnings.push(text) });
  for (let index = 0; index < 24; index++) await store(log, batch([{ key: 'k', value: `${index}` }]));
  const before = contentOf(log);
  const cleanAll = async (): Promise<void> => {
    while (log.clean().hasMore) await new Promise((resolve) => setImmediate(resolve));
  };
  faults.room = 20;
  await assert.rejects(cleanAll(), SegmentWriteError);
  assert.equal(contentOf(log), before);
  assert.equal(
    files.list(path).filter((name) => name.endsWith('.tmp')),
    [],
  );
  faults.room = Number.POSITIVE_INFINITY;
  const [, , third = ''] = files
    .list(path)
    .filter((name) => name.endsWith('.log'))
    .sort();
  const first = Number(third.slice(0, 20));
  spoil(files, `${path}/${third}`, 100);
  await cleanAll();
  const seen = contentOf(log);
  assert.ok(seen.includes(`lost ${first + 1}-${first + 1}`), seen.join());
  assert.ok(seen.includes(`${first} ${first}`), 'its other records stay');
  assert.not.ok(seen.includes('0 0'));
  assert.is(seen.at(-1), '23 23');
  assert.match(warnings.join(), `${third} is not compacted: it is damaged`);
  await log.close();
});

damage.run();
