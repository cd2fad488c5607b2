/**
 * Deletes the runs whose `keepMs` is over, a page at a time, outside the scheduler's lanes and counts (E445).
 *
 * An expiry keeps a timer's place among its key's events (E86). So the sweep waits until the earlier events are read. If a key has
 * events, its timer fires among them as usual, and the handler deletes the run.
 *
 * The sweep rests after each page. While runs end faster than that allows, it skips the rest, and deletes one run for each new timer.
 */

import type { Instant } from '../../../../core/events/envelope/event-times.ts';
import type { KeyAddress } from '../../../../core/events/scheduling/timers.ts';
import type { DueEntry } from '../../../../core/events/state/key-store.ts';
import type { Seams } from '../../../events/shared/seams.ts';
import type { Intake } from '../../event-path/intake/intake.ts';
import type { RunDeleter } from './run-deleter.ts';

const PAGE = { usual: 100, max: 1000 };
/** With a rest of three times the page's duration, the sweep takes a quarter of the time on any machine. */
const REST = { factor: 3, maxMs: 1000, afterRefusalMs: 5000 };

interface ExpirySweepOptions {
  readonly intake: Intake;
  readonly deleter: RunDeleter;
  readonly isPaused: () => boolean;
  readonly seams: Seams;
  /** Aborted when the sink closes. */
  readonly signal: AbortSignal;
}

interface Expiry extends KeyAddress, Omit<DueEntry, 'name'> {
  readonly home: number;
}

export class ExpirySweep {
  readonly #options: ExpirySweepOptions;
  /** By home: its next expiry, while that waits for earlier events. */
  readonly #waiting = new Map<number, Expiry>();
  /** The page that is being committed. */
  #page: readonly Expiry[] | null = null;
  /** How many timers were set since the last page, while the sweep was behind. */
  #owed = 0;
  /** In elapsed time. */
  #restEndMs = 0;
  /** The wall time of the next page. Infinity if it waits for a change of the sink. */
  #nextMs = Infinity;

  constructor(options: ExpirySweepOptions) {
    this.#options = options;
    const stopListening = options.intake.store.listen({
      onDue: (kind) => {
        if (kind === 'timer') this.#owed += 1;
      },
    });
    options.signal.addEventListener('abort', () => {
      stopListening();
      // The cursors outlive a reload.
      this.#putBack(this.#page ?? []);
    });
  }

  step(now: Instant): void {
    const { feed, store } = this.#options.intake;
    this.#nextMs = feed.timers.expiries.nextMs;
    if (this.#nextMs > now.wallMs) {
      this.#owed = 0;
      return;
    }
    const waitMs = this.#pageWaitMs(now);
    this.#nextMs = waitMs > 0 ? now.wallMs + waitMs : (store.mirror.attempt(() => this.#sweepPage(now)) ?? Infinity);
  }

  waitMs({ wallMs }: Instant): number | null {
    return this.#nextMs === Infinity ? null : Math.max(0, this.#nextMs - wallMs);
  }

  #pageWaitMs({ elapsedMs }: Instant): number {
    const { intake, isPaused } = this.#options;
    if (this.#page !== null || isPaused() || intake.loadingSinceMs !== null) return Infinity;
    if (this.#owed >= PAGE.usual) return 0;
    // Due work goes first, and so do the entries that the last page has left.
    if (intake.feed.timers.isSearching || intake.feed.hasOldEntries) return Infinity;
    return this.#restEndMs - elapsedMs;
  }

  /** @returns the wall time at which there is more to do */
  #sweepPage({ wallMs, elapsedMs }: Instant): number {
    const { intake, deleter } = this.#options;
    const { due, nextMs } = this.#takeDue(wallMs);
    const page: Expiry[] = [];
    for (const one of due) {
      if (deleter.isIdle(one.key) && deleter.mayExpire(one.key)) page.push(one);
      else intake.scheduler.timers.set(one, one.dueMs);
    }
    if (page.length === 0) {
      this.#rest(elapsedMs);
      return nextMs;
    }
    this.#page = page;
    deleter.delete(page, 'an expiry', (isCommitted) => {
      this.#page = null;
      this.#rest(elapsedMs);
      if (isCommitted) return;
      this.#putBack(page);
      this.#restEndMs += REST.afterRefusalMs;
    });
    return Infinity;
  }

  #takeDue(wallMs: number): { readonly due: readonly Expiry[]; readonly nextMs: number } {
    const { intake, deleter } = this.#options;
    const { timers } = intake.feed;
    const due: Expiry[] = [];
    const tooEarly: Expiry[] = [];
    let room = Math.min(PAGE.usual + this.#owed, PAGE.max, deleter.runsMax);
    const visit = (home: number, { name: key, at, dueMs }: DueEntry): void => {
      room -= 1;
      if (!timers.isExpiry(key)) return;
      const expiry = { key, at, dueMs, home, partition: intake.partitionOf(home) ?? home };
      if (intake.hasReadUpTo(expiry, dueMs)) due.push(expiry);
      else tooEarly.push(expiry);
    };
    const isFull = (home: number): boolean => room === 0 || tooEarly.at(-1)?.home === home;
    const nextMs = timers.expiries.take(wallMs, (home) => (this.#mayTake(home, wallMs) ? PAGE.max : 0), visit, isFull);
    for (const one of tooEarly) this.#waiting.set(one.home, one);
    this.#putBack(tooEarly);
    if (due.length > 0) this.#owed = 0;
    return { due, nextMs };
  }

  #mayTake(home: number, wallMs: number): boolean {
    const { intake, deleter } = this.#options;
    if (deleter.partitionOf(home) === null) return false;
    const next = this.#waiting.get(home);
    // It is no longer due if the clock was set back.
    if (next !== undefined && next.dueMs <= wallMs && !intake.hasReadUpTo(next, next.dueMs)) return false;
    this.#waiting.delete(home);
    return true;
  }

  #putBack(expiries: readonly Expiry[]): void {
    for (const { home, at, dueMs } of expiries) this.#options.intake.feed.timers.expiries.rewind(home, at, dueMs);
  }

  #rest(beganMs: number): void {
    const nowMs = this.#options.seams.clock.elapsedMs();
    this.#restEndMs = nowMs + Math.min(REST.maxMs, REST.factor * (nowMs - beganMs));
  }
}
