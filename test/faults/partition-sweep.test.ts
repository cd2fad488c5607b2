/**
 * Every file of a partition is damaged in every way, after a clean stop and after a kill. Readers then get all committed records but
 * those in the batches that were hit, the log reports exactly those, and no offset is used twice. Even seeds compact the log first.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { nextOffsetOf } from '../../core/events/batch-bytes/batch-header.ts';
import type { Loss } from '../../core/events/records/loss.ts';
import type { PartitionLog } from '../../runtime/events/storage/partition/partition-log.ts';
import { EpochFencedError, ForeignPartitionError } from '../../runtime/events/storage/segments/errors.ts';
import { memoryFileSystem } from '../../runtime/events/storage/segments/memory-file-system.ts';
import { type FileSystem, readSmallFile } from '../../runtime/kit/files/file-system.ts';
import { Prng } from '../simulation/prng.ts';
import { HARMS, type Hit, harmFile, kindOf, replaceBytes } from '../support/file-damage.ts';
import { batch, batchesOf, contentOf, openLog } from '../support/partition-records.ts';
import { seedsToPlay } from '../support/seeds.ts';
import { assert, suite } from '../support/suite.ts';

const sweep = suite('faults/partitions: every file damaged in every way');

const SETTINGS = { segmentBytesMax: 3000, indexIntervalBytes: 400, preallocateBytes: 2048 };
const COMPACTED = { ...SETTINGS, segmentBytesMax: 2000, cleanup: 'compact', dirtyRatioMin: 0.1 } as const;
const PRODUCERS = [1, 2, 3];
const KINDS =
  'clean-shutdown index leader-epoch-checkpoint log metadata segment-checkpoint snapshot synced-end timeindex txnindex';

interface Stored {
  readonly files: FileSystem;
  /** What a reader of committed records must get, as `offset value`. */
  readonly committed: readonly string[];
  readonly endOffset: number;
  /** The offsets of all batches: compaction leaves gaps. */
  readonly present: readonly number[];
  /** The producers whose transactions are open. */
  readonly open: readonly number[];
}

/** Plain batches between transactions of three producers, with one restart. */
async function write(prng: Prng, end: 'stop' | 'kill', settings: typeof SETTINGS): Promise<Stored> {
  const files = memoryFileSystem();
  let log = await openLog({ files, settings });
  const committed: string[] = [];
  const pending = new Map<number, string[]>();
  const sequences = new Map<number, number>();
  const steps = prng.between(60, 110);
  const restartAt = prng.below(steps - 1);
  for (let step = 0; step < steps; step++) {
    const producerId = prng.pick([-1, ...PRODUCERS]);
    const lines = pending.get(producerId);
    if (lines !== undefined && prng.chance(0.6)) {
      const isCommit = prng.chance(0.5);
      log.appendMarker({ producerId, producerEpoch: 0, coordinatorEpoch: 0, isCommit });
      if (isCommit) committed.push(...lines);
      pending.delete(producerId);
    } else {
      const words = Array.from({ length: prng.between(1, 3) }, (_, index) => `${step}.${index}`.padEnd(30, 'x'));
      const baseSequence = sequences.get(producerId) ?? 0;
      sequences.set(producerId, baseSequence + words.length);
      const stamp = producerId < 0 ? {} : { producerId, producerEpoch: 0, baseSequence, isTransactional: true };
      const { first } = log.append(
        batch(
          words.map((value) => ({ value, key: `k${prng.below(40)}` })),
          stamp,
        ),
        'client',
      );
      const added = words.map((word, index) => `${first + index} ${word}`);
      if (producerId < 0) committed.push(...added);
      else pending.set(producerId, [...(lines ?? []), ...added]);
    }
    if (prng.chance(0.5)) await log.sync();
    if (step !== restartAt) continue;
    await log.close();
    log = await openLog({ files, settings });
  }
  await log.sync();
  do await nextTurn();
  while (log.clean().hasMore);
  const kept = new Set(contentOf(log));
  const all = batchesOf(log.read(0, { bytesMax: 1 << 20, isolation: 'uncommitted' }).batches);
  const present = offsetsIn(
    Array.from(all, ({ header }) => ({ first: header.baseOffset, next: nextOffsetOf(header) })),
  );
  if (end === 'stop') await log.close();
  committed.sort((a, b) => offsetOf(a) - offsetOf(b));
  return {
    files,
    committed: committed.filter((line) => kept.has(line)),
    present,
    endOffset: log.endOffset,
    open: [...pending.keys()],
  };
}

function copyOf(files: FileSystem): FileSystem {
  const copy = memoryFileSystem();
  for (const name of files.list('/log')) replaceBytes(copy, `/log/${name}`, bytesOf(files, name));
  return copy;
}

function bytesOf(files: FileSystem, name: string): Buffer {
  return readSmallFile(files, `/log/${name}`) ?? Buffer.alloc(0);
}

function offsetOf(line: string): number {
  return Number.parseInt(line, 10);
}

function offsetsIn(ranges: readonly Pick<Loss, 'first' | 'next'>[]): number[] {
  const offsets = ranges.flatMap(({ first, next }) => Array.from({ length: next - first }, (_, at) => first + at));
  return [...new Set(offsets)].sort((a, b) => a - b);
}

/** The offsets of the batches whose bytes have changed. A batch's leader epoch has no checksum, and readers do without it. */
function offsetsHit(before: Buffer, after: Buffer, { from, to }: Hit): number[] {
  const ranges = [];
  let at = 0;
  for (const { header, bytes } of batchesOf([Buffer.concat([before, Buffer.alloc(64)])])) {
    if (header.bytes <= 12) break;
    const now = after.subarray(at, at + header.bytes);
    const isSame = now.subarray(0, 12).equals(bytes.subarray(0, 12)) && now.subarray(16).equals(bytes.subarray(16));
    if (at < to && at + header.bytes > from && !isSame)
      ranges.push({ first: header.baseOffset, next: nextOffsetOf(header) });
    at += header.bytes;
  }
  return offsetsIn(ranges);
}

/** Whether only the offset of a batch has changed. No checksum covers it, and in a compacted segment it may still fit. */
function hasOtherOffset(before: Buffer, after: Buffer): boolean {
  let at = 0;
  for (const { bytes } of batchesOf([Buffer.concat([before, Buffer.alloc(64)])])) {
    if (bytes.length <= 12) break;
    const now = after.subarray(at, at + bytes.length);
    if (now.subarray(8).equals(bytes.subarray(8)) && !now.equals(bytes)) return true;
    at += bytes.length;
  }
  return false;
}

/** Tries later epochs as the event log does: a flipped digit may look like a later owner. */
async function reopen(files: FileSystem, epoch: number) {
  try {
    return { epoch, log: await openLog({ files, epoch, settings: SETTINGS, warn: () => undefined }) };
  } catch (error) {
    if (!(error instanceof EpochFencedError) || epoch > 9) throw error;
    return await reopen(files, epoch + 1);
  }
}

/** Aborts what is open, and lets each producer commit one more record. @returns those records */
async function continueWriting(log: PartitionLog): Promise<string[]> {
  const lines = PRODUCERS.map((producerId) => {
    const stamp = { producerId, producerEpoch: 1, coordinatorEpoch: 0 };
    log.appendMarker({ ...stamp, isCommit: false });
    const { first } = log.append(batch(['new'], { ...stamp, baseSequence: 0, isTransactional: true }), 'client');
    log.appendMarker({ ...stamp, isCommit: true });
    return `${first} new`;
  });
  await log.sync();
  await nextTurn();
  return lines;
}

async function check(stored: Stored, files: FileSystem, { hit, prng }: { hit: readonly number[]; prng: Prng }) {
  const { log, epoch } = await reopen(files, prng.between(1, 2));
  assert.is(log.endOffset, stored.endOffset, 'the next offset');
  for (const { producerId } of log.openTransactions())
    assert.ok(stored.open.includes(producerId), 'an open transaction');
  const expected = [
    ...stored.committed.filter((line) => !hit.includes(offsetOf(line))),
    ...(await continueWriting(log)),
  ];
  const read = (from: PartitionLog, bytesMax: number): string[] =>
    contentOf(from, { isolation: 'committed', bytesMax }).filter((line) => !line.startsWith('lost'));
  for (const bytesMax of [1, 1 << 20]) assert.equal(read(log, bytesMax), expected);
  assert.equal(
    offsetsIn(log.losses.all).filter((offset) => stored.present.includes(offset)),
    hit,
  );
  if (prng.chance(0.5)) await log.close();
  const again = await reopen(copyOf(files), epoch + prng.below(2));
  assert.equal(read(again.log, 700), expected);
}

for (const end of ['stop', 'kill'] as const) {
  sweep(`after a ${end}, damage costs the batches that it hits, and exactly those are reported`, async () => {
    const kinds = new Set<string>();
    for (const seed of seedsToPlay(2)) {
      const prng = new Prng(seed);
      const isCompacted = seed % 2 === 0;
      const stored = await write(prng, end, isCompacted ? COMPACTED : SETTINGS);
      for (const name of stored.files.list('/log')) {
        const kind = kindOf(name);
        kinds.add(kind);
        for (const harm of kind === 'log' ? [...HARMS, ...HARMS.slice(0, 3), 'flip' as const] : HARMS) {
          const files = copyOf(stored.files);
          const place = harmFile(files, `/log/${name}`, { harm, prng });
          const hit = kind === 'log' ? offsetsHit(bytesOf(stored.files, name), bytesOf(files, name), place) : [];
          if (isCompacted && kind === 'log' && hasOtherOffset(bytesOf(stored.files, name), bytesOf(files, name)))
            continue;
          await check(stored, files, { hit, prng }).catch((error: unknown) => {
            if (kind === 'metadata' && error instanceof ForeignPartitionError) return;
            if (error instanceof Error)
              error.message = `seed ${seed}, ${harm} ${name} at ${place.from}: ${error.message}`;
            throw error;
          });
        }
      }
    }
    const missing = KINDS.split(' ').filter((kind) => !kinds.has(kind));
    if (process.env.SEED === undefined) assert.equal(missing, end === 'kill' ? ['clean-shutdown'] : []);
  });
}

sweep.run();
