/**
 * A named limiter: one concurrency and one rate for the calls of several pipelines, which take turns (E240, E241).
 *
 * A member that finds no room joins the waiting list. When there is room, `serve` offers it to the member that has waited longest,
 * which starts its calls at once or misses its turn. Nothing is reserved, so a pipeline that is paused or has no slot holds up nobody.
 * It is first when it asks again.
 * All times are elapsed times.
 */

import type { Failure } from '../results/failure.ts';
import { HOLD_UP_MS_MAX } from './attempt-kinds.ts';
import { type Limits, type Rate, TokenBucket } from './handling-limits.ts';

/**
 * After a pause, calls are evenly spaced and a little slower. A burst would be refused again, and so would calls at exactly the
 * service's rate, because they don't arrive as evenly as they start. `slackMs` makes up for late timers.
 */
const RECOVERY = { forMs: 60_000, share: 0.95, slackMs: 10 };

/** Why a limiter starts nothing. `missing`: the configuration no longer has it. */
export type LimiterHold = 'concurrent' | 'perSecond' | 'paused' | 'missing';

/** One pipeline's use of a limiter. */
export interface LimiterMember {
  readonly running: number;
  isWaiting(): boolean;
  /** Whether it could not use its last offer. */
  hasMissedTurn(): boolean;
  /** How many calls it may start now. Ask only if one is ready: at 0, the member waits for an offer. */
  room(nowMs: number): number;
  onStarted(count: number, nowMs: number): void;
  setRunning(count: number): void;
  /** Pauses the limiter if the failure asks for that. */
  onFailed(failure: Failure, nowMs: number): void;
}

export class SharedLimiter {
  running = 0;
  /** The latest pause, which may be over, and how many there have been. */
  pause = { untilMs: -Infinity, message: '', count: 0 };
  readonly #onChange: () => void;
  /** Each with the function that starts its calls. */
  readonly #members = new Map<LimiterMember, () => void>();
  /** The longest wait first. */
  readonly #waiting = new Set<LimiterMember>();
  readonly #missed = new Set<LimiterMember>();
  #offer: { readonly member: LimiterMember; room: number } | null = null;
  #limits: Limits | null = null;
  #bucket: TokenBucket | null = null;
  #isRecovering = false;

  /** @param onChange  asks for a call of `serve`, after the current step */
  constructor(onChange: () => void) {
    this.#onChange = onChange;
  }

  get limits(): Limits | null {
    return this.#limits;
  }

  /** Running calls, spent tokens and a pause still count. @param limits  null: nothing starts */
  configure(limits: Limits | null, nowMs: number): void {
    this.#limits = limits;
    this.#setRate(nowMs);
    this.#onChange();
  }

  /** @param start  starts what the member has room for, before it returns */
  join(start: () => void): LimiterMember {
    const member = {
      running: 0,
      isWaiting: (): boolean => this.#waiting.has(member),
      hasMissedTurn: (): boolean => this.#missed.has(member),
      room: (nowMs: number): number => this.#roomOf(member, nowMs),
      onStarted: (count: number, nowMs: number): void => {
        this.#bucket?.take(count, nowMs);
        this.#missed.delete(member);
        if (this.#offer?.member === member) this.#offer.room -= count;
        member.setRunning(member.running + count);
      },
      setRunning: (count: number): void => {
        if (count === member.running || !this.#members.has(member)) return;
        if (count < member.running && this.#waiting.size > 0) this.#onChange();
        this.running += count - member.running;
        member.running = count;
      },
      onFailed: (failure: Failure, nowMs: number): void => this.#onFailed(failure, nowMs),
    };
    this.#members.set(member, start);
    return member;
  }

  leave(member: LimiterMember): void {
    member.setRunning(0);
    this.#members.delete(member);
    this.#missed.delete(member);
    if (this.#waiting.delete(member)) this.#onChange();
  }

  /** What the member waits for; null if it does not wait. */
  holdOf(member: LimiterMember, nowMs: number): LimiterHold | null {
    if (!this.#waiting.has(member)) return null;
    if (this.#limits === null) return 'missing';
    if (nowMs < this.pause.untilMs) return 'paused';
    return this.#places > 0 && this.#bucket !== null ? 'perSecond' : 'concurrent';
  }

  /** Offers all its room to the waiting members. @returns when to call it again, even without a change */
  serve(nowMs: number): number {
    if (this.#limits === null || nowMs < this.pause.untilMs) this.#forgetMissedTurns();
    while (this.#waiting.size > 0 && this.#room(nowMs) > 0) {
      // With turns alone, the member with the slowest calls would end up with all the places.
      const share = Math.ceil((this.#limits?.concurrent ?? Infinity) / this.#waiting.size);
      const below = [...this.#waiting].filter(({ running }) => running < share);
      const member = below.find((one) => this.#missed.has(one)) ?? below[0];
      if (member === undefined) break;
      const room = Math.min(share - member.running, Math.ceil(this.#room(nowMs) / this.#waiting.size));
      this.#offer = { member, room };
      this.#waiting.delete(member);
      this.#missed.add(member);
      try {
        this.#members.get(member)?.();
      } finally {
        this.#offer = null;
      }
    }
    if (this.#waiting.size === 0 || this.#places <= 0) return Infinity;
    return nowMs < this.pause.untilMs ? this.pause.untilMs : (this.#bucket?.nextMs(nowMs) ?? Infinity);
  }

  /** No turn comes soon, so nobody should keep a slot for one. */
  #forgetMissedTurns(): void {
    for (const member of this.#missed) {
      this.#missed.delete(member);
      this.#members.get(member)?.();
    }
  }

  get #places(): number {
    return this.#limits === null ? 0 : (this.#limits.concurrent ?? Infinity) - this.running;
  }

  #room(nowMs: number): number {
    if (nowMs < this.pause.untilMs) return 0;
    if (this.#isRecovering && nowMs >= this.pause.untilMs + RECOVERY.forMs) {
      this.#isRecovering = false;
      this.#setRate(nowMs);
    }
    return Math.min(this.#places, this.#bucket?.available(nowMs) ?? Infinity);
  }

  #roomOf(member: LimiterMember, nowMs: number): number {
    const isWaiting = this.#waiting.has(member);
    const offered = this.#offer?.member === member ? this.#offer.room : 0;
    const room = Math.min(this.#room(nowMs), this.#waiting.size > Number(isWaiting) ? offered : Infinity);
    if (room > 0) this.#waiting.delete(member);
    else if (!isWaiting && this.#members.has(member)) {
      this.#waiting.add(member);
      this.#onChange();
    }
    return Math.max(0, room);
  }

  #onFailed(failure: Failure, nowMs: number): void {
    const retryAfterMs = pauseMsOf(failure);
    const { untilMs, count } = this.pause;
    if (nowMs + retryAfterMs <= Math.max(nowMs, untilMs)) return;
    this.pause = { untilMs: nowMs + retryAfterMs, message: failure.message, count: count + Number(nowMs >= untilMs) };
    this.#isRecovering = true;
    this.#setRate(nowMs);
    this.#onChange();
  }

  #setRate(nowMs: number): void {
    const full = this.#limits?.rate ?? null;
    const rate = full !== null && this.#isRecovering ? recoveryRateOf(full) : full;
    this.#bucket = rate && (this.#bucket?.withRate(rate, nowMs) ?? new TokenBucket(rate, nowMs));
  }
}

/** For how long a failure pauses the other calls to its service: those of its limiter, or else of its tenant. */
export function pauseMsOf({ isUnavailable, retryAfterMs = 0 }: Failure): number {
  return isUnavailable === true ? Math.min(retryAfterMs, HOLD_UP_MS_MAX) : 0;
}

function recoveryRateOf({ perSecond, burst }: Rate): Rate {
  return { perSecond: perSecond * RECOVERY.share, burst: Math.min(burst, 1 + (perSecond * RECOVERY.slackMs) / 1000) };
}
