/**
 * Copies a topic from one log to another and proves the copy.
 *
 *     check    compares what the target has already, and the sizes of the rest. It writes nothing
 *     copy     continues where the target has ended, up to the end that the source has then, and compares the new part
 *     groups   continue at the same record there, and skip what they have handled out of order
 *
 * An interrupted move can be repeated: the target shows where to continue, and every step is safe to repeat.
 */

import { createHash } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { recordBytesOf } from '../../../core/events/envelope/passed-record.ts';
import { combinePlaces, type GroupPosition } from '../../../core/events/groups/offset-tracker.ts';
import type { RecordAtOffset } from '../../../core/events/move/moved-records.ts';
import type { EventZnodes } from '../shared/event-znodes.ts';
import { type ComparedSides, Comparison } from './comparison.ts';
import { moveGrowths } from './move-growths.ts';
import { moveMerges } from './move-merges.ts';
import { type CopiedRecords, firstOf, type MovedGroup, type MoveSide, type MoveTarget } from './move-sides.ts';
import { moveStart } from './move-start.ts';

/** The size limit per partition and transaction, unless a single record is larger. It fits into one Kafka batch. */
const SLICE_BYTES = 512 << 10;
/** Between the first record of a slice and any other. The client package writes distances of 2^31 ms and more wrongly. */
const SLICE_SPAN_MS = 2 ** 31 - 1;
/** Partitions that are copied at the same time. */
const PARTITIONS_AT_ONCE = 16;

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
  /** Not in the copy: an erase has removed them there. Absent if there are none. */
  readonly erasedThere?: number;
  /** How many offsets arrived in the meantime and are not copied yet. */
  readonly behind: number;
  readonly groups: readonly GroupOutcome[];
  /** The source's `keepHandledMs`, which does not apply on Kafka. */
  readonly keepHandledMs?: number;
}

interface GroupOutcome {
  readonly group: string;
  /** Why its offsets there stay as they are; null: it continues at the same record. */
  readonly problem: string | null;
  /** Retention has removed events before the group read them, on either side. */
  readonly hasMissed?: true;
}

interface CopyOptions extends ComparedSides {
  readonly target: MoveTarget;
  /** Where merges have their positions. */
  readonly znodes?: EventZnodes;
  /** The stored names of the streams that merge. Others may still have a position from when they did. */
  readonly merging?: readonly string[];
}

export class TopicCopy {
  readonly #options: CopyOptions;
  readonly #partitions: readonly Comparison[];
  /** By partition, the first source offset that has not been copied. */
  #places: readonly number[];
  #copied = 0;

  constructor(options: CopyOptions) {
    this.#options = options;
    this.#places = options.target.places;
    this.#partitions = this.#places.map((_, partition) => new Comparison(options, partition));
  }

  /** @throws Error for a target that has other events, or that will not take a record */
  async *check(): AsyncGenerator<MoveProgress> {
    const { source, target, signal } = this.#options;
    yield* this.#compare();
    const { batchBytesMax } = target;
    if (batchBytesMax === null) return;
    for (const [partition, end] of (await source.ends()).entries()) {
      for await (const { bytes } of slicesOf(partition, source.scan(partition, this.#places[partition] ?? 0, end))) {
        signal.throwIfAborted();
        if (bytes <= batchBytesMax) continue;
        const sizes = `takes ${batchBytesMax} bytes at once, and the copy needs ${bytes}`;
        throw new RangeError(`${target.name} ${sizes}: raise its max.message.bytes and repeat the move`);
      }
    }
  }

  /** Call it again to copy what has arrived since. @throws Error where the copy is not what the source is, with the place */
  async *copy(): AsyncGenerator<MoveProgress> {
    const ends = await this.#sourceEnds();
    this.#copied += yield* copyRecords(this.#options, this.#places, ends);
    this.#places = ends.map((end, partition) => Math.max(end, this.#places[partition] ?? 0));
    yield* this.#compare();
  }

  /** How many offsets have arrived since the last copy. */
  async behind(): Promise<number> {
    return sum(await this.#sourceEnds()) - sum(this.#places);
  }

  /** @throws Error once the source has partitions that the target lacks */
  async #sourceEnds(): Promise<readonly number[]> {
    const { source } = this.#options;
    const ends = await source.ends();
    await checkNotGrown(source, this.#places.length);
    return ends;
  }

  /**
   * Moves the groups, the merges and the recorded growths.
   * @param groups  `forward` keeps what a group has handled in the target; `exact` is for a source that stands still
   */
  async finish(groups: 'forward' | 'exact'): Promise<MoveReport> {
    const { source, target } = this.#options;
    const outcomes = await this.#moveGroups(groups, await this.#movePositions());
    const partitions = this.#partitions;
    const erasedThere = sum(partitions.map((one) => one.erasedThere));
    return {
      type: 'report',
      from: source.name,
      to: target.name,
      partitions: partitions.length,
      copied: this.#copied,
      events: sum(partitions.map(({ events }) => events)),
      checksum: partitions.reduce((hash, { checksum }) => hash.update(checksum), createHash('sha256')).digest('hex'),
      deletedThere: sum(partitions.map(({ deletedThere }) => deletedThere)),
      ...(erasedThere > 0 && { erasedThere }),
      behind: await this.behind(),
      groups: outcomes,
      ...(source.settings.keepHandledMs != null && { keepHandledMs: source.settings.keepHandledMs }),
    };
  }

  /** On Kafka, a stream that merges has a group with a copy of its position (E675). On the event log it has none. */
  async #moveGroups(mode: 'forward' | 'exact', merges: ReadonlyMap<string, readonly GroupPosition[]>) {
    const { source, target } = this.#options;
    const known = new Map((mode === 'exact' ? [] : await target.groups()).map((one) => [one.group, one]));
    const listed = new Map(mode === 'exact' && target.listsMerges ? merges : []);
    const outcomes: GroupOutcome[] = [];
    for (const one of await source.groups()) {
      const { group } = one;
      if (one.isOnlyAtBroker && merges.has(group)) continue;
      const moved = await this.#positionsOf(one, known.get(group));
      // It has read this topic itself, before a deploy made it merge.
      const positions = listed.get(group)?.map((place, at) => combinePlaces(place, moved[at] ?? place)) ?? moved;
      const role = listed.delete(group) ? 'both' : 'reader';
      const problem = await target.setOffsets({ group, positions, role });
      outcomes.push({ group, problem, ...((await this.#hasMissed(one)) && { hasMissed: true }) });
    }
    // If another app or program has such a group, the next start says so.
    for (const [group, positions] of listed) await target.setOffsets({ group, positions, role: 'merge' });
    return outcomes;
  }

  /** @returns where each stream that merges continues in the copy */
  async #movePositions(): Promise<ReadonlyMap<string, readonly GroupPosition[]>> {
    const { source, target, znodes, merging = [] } = this.#options;
    const translate = async (offsets: readonly number[]): Promise<readonly number[]> => {
      const moved: number[] = [];
      for (const [partition, comparison] of this.#partitions.entries())
        moved.push((await comparison.positionOf({ offset: offsets[partition] ?? 0, ahead: [] })).offset);
      return moved;
    };
    if (znodes === undefined) return new Map();
    const moved = { sourceId: source.id, targetId: target.id, translate };
    const definitions = [...(await moveMerges(znodes, moved))].filter(([name]) => merging.includes(name));
    await moveGrowths(znodes, moved);
    await moveStart(znodes, this.#options);
    return new Map(definitions.map(([name, offsets]) => [name, offsets.map((offset) => ({ offset, ahead: [] }))]));
  }

  async *#compare(): AsyncGenerator<MoveProgress> {
    const copyEnds = await this.#options.target.ends();
    const of = sum(this.#places);
    for (const [partition, comparison] of this.#partitions.entries()) {
      const end = { source: this.#places[partition] ?? 0, copy: copyEnds[partition] ?? 0 };
      for await (const _ of comparison.compare(end))
        yield { type: 'progress', step: 'compared', done: sum(this.#partitions.map(({ events }) => events)), of };
    }
  }

  /** The group would have warned of that at its next read, but it continues after the gap. */
  async #hasMissed({ positions }: MovedGroup): Promise<boolean> {
    const { source } = this.#options;
    for (const [partition, comparison] of this.#partitions.entries()) {
      const position = positions[partition] ?? null;
      if (position === null) continue;
      if (position.offset < (await source.startOf(partition))) return true;
      const trimmed = source.scan(partition, position.offset, await comparison.firstKept());
      if ((await firstOf(trimmed)) !== undefined) return true;
    }
    return false;
  }

  /** Null where the target has nothing to learn. */
  async #positionsOf({ positions }: MovedGroup, there?: MovedGroup): Promise<readonly (GroupPosition | null)[]> {
    const moved: (GroupPosition | null)[] = [];
    for (const [partition, comparison] of this.#partitions.entries()) {
      const [position = null, known = null] = [positions[partition], there?.positions[partition]];
      const found = position === null ? null : await comparison.positionOf(position);
      const both = found === null || known === null ? found : combinePlaces(found, known);
      moved.push(isDeepStrictEqual(both, known) ? null : both);
    }
    return moved;
  }
}

/** A whole move of one topic. */
export async function* moveTopic(options: CopyOptions): AsyncGenerator<MoveProgress | MoveReport> {
  const copy = new TopicCopy(options);
  yield* copy.check();
  yield* copy.copy();
  yield await copy.finish('forward');
}

async function* copyRecords(
  { source, target, signal }: CopyOptions,
  places: readonly number[],
  ends: readonly number[],
): AsyncGenerator<MoveProgress, number> {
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
): AsyncGenerator<CopiedRecords & { readonly bytes: number }, undefined> {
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
        yield { partition, records, bytes };
        records = [];
        bytes = 0;
      }
      records.push(placed);
      bytes += size;
    }
  }
  if (records.length > 0) yield { partition, records, bytes };
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, one) => total + one, 0);
}

/** @throws Error if the source has got more partitions since its move began */
export async function checkNotGrown(source: MoveSide, before: number): Promise<void> {
  const count = await source.countPartitions();
  const remedy = 'run events move --abort, and start again';
  if (count > before) throw new Error(`${source.name} has grown to ${count} partitions during the move: ${remedy}`);
}
