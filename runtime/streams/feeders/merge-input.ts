/**
 * Reads one input of a merge in pieces, and says when events are missing from it. Its partitions are read side by side.
 */

import { type CloudEvent, keyOf, UndecodedEvent } from '../../../core/events/envelope/envelope.ts';
import { type FoundPosition, type InputPosition, placesOf } from '../../../core/events/groups/merge-position.ts';
import { type GroupPosition, isSettled } from '../../../core/events/groups/offset-tracker.ts';
import { SkippedRanges } from '../../../core/events/progress/removed-offsets.ts';
import type { InputColumns } from '../../../core/events/time/input-columns.ts';
import {
  type Clearance,
  emptyStandIn,
  type InputQueue,
  type OrderedInput,
  type StoredInput,
  withUnreadable,
} from '../../../core/events/time/merge-order.ts';
import { MergeQueue } from '../../../core/events/time/merge-queue.ts';
import { RowTimes } from '../../../core/events/time/row-times.ts';
import { DEFAULT_AHEAD_MS } from '../../../core/hooks/keyed-operators.ts';
import type { MergedInput, TopicBounds } from '../../../core/hooks/merge-access.ts';
import { firstStoredMs } from '../../../core/hooks/topic-rewind.ts';
import { SerialQueues } from '../../../core/kit/serial-queue.ts';
import type { Seams } from '../../events/shared/seams.ts';
import { isTurnOver, takeTurn } from '../../kit/take-turn.ts';
import type { Topic } from '../../pipelines/base/topics/topic.ts';
import type { Topics } from '../../pipelines/base/topics/topics.ts';
import { type BytesRule, type Piece, type PieceOptions, PieceReader } from './piece-reader.ts';

/** The event log is read ahead one piece at a time. It responds at once, and decoding all pieces in one turn would block the thread. */
const BROKER_READS_MAX = 8;

interface InputOptions {
  readonly stored: InputPosition | undefined;
  /** Where the merge continues in a topic that `events move` has copied. */
  readonly findMoved: (topicId: string) => Promise<FoundPosition | null>;
  /** The merge skips what this group has handled. */
  readonly group: string | null;
  /** The first offset of a partition that it may not read yet. It never falls. Default: none. */
  readonly limitOf?: ((partition: number) => number) | undefined;
  /** For a reader that sorts all events, and so needs the stored time only of one whose own time is later. */
  readonly sortsAll?: boolean;
  readonly topics: Topics;
  readonly seams: Seams;
  readonly onMore: () => void;
  readonly signal: AbortSignal;
}

interface ReadPiece {
  readonly columns: InputColumns;
  /** As in `PieceReader`. */
  readonly first: number;
  readonly next: number;
}

export function boundsOf({ name, propagator }: Topic): TopicBounds {
  if (propagator.bounds === undefined) throw new Error(`merge needs topic ${name} on log or kafka`);
  return propagator.bounds;
}

/** About how many events a topic has left. @param firsts  by partition, like the ends */
export async function eventsBetween(
  bounds: TopicBounds,
  firsts: readonly number[],
  ends: readonly number[],
  signal: AbortSignal,
): Promise<number> {
  const countOf = async (end: number, partition: number, first = firsts[partition] ?? 0): Promise<number> =>
    (await bounds.countFrom?.(partition, first, signal)) ?? Math.max(0, end - first);
  const counts = await Promise.all(ends.map((end, partition) => countOf(end, partition)));
  return counts.reduce((sum, count) => sum + count, 0);
}

export class MergeInput implements OrderedInput {
  readonly name: string;
  queues: InputQueue[] = [];
  readonly standIns: InputQueue[] | null;
  readonly rowTimes = new WeakMap<InputQueue, RowTimes>();
  clearance: Clearance | null = null;
  /** Empty until it is known. Only this class sets it. */
  topicId: string;
  readonly removed = new SkippedRanges();
  readonly #input: MergedInput;
  readonly #options: InputOptions;
  /** The reads that nothing waits for yet. They never reject. */
  readonly #ahead = new Map<InputQueue, Promise<void>>();
  readonly #reads = new SerialQueues<number>();
  /** Where it has begun, by partition. */
  #begun: readonly GroupPosition[] = [];
  #settledAhead: InputPosition['ahead'];
  #watched: Topic | null = null;
  /** How many partitions that had at the last look. */
  #partitions = Infinity;
  /** Null once its offsets are known. */
  #group: string | null;

  constructor(input: MergedInput, options: InputOptions) {
    this.name = input.topic;
    this.#input = input;
    this.#options = options;
    this.#group = options.group;
    this.topicId = options.stored?.topicId ?? '';
    this.#beginAt(options.stored);
    this.standIns = input.isTable ? [] : null;
  }

  get position(): InputPosition {
    const place = { topic: this.name, topicId: this.topicId };
    const offsets = this.queues.map(({ next }) => next);
    return this.#settledAhead === undefined ? { ...place, offsets } : { ...place, offsets, ahead: this.#settledAhead };
  }

  /** Whether its `position` is still this one, which it has given. */
  isAt({ topicId, offsets, ahead }: InputPosition): boolean {
    if (topicId !== this.topicId || ahead !== this.#settledAhead || offsets.length !== this.queues.length) return false;
    for (const { partition, next } of this.queues) if (offsets[partition] !== next) return false;
    return true;
  }

  /** Whether it is on this app's event log, which announces the events of all writers. */
  get isLocal(): boolean {
    return this.#watched !== null && this.#watched.propagator.external === undefined;
  }

  #beginAt(position: InputPosition | undefined): void {
    this.#begun = position === undefined ? [] : placesOf(position);
    this.#settledAhead = position?.ahead;
    this.queues = this.#begun.map(({ offset }, partition) => new MergeQueue(partition, offset));
  }

  /** Like `look`, if its topic knows where it ends, and has only got more events. @returns false if you have to call `look` */
  lookAtOnce(): boolean {
    if (this.#ahead.size > 0 || this.#group !== null || this.#options.limitOf !== undefined) return false;
    const extent = boundsOf(this.#topic()).knownExtent?.() ?? null;
    if (extent === null || extent.topicId !== this.topicId) return false;
    const { ends } = extent;
    if (ends.length !== this.#partitions || ends.length !== this.queues.length) return false;
    for (const queue of this.queues) {
      const end = ends[queue.partition] as number;
      if (queue.next > end) return false;
      queue.end = end;
    }
    return true;
  }

  /** Finds out where the partitions end now. */
  async look(): Promise<void> {
    const { signal } = this.#options;
    if (this.#ahead.size > 0) await this.untilRead();
    const bounds = boundsOf(this.#topic());
    const { topicId, ends } = await bounds.extent(signal);
    // A watch misses the partitions that are added.
    if (this.isLocal && ends.length > this.#partitions) bounds.watch(this.#options.onMore, signal);
    this.#partitions = ends.length;
    if (topicId !== this.topicId) await this.#switchTo(topicId);
    if (this.#group !== null) await this.#skipHandled(this.#group);
    for (const [partition, end] of ends.entries()) {
      const queue =
        this.queues[partition] ?? new MergeQueue(partition, Math.min(end, await bounds.startOf(partition, signal)));
      this.queues[partition] = queue;
      queue.end = Math.min(end, this.#options.limitOf?.(partition) ?? end);
      if (this.standIns !== null) this.standIns[partition] ??= emptyStandIn(partition);
      if (queue.next <= end) continue;
      this.#warn(`partition ${partition} now ends at offset ${end}, before ${queue.next}, so it continues there`);
      queue.seek(end);
      this.rowTimes.delete(queue);
      this.standIns?.[partition]?.take();
    }
  }

  /** @returns false if the next events are not visible yet */
  async read(queue: InputQueue): Promise<boolean> {
    const from = queue.readTo;
    if (this.#ahead.has(queue)) await this.#ahead.get(queue);
    if (queue.readTo === from) await this.#readUntil(queue, 0);
    return queue.readTo > from;
  }

  /** Finds the times of a table's next piece, and keeps no row. @returns like `read` */
  async scan(queue: InputQueue): Promise<boolean> {
    const [topic, { partition }, { signal }] = [this.#topic(), queue, this.#options];
    const times = this.rowTimes.get(queue) ?? new RowTimes(queue.next);
    this.rowTimes.set(queue, times);
    const from = Math.max(times.scannedTo, queue.next);
    for await (const piece of scanOf(topic)(partition, from, signal)) {
      const { columns, next } = await this.#timed(topic, piece, { partition, countMax: queue.end - from, takes: null });
      times.add(columns.timedRows(), Math.max(from, next));
      if (next > from) return true;
    }
    // Retention may have removed all that is left.
    times.add([], Math.max(from, await boundsOf(topic).startOf(partition, signal)));
    return times.scannedTo > from;
  }

  /** Begins to read, unless the queue has events of more than this size, or is at its end. */
  readAhead(queue: InputQueue, bytes: number): void {
    if (this.#ahead.has(queue) || queue.readTo >= queue.end || (!queue.isEmpty && queue.bytes >= bytes)) return;
    const line = this.#watched?.propagator.external === undefined ? 0 : queue.partition % BROKER_READS_MAX;
    // `read` meets a lasting error again, once the merge needs these events.
    const reading = this.#reads.run(line, () => this.#readUntil(queue, bytes)).catch(() => {});
    this.#ahead.set(
      queue,
      reading.then(() => void this.#ahead.delete(queue)),
    );
  }

  /** Wait for it before you move a queue. */
  async untilRead(): Promise<void> {
    await Promise.all(this.#ahead.values());
  }

  /** It reads at least one piece. */
  async #readUntil(queue: InputQueue, bytes: number): Promise<void> {
    const { signal, seams } = this.#options;
    const topic = this.#topic();
    let from = queue.readTo;
    for await (const piece of scanOf(topic)(queue.partition, from, signal)) {
      const next = await this.#add(topic, queue, piece);
      if (isTurnOver(seams.clock)) await takeTurn(seams.clock);
      if (queue.readTo === from || queue.bytes >= bytes) return;
      // The limit has cut this piece. It may have risen by now, and the next piece would leave a gap.
      if (queue.readTo < next) return;
      from = queue.readTo;
    }
    // Retention may have removed all that is left.
    if (from < queue.end) await this.#add(topic, queue, { events: [], next: from });
  }

  /** @returns the offset after the piece */
  async #add(topic: Topic, queue: InputQueue, piece: Piece): Promise<number> {
    const { signal, seams } = this.#options;
    const { partition, readTo: from } = queue;
    const limit = this.#options.limitOf?.(partition) ?? Infinity;
    const begun = this.#begun[partition];
    const isLeft = (offset: number) => offset < limit && !(begun?.ahead.length && isSettled(begun, offset));
    const takes = limit < Infinity || begun?.ahead.length ? isLeft : null;
    const { columns, first, next } = await this.#timed(topic, piece, { partition, countMax: queue.end - from, takes });
    const start = first === from ? from : Math.min(first, await boundsOf(topic).startOf(partition, signal));
    if (start > from) {
      this.#warn(`retention removed offsets ${from} to ${start - 1} of partition ${partition} before they were merged`);
      this.removed.add({ topic: this.name, partition, from, end: start });
    }
    if (piece.isGapless === false || ('hasGaps' in piece && piece.hasGaps === true))
      this.removed.add({ topic: this.name, partition, from, end: next, isThinned: true });
    columns.setDueTimes(seams.clock.now(), this.#input.aheadMs ?? DEFAULT_AHEAD_MS);
    queue.fill(columns, Math.max(from, start, Math.min(next, limit)));
    return next;
  }

  /** Reads the events as far as their order needs it. A piece has at least one stored batch, so the host gets in between (E374). */
  async #timed(
    topic: Topic,
    piece: Piece,
    { partition, countMax, takes }: Pick<PieceOptions, 'partition' | 'countMax' | 'takes'>,
  ): Promise<ReadPiece> {
    const { clock } = this.#options.seams;
    const bytes = this.#bytesRuleFor(topic);
    const reader = new PieceReader(piece, {
      topic: this.name,
      topicId: this.topicId,
      partition,
      countMax,
      bytes,
      takes,
    });
    for (;;) {
      const slice = this.#withStoredTimes(topic, partition, reader.readSlice());
      if (slice.length > 0)
        reader.complete(this.#retimed(topic.schema === null ? slice : await checked(topic, partition, slice)));
      const { columns, first, next } = reader;
      if (next !== null) return { columns, first, next };
      if (isTurnOver(clock)) await takeTurn(clock);
    }
  }

  /** Null if something here has to see each record's event. */
  #bytesRuleFor({ schema }: Topic): BytesRule | null {
    const { takesBytes = false, retime, timeOf, isReadable, replaysUntilMs, aheadMs } = this.#input;
    if (!takesBytes || schema !== null || (retime ?? timeOf ?? isReadable ?? aheadMs) !== undefined) return null;
    if (replaysUntilMs === undefined) return { storedUntilMs: null };
    return this.#options.sortsAll ? { storedUntilMs: this.#options.seams.clock.now() } : null;
  }

  /** For a merge that stores its events. A record that fails its topic's schema becomes a dead letter. */
  outputOf({ event, schemaFault, storedMs }: StoredInput): CloudEvent | UndecodedEvent {
    return schemaFault === undefined ? this.#input.convert(event, storedMs) : new UndecodedEvent(event, schemaFault);
  }

  #withStoredTimes({ propagator }: Topic, partition: number, events: readonly StoredInput[]): readonly StoredInput[] {
    const { replaysUntilMs, aheadMs } = this.#input;
    // On Kafka, a sender with a fast clock also stamps its records with that.
    const untilMs = aheadMs === undefined ? replaysUntilMs : this.#options.seams.clock.now();
    if (untilMs === undefined) return events;
    return events.map((one) => {
      const storedMs = firstStoredMs({ ...one, partition }, propagator.rewind) ?? Infinity;
      return storedMs <= untilMs ? { ...one, storedMs } : one;
    });
  }

  #retimed(events: readonly StoredInput[]): readonly StoredInput[] {
    const { retime, timeOf, isReadable } = this.#input;
    if (timeOf !== undefined) return events.map((one) => withSortTime(one, timeOf));
    if (retime === undefined) return isReadable === undefined ? events : withUnreadable(events, isReadable);
    return events.map((one) => {
      const event = one.schemaFault === undefined ? retime(one.event) : null;
      return event === null ? { ...one, isUnreadable: true } : { ...one, event };
    });
  }

  async #switchTo(topicId: string): Promise<void> {
    const moved = await this.#options.findMoved(topicId);
    if (moved === null && this.topicId !== '') this.#warn('it was created again, so it is read from its start');
    if (moved?.isOutdated)
      this.#warn('it continues where it was at the last events move, so later events may come twice');
    this.#beginAt(moved?.position);
    this.standIns?.splice(0);
    this.topicId = topicId;
  }

  async #skipHandled(group: string): Promise<void> {
    const offsets = (await this.#topic().propagator.rewind?.offsetsOf?.(group, this.#options.signal)) ?? [];
    for (const [partition, offset] of offsets.entries())
      if (offset > (this.queues[partition]?.next ?? -1)) this.queues[partition] = new MergeQueue(partition, offset);
    this.#group = null;
  }

  /** A reload may open the topic again. */
  #topic(): Topic {
    const { topics, onMore, signal } = this.#options;
    signal.throwIfAborted();
    const topic = topics.named(this.name);
    if (topic === this.#watched) return topic;
    this.#watched = topic;
    boundsOf(topic).watch(onMore, signal);
    // The watch usually comes first, but it misses added partitions, and a transaction whose marker is still held back.
    const onPublished = (): void => {
      if (!this.#hasSeenEndsOf(topic)) onMore();
    };
    topic.listeners.add(onPublished);
    signal.addEventListener('abort', () => topic.listeners.delete(onPublished), { once: true });
    return topic;
  }

  #hasSeenEndsOf({ propagator }: Topic): boolean {
    const ends = propagator.bounds?.knownExtent?.()?.ends;
    if (ends?.length !== this.queues.length) return false;
    for (const { partition, end } of this.queues) if (ends[partition] !== end) return false;
    return true;
  }

  #warn(text: string): void {
    this.#options.seams.log.warn(`merge: topic ${this.name}: ${text}`);
  }
}

function scanOf({ propagator }: Topic): (partition: number, from: number, signal: AbortSignal) => AsyncIterable<Piece> {
  return propagator.scanUnread() ?? propagator.scanPartition;
}

function withSortTime(one: StoredInput, timeOf: NonNullable<MergedInput['timeOf']>): StoredInput {
  const sortTime = one.schemaFault === undefined ? timeOf(one.event) : null;
  return sortTime === null ? { ...one, isUnreadable: true } : { ...one, sortTime };
}

/** By the topic's schema. */
async function checked(
  topic: Topic,
  partition: number,
  events: readonly StoredInput[],
): Promise<readonly StoredInput[]> {
  return await topic.read(events.map((one) => ({ ...one, topic: topic.name, partition, key: keyOf(one.event) })));
}
