/**
 * Lets the watermarks of a reprocess go by the time at which each event was first stored, so that they do what the first pass did.
 *
 * | judges | for |
 * |---|---|
 * | whether an event is too early | each event that was stored before the reprocess, if its topic knows when |
 * | idle time | such events from outside the app. A gap between those of a pipeline or a generator may be a backlog or an outage |
 */

import type { Delivery } from '../../../../core/events/contracts.ts';
import { timesOf } from '../../../../core/events/envelope/event-times.ts';
import type { PartitionState } from '../../../../core/events/operators/partition-state.ts';
import { setLimits } from '../../../../core/events/operators/time-limits.ts';
import { firstStoredMs, type TopicRewind } from '../../../../core/hooks/topic-rewind.ts';

/** The first pass has ticked this often. */
const TICK_MS = 1000;
const UNKNOWN = { storedMs: null, watchedMs: Number.NEGATIVE_INFINITY };

export interface ReplayClockOptions {
  /** When the reprocess began. */
  readonly roundMs: number;
  readonly rewind: TopicRewind | undefined;
  /** Whether no pipeline and no generator feeds the topic, except through `merge`. */
  readonly isFedFromOutside: () => boolean;
  /** Whether those merges have passed on all that was stored. Until then, silence says nothing. */
  readonly isMerged: () => boolean;
}

export class ReplayClock {
  readonly #options: ReplayClockOptions;
  readonly #tickedMs = new WeakMap<PartitionState, number>();
  #judgesIdle = false;

  constructor(options: ReplayClockOptions) {
    this.#options = options;
  }

  /** Call it before each batch and tick. */
  prepare(): void {
    this.#judgesIdle = this.#options.isFedFromOutside();
  }

  /** @returns whether the first pass had time for a tick before this event */
  beforeEvent(delivery: Delivery, state: PartitionState): boolean {
    const { roundMs, rewind } = this.#options;
    const { event } = delivery;
    const storedMs = delivery.offset < 0 ? null : firstStoredMs(delivery, rewind);
    const dueMs = Math.max(storedMs ?? roundMs, timesOf(event).notBeforeMs ?? Number.NEGATIVE_INFINITY);
    if (storedMs === null || dueMs > roundMs) {
      setLimits(state, UNKNOWN);
      return false;
    }
    const isWatched = this.#judgesIdle && !event.source.startsWith('/pipelines/');
    setLimits(state, { storedMs: dueMs, watchedMs: isWatched ? storedMs : UNKNOWN.watchedMs });
    if (!isWatched || Math.abs(storedMs - (this.#tickedMs.get(state) ?? 0)) < TICK_MS) return false;
    this.#tickedMs.set(state, storedMs);
    return true;
  }

  /** @param isQuiet  it has no backlog @returns whether its silence counts */
  beforeTick(state: PartitionState, isQuiet: boolean): boolean {
    const { roundMs, isMerged } = this.#options;
    const isSilent = isQuiet && (!this.#judgesIdle || isMerged());
    setLimits(state, isSilent && this.#judgesIdle ? { storedMs: null, watchedMs: roundMs } : UNKNOWN);
    return isSilent;
  }
}
