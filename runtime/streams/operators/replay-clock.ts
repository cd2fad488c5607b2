/**
 * Lets the watermarks of a reprocess go by the time at which each event was first stored, so that they do what the first round did.
 *
 * | judges | for |
 * |---|---|
 * | whether an event is too early | each event that was stored before the reprocess, if its topic knows when |
 * | since when a partition is silent | such events from outside the app. Those of a pipeline or a generator may come again |
 *
 * A gap between two stored events is no silence. Nothing records whether the pipeline ran then, and its first round may have counted the
 * events after the gap.
 */

import type { Delivery } from '../../../core/events/contracts.ts';
import { timesOf } from '../../../core/events/envelope/event-times.ts';
import type { PartitionState } from '../../../core/events/operators/partition-state.ts';
import { setLimits } from '../../../core/events/operators/time-limits.ts';
import { firstStoredMs, type TopicRewind } from '../../../core/hooks/topic-rewind.ts';

const UNKNOWN = { storedMs: null, arrivedMs: null };

export interface ReplayClockOptions {
  /** When the reprocess began. */
  readonly roundMs: number;
  readonly rewind: Pick<TopicRewind, 'storedMsOf'> | undefined;
  /** Whether no pipeline and no generator feeds the topic, except through `merge`. */
  readonly isFedFromOutside: () => boolean;
  /** Whether those merges have passed on all that was stored. Until then, silence says nothing. */
  readonly isMerged: () => boolean;
  /** Whether only events come as plain records whose stored time changes nothing. */
  readonly trustsRecords?: boolean;
}

/** What `beforeEvent` depends on, as plain data for a worker thread. */
export interface ReplayFacts {
  readonly roundMs: number;
  readonly judgesIdle: boolean;
  /** Whose records have the time at which they were stored as their timestamp. */
  readonly isStamped: Readonly<Record<'own' | 'foreign', boolean>>;
}

export class ReplayClock {
  readonly #options: ReplayClockOptions;
  #judgesIdle = false;

  constructor(options: ReplayClockOptions) {
    this.#options = options;
  }

  static from({ roundMs, judgesIdle, isStamped }: ReplayFacts): Pick<ReplayClock, 'beforeEvent' | 'beforeRecord'> {
    const clock = new ReplayClock({
      roundMs,
      rewind: {
        storedMsOf: ({ timeMs = null }, isForeign) => (isStamped[isForeign ? 'foreign' : 'own'] ? timeMs : null),
      },
      isFedFromOutside: () => judgesIdle,
      isMerged: () => true,
    });
    clock.prepare();
    return clock;
  }

  get facts(): ReplayFacts {
    const { roundMs, rewind } = this.#options;
    const [own = false, foreign = false] = [false, true].map(
      (isForeign) => rewind?.storedMsOf({ partition: 0, offset: 0, timeMs: roundMs }, isForeign) === roundMs,
    );
    return { roundMs, judgesIdle: this.#judgesIdle, isStamped: { own, foreign } };
  }

  /** Call it before each batch and tick. */
  prepare(): void {
    this.#judgesIdle = this.#options.isFedFromOutside();
  }

  beforeEvent(delivery: Delivery, state: PartitionState): void {
    const { roundMs, rewind } = this.#options;
    const { event } = delivery;
    const storedMs = delivery.offset < 0 ? null : firstStoredMs(delivery, rewind);
    const dueMs = Math.max(storedMs ?? roundMs, timesOf(event).notBeforeMs ?? Number.NEGATIVE_INFINITY);
    const isReplayed = storedMs !== null && dueMs <= roundMs;
    const isOutside = this.#judgesIdle && !event.source.startsWith('/pipelines/');
    setLimits(state, isReplayed ? { storedMs: dueMs, arrivedMs: isOutside ? dueMs : null } : UNKNOWN);
  }

  /** Like `beforeEvent`, for a plain record of the event log. @returns false if that needs its event */
  beforeRecord(writtenMs: number, state: PartitionState): boolean {
    if (writtenMs <= this.#options.roundMs && !this.#options.trustsRecords) return false;
    setLimits(state, UNKNOWN);
    return true;
  }

  /** @param isQuiet  it has no backlog @returns whether its silence counts */
  beforeTick(state: PartitionState, isQuiet: boolean): boolean {
    setLimits(state, UNKNOWN);
    return isQuiet && (!this.#judgesIdle || this.#options.isMerged());
  }
}
