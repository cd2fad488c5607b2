/**
 * Counts the attempts that have failed since the last success, for the findings. Each name of a task has its own streak. Otherwise a
 * workflow's first step, or a job's `onFailure`, would hide that another call always fails.
 */

import { type Failure, withCauses } from '../results/failure.ts';

const NAMES_MAX = 32;
const RETRIES_MAX = 100;
/** How much of an error a finding quotes. */
export const ERROR_CHARS_MAX = 300;
/** If no attempt has ended this long after the last retry was due, the work has probably moved or is cancelled. */
const FORGET_MS = 30 * 60_000;

export const ERASED_MESSAGE = '(an erase has removed the message)';

export interface FailureStreak {
  readonly attempts: number;
  /** Whether more than one event or task has failed. */
  readonly isWidespread: boolean;
  readonly awaitsRetry: boolean;
  readonly firstAgoMs: number;
  readonly lastAgoMs: number;
  /** The last failure's message. */
  readonly error: string;
}

interface FailedAttempt {
  /** The same for all attempts of an event or a task. */
  readonly id: string;
  readonly failure: Failure;
  /** Null if it has failed for good. */
  readonly retryInMs: number | null;
}

class Streak {
  readonly retried = new Set<string>();
  attempts = 0;
  isWidespread = false;
  firstMs = Infinity;
  forgetAtMs = -Infinity;
  last = { atMs: 0, error: '' };

  add({ id, failure, retryInMs }: FailedAttempt, elapsedMs: number): void {
    // A key's next task may have the id of its last one.
    this.isWidespread ||= this.attempts > 0 && !this.retried.has(id);
    this.attempts += 1;
    this.firstMs = Math.min(this.firstMs, elapsedMs);
    this.forgetAtMs = Math.max(this.forgetAtMs, elapsedMs + (retryInMs ?? 0) + FORGET_MS);
    this.last = { atMs: elapsedMs, error: withCauses(failure.message, failure.stack).slice(0, ERROR_CHARS_MAX) };
    if (retryInMs === null) this.retried.delete(id);
    else if (this.retried.size < RETRIES_MAX) this.retried.add(id);
  }
}

export class FailureStreaks {
  readonly #streaks = new Map<string, Streak>();

  onSucceeded(name: string): void {
    if (this.#streaks.size > 0) this.#streaks.delete(name);
  }

  onFailed(name: string, attempt: FailedAttempt, elapsedMs: number): void {
    const { id, failure } = attempt;
    // The code has refused its data, or has asked to wait. Neither points to an outage.
    if (!failure.retryable || failure.usesAttempt === false) return this.onGone(id);
    const known = this.#streaks.get(name);
    const streak = known !== undefined && elapsedMs < known.forgetAtMs ? known : new Streak();
    streak.add(attempt, elapsedMs);
    this.#streaks.delete(name);
    this.#streaks.set(name, streak);
    const [stalest = ''] = this.#streaks.keys();
    if (this.#streaks.size > NAMES_MAX) this.#streaks.delete(stalest);
  }

  /** The work gets no further attempt. */
  onGone(id: string): void {
    if (this.#streaks.size > 0) for (const { retried } of this.#streaks.values()) retried.delete(id);
  }

  /** A person has dealt with all that has failed for good. So only the work that still awaits a retry is failing. */
  onRepaired(): void {
    for (const [name, { retried }] of this.#streaks) if (retried.size === 0) this.#streaks.delete(name);
  }

  /** The counts stay, because an erase ends no outage. */
  eraseMessages(): void {
    for (const { last } of this.#streaks.values()) last.error = ERASED_MESSAGE;
  }

  list(elapsedMs: number): readonly FailureStreak[] {
    return [...this.#streaks.values()]
      .filter(({ forgetAtMs }) => elapsedMs < forgetAtMs)
      .map(({ attempts, isWidespread, retried, firstMs, last }) => ({
        attempts,
        isWidespread,
        awaitsRetry: retried.size > 0,
        firstAgoMs: Math.round(elapsedMs - firstMs),
        lastAgoMs: Math.round(elapsedMs - last.atMs),
        error: last.error,
      }));
  }
}
