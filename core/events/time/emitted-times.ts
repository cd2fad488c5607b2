/**
 * Remembers the times that a pipeline has emitted to one topic. Its readers' horizons come from here (survey.ts).
 *
 * Events finish in any order, so a time counts only once all earlier events of its partition are finished too.
 */

import { type InputSpan, TimeHabits } from './time-habits.ts';

/** Neighbouring offsets share an entry. */
const SPAN_OFFSETS = 16;
/** Beyond this, the oldest entry is dropped. That only makes the horizon move later. */
const SPANS_MAX = 4096;

export interface Emission {
  /** Of the event that caused it. Null if that is one of a batch with several partitions. */
  readonly from: { readonly partition: number; readonly offset: number } | null;
  readonly inputs: InputSpan;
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
  /** The events of this run. */
  count = 0;
  readonly habits = new TimeHabits();
  readonly #partitions = new Map<number, Partition>();

  /** For an event of a timer, a task or a tick. */
  addOther(hasTime: boolean): void {
    this.count += 1;
    this.habits.note(hasTime ? 'other timed' : 'other untimed');
  }

  add(emission: Emission, { nowMs, futureMs }: Record<'nowMs' | 'futureMs', number>): void {
    const { from, inputs, timeMs } = emission;
    this.habits.onEmitted(timeMs, inputs, nowMs);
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
