/**
 * Remembers the times that a pipeline has emitted to one topic. Its readers' horizons come from here (survey.ts).
 *
 * Events finish in any order, so a time counts only once all earlier events of its partition are finished too.
 */

/**
 * `kept`     no event has an earlier time than the one that caused it
 * `stamped`  the events have no time, or the handler reads it from the clock
 * `changed`  anything else
 */
export type Timing = 'kept' | 'stamped' | 'changed';

/** Neighbouring offsets share an entry. */
const SPAN_OFFSETS = 16;
/** Beyond this, the oldest entry is dropped. That only makes the horizon move later. */
const SPANS_MAX = 4096;
/** A time that was read from the clock is committed within this time. */
const PRESENT_MS = 1000;

export interface Emission {
  /** Of the event that caused it. Null if that is one of a batch with several partitions. */
  readonly from: { readonly partition: number; readonly offset: number } | null;
  /** The earliest and the latest time of the events that may have caused it. */
  readonly inputs: { readonly firstMs: number; readonly lastMs: number };
  /** Null if it has no time. */
  readonly timeMs: number | null;
}

export interface PartitionTimes {
  /** The newest time that it has emitted from the partition's finished beginning. */
  readonly horizonMs: number;
  /** The newest time since the call before that found any. Infinity before the first event. */
  readonly lastMs: number;
  /** It grows with each event that it emits. -1 if that is unknown. */
  readonly emitted: number;
}

interface Partition {
  readonly spans: Map<number, { lastOffset: number; newestMs: number }>;
  finished: number;
  horizonMs: number;
  lastMs: number;
  emitted: number;
  /** The value of `emitted` at the last call of `of`. */
  reported: number;
}

export class EmittedTimes {
  count = 0;
  /** Whether a timer, a task or a tick has emitted a time. */
  #hasOtherTimes = false;
  #timing: Timing | null = null;
  /** Whether its last telling event had the present time, although its input was older. */
  #readsClock = false;
  /** Whether it has ever passed on a time of the past. */
  #keepsPast = false;
  readonly #partitions = new Map<number, Partition>();

  /** Null before the first event. */
  get timing(): Timing | null {
    if (this.#readsClock && !this.#keepsPast) return 'stamped';
    return this.#timing ?? (this.count > 0 && !this.#hasOtherTimes ? 'stamped' : null);
  }

  /** For an event of a timer, a task or a tick. Those hold nothing, so they only tell of a pipeline that emits nothing else. */
  addOther(hasTime: boolean): void {
    this.count += 1;
    this.#hasOtherTimes ||= hasTime;
  }

  add(emission: Emission, { nowMs, futureMs }: Record<'nowMs' | 'futureMs', number>): void {
    const { from, timeMs } = emission;
    this.#noteTiming(emission, nowMs);
    this.count += 1;
    const ownMs = timeMs ?? nowMs;
    // A time from a wrong clock says nothing about the events behind it.
    if (from === null || !(ownMs <= futureMs)) return;
    const partition = this.#partition(from.partition);
    // It was delayed or parked.
    if (from.offset < partition.finished) return;
    partition.lastMs = partition.emitted === partition.reported ? ownMs : Math.max(partition.lastMs, ownMs);
    partition.emitted += 1;
    const { spans } = partition;
    const index = Math.floor(from.offset / SPAN_OFFSETS);
    const span = spans.get(index) ?? { lastOffset: 0, newestMs: -Infinity };
    span.lastOffset = Math.max(span.lastOffset, from.offset);
    span.newestMs = Math.max(span.newestMs, ownMs);
    if (spans.set(index, span).size > SPANS_MAX) spans.delete(spans.keys().next().value ?? index);
  }

  /** @param finished  all events of the partition before this offset are finished */
  of(number: number, finished: number): PartitionTimes {
    // After a seek, the times begin again.
    if (finished < this.#partition(number).finished) this.#partitions.delete(number);
    const partition = this.#partition(number);
    for (const [index, { lastOffset, newestMs }] of partition.spans) {
      if (lastOffset >= finished) continue;
      partition.horizonMs = Math.max(partition.horizonMs, newestMs);
      partition.spans.delete(index);
    }
    partition.finished = finished;
    partition.reported = partition.emitted;
    const { horizonMs, lastMs, emitted } = partition;
    return { horizonMs, lastMs, emitted };
  }

  #noteTiming({ inputs, timeMs }: Emission, nowMs: number): void {
    const timing = timeMs === null ? 'stamped' : timeMs >= inputs.firstMs ? 'kept' : 'changed';
    this.#timing = (this.#timing ?? timing) === timing ? timing : 'changed';
    if (timeMs === null) return;
    const isPresent = Math.abs(nowMs - timeMs) <= PRESENT_MS;
    if (!isPresent || timeMs > inputs.lastMs + PRESENT_MS) this.#readsClock = isPresent;
    this.#keepsPast ||= !isPresent && timeMs <= inputs.lastMs;
  }

  #partition(number: number): Partition {
    const known = this.#partitions.get(number);
    if (known !== undefined) return known;
    const partition = {
      spans: new Map(),
      finished: 0,
      horizonMs: -Infinity,
      lastMs: Infinity,
      emitted: 0,
      reported: 0,
    };
    this.#partitions.set(number, partition);
    return partition;
  }
}
