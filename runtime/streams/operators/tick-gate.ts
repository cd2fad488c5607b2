/**
 * Decides which partitions may tick, and tells operators how long the pipeline has run without a pause.
 *
 * A tick lets operators conclude something from silence. A partition with a backlog is not silent, however long its events have
 * waited, and neither is one whose backlog is unknown. After a start or a pause, events may still wait in front of the topic.
 * The same holds while a source that feeds the topic is down, but that concerns only `idleMs`: an alarm must still go off.
 */

import type { Clock } from '../../../core/hooks/steps.ts';
import { LATE, timerOf, within } from '../../kit/race-abort.ts';
import type { CompleteSubscription } from '../../pipelines/base/plugins/complete-propagator.ts';

/** A running pipeline ticks every second unless it is busy. After a longer gap, the process has stood still. */
const GAP_MAX_MS = 2000;
/** How long a tick waits for a broker to report the backlog. */
const ANSWER_MS = 1000;

type HasBacklog = (partition: number) => boolean;

export class TickGate {
  readonly #subscription: CompleteSubscription;
  readonly #clock: Clock;
  readonly #isSourceDown: () => Promise<boolean>;
  #sinceMs: number;
  #activeMs: number;
  /** When a source was last down. Null while one is. */
  #downMs: number | null = -Infinity;
  #isAsking = false;
  #wasInterrupted = false;

  constructor(subscription: CompleteSubscription, clock: Clock, isSourceDown = async () => false) {
    this.#isSourceDown = isSourceDown;
    this.#subscription = subscription;
    this.#clock = clock;
    this.#sinceMs = this.#activeMs = clock.elapsedMs();
  }

  get runningMs(): number {
    return this.#clock.elapsedMs() - this.#sinceMs;
  }

  /** See `TimeLimits`. */
  get suppliedMs(): number {
    return this.#downMs === null ? 0 : this.#clock.elapsedMs() - this.#downMs;
  }

  /** The pipeline is paused, or has lost a partition. */
  interrupt(): void {
    this.#wasInterrupted = true;
  }

  /** A test's clock has skipped the ticks of this long. That is no pause. */
  onSkipped(ms: number): void {
    this.#activeMs += ms;
  }

  /** Runs a batch or a tick. Its duration does not count as a pause. */
  async during<Result>(work: () => Promise<Result>): Promise<Result> {
    const nowMs = this.#clock.elapsedMs();
    if (this.#wasInterrupted || nowMs - this.#activeMs > GAP_MAX_MS) this.#sinceMs = nowMs;
    this.#wasInterrupted = false;
    try {
      return await work();
    } finally {
      this.#activeMs = this.#clock.elapsedMs();
    }
  }

  /** Never rejects. */
  async backlogs(): Promise<HasBacklog> {
    if (this.#isAsking) return this.#unknown();
    const answer = await within(ANSWER_MS, this.#ask(), timerOf(this.#clock)).catch(() => undefined);
    return answer === LATE ? this.#unknown() : (answer ?? this.#unknown());
  }

  async #ask(): Promise<HasBacklog> {
    this.#isAsking = true;
    try {
      // It may have stayed down until just before this tick.
      this.#downMs = (await this.#isSourceDown()) ? null : (this.#downMs ?? this.#clock.elapsedMs());
      const lags = await this.#subscription.lags();
      if (lags !== null) {
        const behind = new Set(lags.filter(({ lag }) => lag > 0).map(({ partition }) => partition));
        return (partition) => behind.has(partition);
      }
      const lag = (await this.#subscription.lag()) ?? 0;
      return () => lag > 0;
    } finally {
      this.#isAsking = false;
    }
  }

  /** While the broker is unavailable, producers hold their events back, as they do in a pause. */
  #unknown(): HasBacklog {
    this.#sinceMs = this.#clock.elapsedMs();
    return () => true;
  }
}
