/** The one rule for when calls hang, for handlers, tasks and consumers, and what it has to remember of the calls that have ended. */

const MINUTE_MS = 60_000;
/** Work never counts as stalled any sooner. */
export const STALLED_MIN_MS = 3 * MINUTE_MS;
/** The limit while there is no call to go by. */
const FIRST_CALL_MS = 15 * MINUTE_MS;
/** A call is unusually long once it takes this many times as long as the longest recent one. */
export const UNUSUAL_FACTOR = 10;
const PERIOD_MS = 30 * MINUTE_MS;

export interface RunningCall {
  /** Such as `job "a7"`. */
  readonly name: string;
  readonly forMs: number;
  /** Absent if the call has none. */
  readonly timeout?: { readonly ms: number; readonly isDefault: boolean } | undefined;
}

export interface CallProgress {
  readonly oldest: RunningCall;
  /** For how long no call has ended while `oldest` was running. */
  readonly quietMs: number;
  /** How long the slowest recent call took, or null if there is no call to go by. */
  readonly longestMs: number | null;
}

export class CallEnds {
  #endedMs = -Infinity;
  #periodEndMs = -Infinity;
  /** The longest calls of the last two periods that had any, or -1. So an idle night or a stall forgets nothing. */
  #longestMs = -1;
  #earlierMs = -1;

  /** @param tookMs  null if the call was cut off. It may have hung, which must not make the next hang look usual */
  onEnded(tookMs: number | null, nowMs: number): void {
    this.#endedMs = nowMs;
    if (tookMs === null) return;
    if (nowMs >= this.#periodEndMs) {
      this.#earlierMs = this.#longestMs;
      this.#longestMs = -1;
      this.#periodEndMs = nowMs + PERIOD_MS;
    }
    if (tookMs > this.#longestMs) this.#longestMs = tookMs;
  }

  get longestMs(): number | null {
    return this.#longestMs < 0 ? null : Math.max(this.#longestMs, this.#earlierMs);
  }

  /** Lets the caller skip the search for its oldest call. */
  mayBeStalled(nowMs: number): boolean {
    return nowMs - this.#endedMs >= STALLED_MIN_MS;
  }

  progressOf(oldest: RunningCall, nowMs: number): CallProgress {
    return { oldest, quietMs: Math.min(oldest.forMs, nowMs - this.#endedMs), longestMs: this.longestMs };
  }
}

/** The oldest call that no timeout of the user covers, or else the oldest of all. */
export function oldestCall(calls: readonly RunningCall[]): RunningCall | undefined {
  const oldestFirst = calls.toSorted((a, b) => b.forMs - a.forMs);
  return oldestFirst.find((call) => !isAllowed(call)) ?? oldestFirst[0];
}

/** After this time without an end, calls probably hang. */
export function hangLimitMs({ oldest, longestMs }: CallProgress): number {
  const firstCallMs = Math.min(oldest.timeout?.ms ?? Infinity, FIRST_CALL_MS);
  return Math.max(STALLED_MIN_MS, longestMs === null ? firstCallMs : UNUSUAL_FACTOR * longestMs);
}

export function isStalled(progress: CallProgress, waiting: number): boolean {
  return waiting > 0 && !isAllowed(progress.oldest) && progress.quietMs >= hangLimitMs(progress);
}

function isAllowed({ forMs, timeout }: RunningCall): boolean {
  return timeout !== undefined && !timeout.isDefault && forMs <= timeout.ms;
}
