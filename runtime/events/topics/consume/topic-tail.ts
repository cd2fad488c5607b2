/**
 * Reads a topic for viewers, without a group. It starts at a position and reads in append order, either up to the
 * events that were visible at the start or indefinitely.
 *
 * Unlike a scan, it skips unreadable events, and reports them in their place among the others. Events of several partitions are ordered by
 * the times of appending; within a partition by their offsets, even if the clock was set back. It reads ahead one fetch of each partition,
 * `READ_BYTES` for all together (tail-cursor.ts). It ends when the signal is aborted; if it waits for an
 * owner then, when that is there.
 */

import { type CloudEvent, keyOf } from '../../../../core/events/envelope/envelope.ts';
import { type ShownRecord, shownRecord } from '../../../../core/events/envelope/shown-record.ts';
import type { LoggedEvent } from '../batches.ts';
import { offsetAtPlace, type StartPosition, type TopicPosition } from '../groups/place.ts';
import type { Partition } from '../partition.ts';
import type { TopicLog } from '../topic-log.ts';
import { TailCursor } from './tail-cursor.ts';

/** Bytes of one fetch from each partition, all together. */
const READ_BYTES = 4 << 20;
const READ_BYTES_MIN = 16 << 10;
/** Largest value of `last`. */
export const TAIL_LAST_MAX = 10_000;

export interface TailOptions {
  /** A place, or a number of the last events of the topic. */
  readonly from: TopicPosition | { readonly last: number };
  /** It ends before this place. Default: the end. */
  readonly to?: StartPosition | undefined;
  /** Only events with this key. `last` then counts those. */
  readonly key?: string | undefined;
  /** Default: all. */
  readonly partition?: number | undefined;
  /** Whether it waits for new events. Default false. */
  readonly follow?: boolean;
  readonly signal: AbortSignal;
}

export interface TailedEvent {
  readonly type: 'event';
  readonly partition: number;
  readonly offset: number;
  readonly key: string | null;
  /** When it was appended, ms since 1970. */
  readonly timeMs: number;
  readonly event: CloudEvent;
  readonly record: ShownRecord;
}

export interface TailProblem {
  readonly type: 'problem';
  /** What could not be read, and why. */
  readonly problem: string;
}

export type TailPiece = TailedEvent | TailProblem;

/** @throws RangeError for an unknown partition, or too many last events; Error if the topic is closed meanwhile */
export async function* tailTopic(topic: TopicLog, options: TailOptions): AsyncGenerator<TailPiece> {
  const { from, to = 'end', key, partition, follow = false, signal } = options;
  const chosen = partition === undefined ? [...topic.partitions] : [topic.partition(partition)];
  const partitions = chosen.filter(({ stoppedFor }) => stoppedFor === null);
  const problems = chosen.flatMap(({ index, stoppedFor }) =>
    stoppedFor === null ? [] : `${topic.name}/${index} is stopped, and is left out: ${stoppedFor}`,
  );
  for (const problem of problems) yield { type: 'problem', problem };
  if (partitions.length === 0) return;
  const bytes = Math.max(READ_BYTES_MIN, Math.floor(READ_BYTES / partitions.length));
  const ends = await Promise.all(partitions.map((one) => offsetAtPlace(one, to)));
  const starts = await startsOf(partitions, { from, ends, key, bytes, signal });
  const cursors = partitions.map((one, index) => {
    const end = ends[index] ?? one.highWater;
    return new TailCursor(one, { start: starts[index] ?? end, end: follow ? Infinity : end, bytes });
  });
  let known = topic.partitions.length;
  const hasGrown = (): boolean => follow && partition === undefined && known < topic.partitions.length;
  try {
    while (!signal.aborted) {
      for (; hasGrown(); known += 1)
        cursors.push(new TailCursor(topic.partition(known), { start: 0, end: Infinity, bytes }));
      await Promise.all(cursors.filter(({ isDry }) => isDry).map((cursor) => cursor.fill()));
      const earliest = earliestOf(cursors);
      if (earliest !== null) {
        const piece = await takePiece(earliest);
        if (piece !== null && (piece.type === 'problem' || hasKey(piece, key))) yield piece;
      } else if (!follow) return;
      else if (partitions.some(({ isClosed }) => isClosed)) throw new Error(`topic ${topic.name} was closed`);
      else await untilMore(cursors, hasGrown, signal);
    }
  } finally {
    for (const cursor of cursors) cursor.unload();
  }
}

function hasKey(event: TailedEvent, key: string | undefined): boolean {
  return key === undefined || event.key === key;
}

/** Null: the event had to be fetched again, and is not taken yet. */
async function takePiece(cursor: TailCursor): Promise<TailPiece | null> {
  const problem = cursor.takeProblem();
  if (problem !== null) return { type: 'problem', problem };
  const head = cursor.take();
  if (head.logged !== null) return pieceOf(head.logged, cursor.partition);
  await cursor.load(head);
  return null;
}

function pieceOf(logged: LoggedEvent, { index: partition, topic }: Partition): TailPiece {
  const { offset, timeMs } = logged;
  try {
    const event = logged.event();
    return {
      type: 'event',
      partition,
      offset,
      key: keyOf(event),
      timeMs,
      event,
      record: shownRecord(logged.record(), event),
    };
  } catch (error) {
    return { type: 'problem', problem: `${topic}/${partition}: offset ${offset}: ${String(error)}` };
  }
}

/** The cursor whose head was appended first; of two at the same time, that of the lower partition. */
function earliestOf(cursors: readonly TailCursor[]): TailCursor | null {
  let earliest: TailCursor | null = null;
  for (const cursor of cursors) {
    const { headMs } = cursor;
    if (headMs !== null && (earliest === null || headMs < (earliest.headMs ?? Infinity))) earliest = cursor;
  }
  return earliest;
}

/** Resolves when a partition has more than was read or is closed, the topic has grown, or the signal is aborted. */
function untilMore(cursors: readonly TailCursor[], hasGrown: () => boolean, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const look = (): void => {
      const isNews = hasGrown() || cursors.some(({ isBehind, partition }) => isBehind || partition.isClosed);
      if (!isNews && !signal.aborted) return;
      for (const stop of stops) stop();
      signal.removeEventListener('abort', look);
      resolve();
    };
    const stops = cursors.map(({ partition }) => partition.watch(look));
    signal.addEventListener('abort', look, { once: true });
    look();
  });
}

interface StartOffsetsRequest {
  readonly from: TailOptions['from'];
  /** In the order of the partitions. */
  readonly ends: readonly number[];
  readonly key: string | undefined;
  readonly bytes: number;
  readonly signal: AbortSignal;
}

async function startsOf(
  partitions: readonly Partition[],
  { from, ends, key, bytes, signal }: StartOffsetsRequest,
): Promise<readonly number[]> {
  if (typeof from === 'string' || !('last' in from)) {
    return await Promise.all(partitions.map((partition) => offsetAtPlace(partition, from)));
  }
  const { last } = from;
  if (last > TAIL_LAST_MAX)
    throw new RangeError(`the last ${last} events are more than ${TAIL_LAST_MAX}: give a start position`);
  const newest = new NewestPositions(last);
  for (const [index, partition] of partitions.entries()) {
    // Transactions and compaction leave offsets without an event, so read further back until there are enough.
    let end = ends[index] ?? 0;
    for (let span = last, found = 0; found < last && end > partition.start && !signal.aborted; span *= 2) {
      const start = Math.max(partition.start, partition.jumps.back(end, span));
      found += await gather(newest, new TailCursor(partition, { start, end, bytes }), { index, key });
      end = start;
    }
  }
  const starts = newest.firstOffsets();
  return ends.map((end, index) => starts.get(index) ?? end);
}

/** Adds the positions of a cursor's events, and returns their number. Unreadable ones are reported when they are read again. */
async function gather(
  newest: NewestPositions,
  cursor: TailCursor,
  { index, key }: { readonly index: number; readonly key: string | undefined },
): Promise<number> {
  let count = 0;
  for (await cursor.fill(); cursor.headMs !== null; await cursor.fill()) {
    if (cursor.takeProblem() !== null) continue;
    // Only a key needs the event itself.
    const found = key === undefined ? cursor.take() : await takePiece(cursor);
    if (found === null || 'problem' in found || ('key' in found && found.key !== key)) continue;
    newest.add({ index, offset: found.offset, timeMs: found.timeMs });
    count += 1;
  }
  return count;
}

interface EventPosition {
  readonly index: number;
  readonly offset: number;
  readonly timeMs: number;
}

/** Keeps the newest positions that were added. Older ones are dropped periodically, in bulk. */
class NewestPositions {
  readonly #count: number;
  #places: EventPosition[] = [];

  constructor(count: number) {
    this.#count = count;
  }

  add(place: EventPosition): void {
    this.#places.push(place);
    if (this.#places.length >= 4 * this.#count + 64) this.#trim();
  }

  firstOffsets(): ReadonlyMap<number, number> {
    this.#trim();
    const firsts = new Map<number, number>();
    for (const { index, offset } of this.#places) firsts.set(index, Math.min(offset, firsts.get(index) ?? Infinity));
    return firsts;
  }

  #trim(): void {
    this.#places.sort((a, b) => b.timeMs - a.timeMs || b.index - a.index || b.offset - a.offset);
    this.#places.length = Math.min(this.#places.length, this.#count);
  }
}
