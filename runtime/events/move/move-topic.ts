/**
 * Copies a topic from one log to another and proves the copy.
 *
 *     copy     continues where the target has ended, up to the end that the source had at the beginning
 *     compare  reads both sides from the start; a repeated, changed or missing record ends the move with an error
 *     groups   continue at the same record there, and never go back
 *
 * An interrupted move can be repeated: the target shows where to continue, and every step is safe to repeat.
 */

import { createHash, type Hash } from 'node:crypto';
import { recordBytesOf } from '../../../core/events/envelope/passed-record.ts';
import {
  deletesAnything,
  isSameRecord,
  mayDelete,
  type RecordAtOffset,
  recordBytes,
  relate,
} from '../../../core/events/move/moved-records.ts';
import type { CopiedRecords, MovedGroup, MoveSide, MoveTarget } from './move-sides.ts';

/** The size limit per partition and transaction, unless a single record is larger. It fits into one Kafka batch. */
const SLICE_BYTES = 512 << 10;
/** Between the first record of a slice and any other. The client package writes distances of 2^31 ms and more wrongly. */
const SLICE_SPAN_MS = 2 ** 31 - 1;
/** Partitions that are copied at the same time. */
const PARTITIONS_AT_ONCE = 16;
/** Records between two reports of the comparison. */
const REPORT_EVERY = 10_000;

export interface MoveProgress {
  readonly type: 'progress';
  readonly step: 'copied' | 'compared';
  readonly done: number;
  /** Offsets, so a little more than there are records where some are gone. */
  readonly of: number;
}

export interface MoveReport {
  readonly type: 'report';
  readonly from: string;
  readonly to: string;
  readonly partitions: number;
  /** Copied by this run. */
  readonly copied: number;
  /** Found on both sides, the same. */
  readonly events: number;
  /** SHA-256 of them as they were read back. */
  readonly checksum: string;
  /** Not in the copy: its topic is set to delete them. */
  readonly deletedThere: number;
  /** How many offsets arrived in the meantime and are not copied yet. */
  readonly behind: number;
  readonly groups: readonly GroupOutcome[];
}

interface GroupOutcome {
  readonly group: string;
  /** Why its offsets there stay as they are; null: it continues at the same record. */
  readonly problem: string | null;
}

interface MoveOptions {
  readonly source: MoveSide;
  readonly target: MoveTarget;
  readonly nowMs: number;
  readonly signal: AbortSignal;
}

/** @throws Error where the copy is not what the source is, with the place */
export async function* moveTopic(options: MoveOptions): AsyncGenerator<MoveProgress | MoveReport> {
  const { source, target } = options;
  const ends = await source.ends();
  const groups = await source.groups();
  const copied = yield* copyRecords(options, ends);
  const comparison = new Comparison(options, groups);
  const all = sum(ends);
  for (const [partition, end] of ends.entries()) {
    for await (const count of comparison.compare(partition, end)) {
      yield { type: 'progress', step: 'compared', done: Math.min(count, all), of: all };
    }
  }
  const moved = await moveGroups(target, comparison.movedGroups);
  const behind = sum(await source.ends()) - all;
  const { events, checksum, deletedThere } = comparison;
  const sides = { from: source.name, to: target.name, partitions: source.settings.partitions };
  yield { type: 'report', ...sides, copied, events, checksum, deletedThere, behind, groups: moved };
}

async function* copyRecords(
  { source, target, signal }: MoveOptions,
  ends: readonly number[],
): AsyncGenerator<MoveProgress, number> {
  const { places } = target;
  const of = sum(ends) - sum(places);
  let copied = 0;
  const waiting = ends.flatMap((end, partition) => {
    const from = places[partition] ?? 0;
    return from < end ? [{ partition, from, end }] : [];
  });
  while (waiting.length > 0) {
    const some = waiting.splice(0, PARTITIONS_AT_ONCE);
    const slices = some.map(({ partition, from, end }) => slicesOf(partition, source.scan(partition, from, end)));
    let reading = nextOf(slices);
    for (let taken = await reading; taken.length > 0; taken = await reading) {
      signal.throwIfAborted();
      // The source is read while the target writes. A failure is thrown in its turn.
      reading = nextOf(slices);
      reading.catch(() => undefined);
      await target.append(taken);
      copied += taken.reduce((count, { records }) => count + records.length, 0);
      yield { type: 'progress', step: 'copied', done: copied, of };
    }
  }
  return copied;
}

/** One slice of each partition that has more. */
async function nextOf(slices: readonly AsyncGenerator<CopiedRecords, undefined>[]): Promise<readonly CopiedRecords[]> {
  const next = await Promise.all(slices.map((one) => one.next()));
  return next.flatMap((one) => (one.done === true ? [] : [one.value]));
}

async function* slicesOf(
  partition: number,
  pieces: AsyncIterable<readonly RecordAtOffset[]>,
): AsyncGenerator<CopiedRecords, undefined> {
  let records: RecordAtOffset[] = [];
  let bytes = 0;
  for await (const piece of pieces) {
    for (const placed of piece) {
      const size = recordBytesOf(placed.record);
      const [first] = records;
      if (
        first !== undefined &&
        (bytes + size > SLICE_BYTES || Math.abs(placed.timeMs - first.timeMs) > SLICE_SPAN_MS)
      ) {
        yield { partition, records };
        records = [];
        bytes = 0;
      }
      records.push(placed);
      bytes += size;
    }
  }
  if (records.length > 0) yield { partition, records };
}

/** Walks through a partition of both sides at once, and finds the groups' positions on the way. */
class Comparison {
  readonly #options: MoveOptions;
  readonly #groups: readonly MovedGroup[];
  readonly #offsets: (number | null)[][];
  readonly #hash: Hash = createHash('sha256');
  events = 0;
  deletedThere = 0;

  constructor(options: MoveOptions, groups: readonly MovedGroup[]) {
    this.#options = options;
    this.#groups = groups;
    this.#offsets = groups.map(({ offsets }) => offsets.map(() => null));
  }

  /** To be asked once, at the end. */
  get checksum(): string {
    return this.#hash.digest('hex');
  }

  /** The groups with their offsets in the target. */
  get movedGroups(): readonly MovedGroup[] {
    return this.#groups.map(({ group }, index) => ({ group, offsets: this.#offsets[index] ?? [] }));
  }

  /** @returns how many records were compared, now and then */
  async *compare(partition: number, end: number): AsyncGenerator<number> {
    const { source, target, signal } = this.#options;
    const copyEnd = (await target.ends())[partition] ?? 0;
    const there = new RecordCursor(source.scan(partition, 0, end));
    const copy = new RecordCursor(target.scan(partition, 0, copyEnd));
    const wanted = this.#placesWanted(partition);
    for (let isFirst = true; (await there.head()) !== null; there.take()) {
      if (!(await this.#find(partition, there, copy, isFirst))) continue;
      isFirst = false;
      const [record, found] = [await there.head(), await copy.head()];
      while (record !== null && found !== null && (wanted[0]?.from ?? Infinity) <= record.offset) {
        wanted.shift()?.set(found.offset);
      }
      copy.take();
      this.events += 1;
      if (this.events % REPORT_EVERY !== 0) continue;
      signal.throwIfAborted();
      yield this.events;
    }
    await this.#refuseRest(partition, copy);
    for (const { set } of wanted) set(copyEnd);
  }

  /** Brings the copy to the source's next record. @returns false if it was deleted there */
  async #find(partition: number, there: RecordCursor, copy: RecordCursor, isFirst: boolean): Promise<boolean> {
    const { source, target, nowMs } = this.#options;
    const record = await there.head();
    if (record === null) return false;
    const mayBeDeleted = mayDelete(target.settings, record, { nowMs, isFirst });
    for (;;) {
      const found = await copy.head();
      const isEqual = found !== null && isSameRecord(record, found);
      const relation = relate({ source: record, copy: found, isEqual, mayBeDeleted });
      if (relation === 'same') {
        this.#hash.update(recordBytes(record));
        return true;
      }
      if (relation === 'missing' && mayBeDeleted) {
        this.deletedThere += 1;
        return false;
      }
      if (relation !== 'extra' || !deletesAnything(source.settings)) {
        const what = `partition ${partition}, offset ${record.offset} of ${source.name}`;
        const where = found === null ? 'has an end before it' : `has something else at offset ${found.offset}`;
        throw new Error(`the copy differs at ${what}: ${target.name} ${where}. Delete it there, and start again`);
      }
      copy.take();
    }
  }

  async #refuseRest(partition: number, copy: RecordCursor): Promise<void> {
    const rest = await copy.head();
    if (rest === null || deletesAnything(this.#options.source.settings)) return;
    const { name } = this.#options.target;
    throw new Error(`${name} has more than was copied: partition ${partition}, from offset ${rest.offset} on`);
  }

  /** Committed offsets in the source, ascending, each with the function that takes the matching offset of the copy. */
  #placesWanted(partition: number) {
    return this.#groups
      .flatMap(({ offsets }, index) => {
        const from = offsets[partition] ?? null;
        const set = (offset: number): void => {
          const moved = this.#offsets[index];
          if (moved !== undefined) moved[partition] = offset;
        };
        return from === null ? [] : [{ from, set }];
      })
      .sort((a, b) => a.from - b.from);
  }
}

/** One record after another, of pieces that are fetched when they are needed. */
class RecordCursor {
  readonly #pieces: AsyncIterator<readonly RecordAtOffset[]>;
  #piece: readonly RecordAtOffset[] = [];
  #at = 0;
  #isOver = false;

  constructor(pieces: AsyncIterable<readonly RecordAtOffset[]>) {
    this.#pieces = pieces[Symbol.asyncIterator]();
  }

  /** The record that is next; null at the end. */
  async head(): Promise<RecordAtOffset | null> {
    while (this.#at >= this.#piece.length && !this.#isOver) {
      const next = await this.#pieces.next();
      this.#isOver = next.done === true;
      this.#piece = next.done === true ? [] : next.value;
      this.#at = 0;
    }
    return this.#piece[this.#at] ?? null;
  }

  take(): void {
    this.#at += 1;
  }
}

/** Only forward: a group that has begun in the target may be further there. */
async function moveGroups(target: MoveTarget, groups: readonly MovedGroup[]): Promise<readonly GroupOutcome[]> {
  const known = new Map((await target.groups()).map(({ group, offsets }) => [group, offsets]));
  const outcomes: GroupOutcome[] = [];
  for (const { group, offsets } of groups) {
    const there = known.get(group) ?? [];
    const forward = offsets.map((offset, partition) =>
      offset !== null && offset > (there[partition] ?? -1) ? offset : null,
    );
    outcomes.push({ group, problem: await target.setOffsets({ group, offsets: forward }) });
  }
  return outcomes;
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, one) => total + one, 0);
}
