/**
 * Asks the propagator where partitions end, for timers that have come due (core/events/scheduling/timers.ts).
 *
 * Each partition is followed by itself, so one that does not respond holds up only its own timers. While timers wait, it is asked
 * again from time to time: the offsets before its end may have no events, so no delivery shows that they were passed.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Instant } from '../../../../core/events/envelope/event-times.ts';
import type { Timers } from '../../../../core/events/scheduling/timers.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import { backoffMs } from '../../../../core/kit/retry.ts';
import { instantOf, type Seams, systemTimer } from '../../../events/shared/seams.ts';
import { LATE, within } from '../../../kit/race-abort.ts';
import type { CompletePropagator, CompleteSubscription } from '../../base/plugins/complete-propagator.ts';

/** The pause before a partition is asked again doubles within these, while nothing is read. */
const PAUSES = { delayMs: 10, maxDelayMs: 1000 };
/** A start waits this long for the ends of a topic, in real time. */
const START_MS = 3000;

interface EndMarksOptions {
  readonly subscription: CompleteSubscription;
  readonly timers: Timers;
  /** Whether deliveries of the partition are pulled, and not in the scheduler yet. */
  readonly isArriving: (partition: number) => boolean;
  readonly stillOwns: (partition: number) => () => boolean;
  readonly seams: Seams;
  readonly signal: AbortSignal;
  readonly onChange: () => void;
}

export class EndMarks {
  readonly #options: EndMarksOptions;
  readonly #asking = new Set<number>();
  /** Partitions that did not respond. They are asked again only after the pause. */
  readonly #failed = new Set<number>();
  /** Where the partitions ended at the start. A seek or a rebalance loads a partition again, and needs that again. */
  #start: { readonly at: Instant; readonly ends: ReadonlyMap<number, number> } | null = null;
  #pauses = 0;
  #pause: AbortController | null = null;

  constructor(options: EndMarksOptions) {
    this.#options = options;
    options.signal.addEventListener('abort', () => this.#pause?.abort(null), { once: true });
  }

  /**
   * Notes where the topic ends before the program can publish. Timers are found only once the store is loaded, and events that
   * came meanwhile must not overtake those that were due at the start. Never rejects.
   */
  async markStart(propagator: CompletePropagator): Promise<void> {
    if (!propagator.hasWrittenEnds) return;
    const { seams, signal } = this.#options;
    const at = instantOf(seams.clock);
    const ask = async (): Promise<void> => {
      this.#start = { at, ends: await propagator.writtenEnds() };
    };
    const outcome = await within(START_MS, ask(), systemTimer).catch(messageOf);
    const fault = outcome === LATE ? `no response within ${START_MS / 1000} s` : outcome;
    if (fault !== undefined && !signal.aborted)
      seams.log.warn(
        `new events may overtake timers that came due before this start, because the topic's end is unknown: ${fault}`,
      );
  }

  onLoaded(partition: number): void {
    const { timers, seams } = this.#options;
    const end = this.#start?.ends.get(partition);
    if (this.#start === null || end === undefined) return;
    const [{ at }, now] = [this.#start, instantOf(seams.clock)];
    // The clock may have been set back meanwhile.
    const byPresentClockMs = Math.ceil(now.wallMs - (now.elapsedMs - at.elapsedMs));
    timers.markStart(partition, { atMs: Math.min(at.wallMs, byPresentClockMs), end });
  }

  /** Marks the partitions in which a timer has come due. */
  follow(): void {
    const { timers } = this.#options;
    for (const partition of [...timers.behind]) {
      if (timers.needsMark(partition) && !this.#failed.has(partition)) void this.#mark(partition);
    }
    if ([...timers.behind].some((partition) => !this.#asking.has(partition))) this.#askAgainLater();
  }

  /** Deliveries have arrived, so the end may be near. */
  onRead(): void {
    if (this.#pauses > 1) {
      this.#pause?.abort(null);
      this.#pause = null;
    }
    this.#pauses = 0;
  }

  #askAgainLater(): void {
    const { seams, timers, signal, onChange } = this.#options;
    if (this.#pause !== null || signal.aborted) return;
    this.#pause = new AbortController();
    seams.clock.wait(backoffMs(PAUSES, this.#pauses + 1), this.#pause.signal).then(
      () => {
        this.#pause = null;
        this.#pauses += 1;
        this.#failed.clear();
        for (const partition of [...timers.behind]) void this.#mark(partition);
        onChange();
      },
      () => {}, // shortened, or closed
    );
  }

  async #mark(partition: number): Promise<void> {
    const { subscription, timers, seams, signal, isArriving, stillOwns, onChange } = this.#options;
    if (this.#asking.has(partition)) return;
    const atMs = seams.clock.now();
    if (!subscription.hasOffsets) return timers.markEnd(partition, { atMs, end: 0 });
    const isOurs = stillOwns(partition);
    this.#asking.add(partition);
    try {
      const { next, end } = await subscription.offsetsOf(partition);
      // The clock may have been set back meanwhile.
      if (isOurs()) timers.markEnd(partition, { atMs: Math.min(atMs, seams.clock.now()), end });
      if (timers.behind.has(partition)) {
        // After a turn, whatever a pull has taken before `next` has reached the intake.
        await nextTurn();
        if (isOurs() && !isArriving(partition)) timers.readTo(partition, next);
      }
    } catch {
      this.#failed.add(partition); // `status` shows the timers that wait for it
    }
    this.#asking.delete(partition);
    if (!signal.aborted) onChange();
  }
}
