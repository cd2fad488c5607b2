/**
 * Decides whether a batch waits for more events (`batchWaitMs`). Its events stay in the scheduler meanwhile, so they take no slot, and
 * their timeout has not begun. The wait counts from the arrival of the oldest event that could have started.
 */

import type { Instant } from '../envelope/event-times.ts';
import type { PendingEvent } from './pending-event.ts';
import type { Scheduler } from './scheduler.ts';

interface BatchWaitOptions {
  readonly waitMs: number;
  readonly batchMax: number;
  readonly scheduler: Scheduler;
  /** Whether the topic can deliver more while no event is settled. */
  readonly hasRoom: () => boolean;
}

export class BatchWait {
  readonly #options: BatchWaitOptions;
  /** The oldest event of the latest batch that had to wait. */
  #oldest: PendingEvent | null = null;
  /** Counts the stops and drains that are in progress. */
  #suspensions = 0;
  /** `scheduler.requestsJoined` when no request was queued. It saves a search for each event. */
  #requestsSeen = 0;

  constructor(options: BatchWaitOptions) {
    this.#options = options;
  }

  /** Whether a batch has waited, and has no result yet. */
  get isUnfinished(): boolean {
    return this.#oldest?.status === 'queued' || this.#oldest?.status === 'running';
  }

  /** Whether the batch that would begin with this event has to wait. */
  holds(next: PendingEvent, now: Instant): boolean {
    if (this.#suspensions > 0 || next.isSolitary || !this.#canGrow || this.#hasRequest()) return false;
    if (this.#oldest?.status !== 'queued' || next.joinedMs < this.#oldest.joinedMs) this.#oldest = next;
    return this.waitMs(now) !== null;
  }

  /** Milliseconds until the wait is over; null if no batch waits. */
  waitMs({ elapsedMs }: Instant): number | null {
    if (this.#oldest?.status !== 'queued') return null;
    const leftMs = this.#oldest.joinedMs + this.#options.waitMs - elapsedMs;
    return leftMs > 0 ? leftMs : null;
  }

  /** No batch waits until you call the returned function. */
  suspend(): () => void {
    this.#suspensions += 1;
    return () => {
      this.#suspensions -= 1;
    };
  }

  /** Whether more events can join the batch. Running events make room when they are committed. */
  get #canGrow(): boolean {
    const { scheduler, batchMax, hasRoom } = this.#options;
    return scheduler.counts.queued < batchMax && (scheduler.totals.out > 0 || hasRoom());
  }

  #hasRequest(): boolean {
    const { scheduler } = this.#options;
    if (this.#requestsSeen === scheduler.requestsJoined) return false;
    if (scheduler.unfinished.hasQueuedRequest()) return true;
    // A request that the runner has may return to the queue, so we look again until the runner is idle.
    if (scheduler.totals.out === 0) this.#requestsSeen = scheduler.requestsJoined;
    return false;
  }
}
