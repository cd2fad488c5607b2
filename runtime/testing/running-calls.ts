/**
 * The attempts of a test topology that wait for something real, such as a mock server. The topology lets them finish before it moves
 * the virtual clock, which would otherwise run past their timeouts at once.
 *
 *     the call                                   the clock
 *     waits for the virtual clock                moves. It reports which call begins a wait
 *     has outlasted its timeout in real time     moves, so that the call times out as it would in an app
 *     is held back by the test (held-calls.ts)   moves in `advance`
 *     has outlasted `realWaitMs`: it hangs       moves. Its pipeline gets no more real time, until the test gives it new work or that
 *                                                call ends after all
 *     continues after that (resumed-calls.ts)    waits for it again
 */

import { AsyncLocalStorage } from 'node:async_hooks';
import { setTimeout as pause } from 'node:timers/promises';
import type { StartTimer } from '../events/shared/seams.ts';
import { monotonicMs } from '../kit/clock.ts';
import { untilAborted } from '../kit/race-abort.ts';
import { sharedAbort } from '../kit/shared-abort.ts';
import { HeldCalls, type QuietCall } from './held-calls.ts';
import { RealWork } from './real-work.ts';
import { ResumedCalls } from './resumed-calls.ts';
import { allowingSkips, type VirtualClock, waitObserversOf } from './virtual-clock.ts';

/** If a pause of 1 ms takes longer, the machine held up the process, and that is not the handler's time. */
const PAUSE_MAX_MS = 50;
const REAL_WAIT_MS = 1000;
/** A pipeline hangs too once timeouts in a row have taken this many times `realWaitMs`. A virtual day may have thousands. */
const TIMEOUTS_FACTOR = 3;
const UNWAITED = { waitedMs: 0, quietPauses: 0, quietMs: 0 };

interface TimedCall extends QuietCall {
  /** The virtual time at which the call began. */
  readonly startedMs: number;
  readonly signal: AbortSignal | undefined;
  /** How many of its waits on the virtual clock are pending. */
  waits: number;
  waitedMs: number;
  /** The virtual time at which it has outlasted its timeout, and the move that was waiting for it. */
  overrun: { readonly atMs: number; readonly move: Move } | null;
}

/** One call of `advance`. */
interface Move {
  readonly ms: number;
  readonly isDone: () => boolean;
  /** A move to a result has no end. It would time out a held call that the test is about to let go. */
  readonly skipsHeldCalls: boolean;
  readonly ended: AbortSignal;
}

/** Topologies that share a clock wait for each other's calls. */
const byClock = new WeakMap<VirtualClock, Set<RunningCalls>>();

export class RunningCalls {
  readonly #clock: VirtualClock;
  readonly #realWaitMs: number;
  readonly #onHang: (owner: string, what: string) => void;
  /** Looks for real work. It is null if the test has said how long to wait. */
  readonly #realWork: RealWork | null;
  readonly #held: HeldCalls;
  readonly #resumed = new ResumedCalls<TimedCall>(
    () => (this.#current.getStore()?.signal?.aborted ? undefined : this.#current.getStore()),
    (call) => Object.assign(call, UNWAITED),
  );
  readonly #onSameClock: Set<RunningCalls>;
  readonly #calls = new Set<TimedCall>();
  /** Has, for each owner, the call that has used up its time. */
  readonly #hanging = new Map<string, TimedCall>();
  /** Has, for each owner, the real time that its last timeouts in a row have taken. */
  readonly #timedOutMs = new Map<string, number>();
  readonly #timeouts = new WeakMap<AbortSignal, number>();
  readonly #current = new AsyncLocalStorage<TimedCall>();

  constructor(clock: VirtualClock, realWaitMs: number | undefined, onHang: (owner: string, what: string) => void) {
    this.#clock = clock;
    this.#realWaitMs = realWaitMs ?? REAL_WAIT_MS;
    this.#realWork = realWaitMs === undefined ? new RealWork(() => this.isInside) : null;
    this.#held = new HeldCalls(this.#realWaitMs);
    this.#onHang = onHang;
    this.#onSameClock = (byClock.get(clock) ?? new Set()).add(this);
    byClock.set(clock, this.#onSameClock);
    waitObserversOf(clock).add(this.#onWait);
  }

  /** Whether the caller is a handler. It must not wait for the clock to advance: the test may be advancing it already. */
  get isInside(): boolean {
    return this.#current.getStore() !== undefined;
  }

  readonly startTimer: StartTimer = (ms, onTime, attempt) => {
    if (attempt !== undefined) this.#timeouts.set(attempt.signal, ms);
    return this.#clock.startTimer(ms, onTime);
  };

  async track<Result>(owner: string, signal: AbortSignal | undefined, act: () => Result): Promise<Awaited<Result>> {
    const startedMs = this.#clock.elapsedMs();
    const call: TimedCall = { owner, signal, startedMs, waits: 0, overrun: null, ...UNWAITED };
    this.#calls.add(call);
    try {
      return await this.#current.run(call, act);
    } finally {
      this.#calls.delete(call);
      this.#resumed.onEnded(call);
      if (this.#hanging.get(owner) === call && !signal?.aborted) this.#hanging.delete(owner);
      if (!signal?.aborted) this.#held.onEnded(call);
      if (call.waitedMs > 0 && call.overrun === null) this.#timedOutMs.delete(owner);
      // The clock has stood still for a slower call, which must not save this one from its timeout.
      if (signal && call.overrun?.atMs === this.#clock.elapsedMs())
        await Promise.race([untilAborted(signal), untilAborted(call.overrun.move.ended)]);
    }
  }

  /** The test may have fixed what was hanging, so later calls get their time again. */
  forgetHangs(): void {
    if (this.isInside) return;
    this.#timedOutMs.clear();
    for (const call of this.#calls) {
      const hasHung = this.#hanging.has(call.owner) || this.#held.hasHadItsTime(call, this.#timeoutMsOf(call));
      if (hasHung && call.signal?.aborted) this.#calls.delete(call);
    }
    this.#hanging.clear();
    this.#held.onChange();
  }

  /** Advances the clock by `ms` or until `isDone`, but not while a call waits for something real. */
  async advance(ms: number, isDone?: () => boolean): Promise<void> {
    const ending = sharedAbort();
    const move = { ms, isDone: isDone ?? (() => false), skipsHeldCalls: isDone === undefined, ended: ending.signal };
    // The caller may itself be a handler.
    const endWait = this.#onWait();
    try {
      let leftMs = await this.#advanceToNextCall(ms, move);
      let sinceMs = monotonicMs();
      while (leftMs !== null && !move.isDone()) {
        await Promise.all(Array.from(this.#onSameClock, (calls) => calls.#giveTime(move, sinceMs)));
        sinceMs = monotonicMs();
        // What is due now needs no time to pass, and a call may be waiting for it.
        await this.#clock.advance(0);
        leftMs = await this.#advanceToNextCall(leftMs, move);
      }
      if (move.skipsHeldCalls) for (const calls of this.#onSameClock) calls.#notePassed();
    } finally {
      endWait();
      ending.abort();
    }
  }

  #notePassed(): void {
    if (this.#realWaitMs === 0) return;
    for (const call of this.#calls) if (call.waits === 0) this.#resumed.onPassed(call);
  }

  close(): void {
    this.#onSameClock.delete(this);
    waitObserversOf(this.#clock).delete(this.#onWait);
    // While it is enabled, every promise of the process is slower.
    this.#current.disable();
    this.#realWork?.close();
    this.#resumed.close();
  }

  /** @returns how much of `ms` is left, or null if no call has stopped the clock */
  async #advanceToNextCall(ms: number, move: Move): Promise<number | null> {
    let endMs: number | undefined;
    let leftMs: number | null = null;
    const isDone = (): boolean => {
      // Other moves may be queued ahead of this one, so only now do we know where it begins.
      endMs ??= this.#clock.elapsedMs() + ms;
      const isAwaiting = [...this.#onSameClock].some((calls) => calls.#awaited(move).length > 0);
      if (isAwaiting) leftMs = endMs - this.#clock.elapsedMs();
      return isAwaiting || move.isDone();
    };
    // A move to a result would skip to the end of time.
    await this.#clock.advance(ms, move.skipsHeldCalls ? allowingSkips(isDone) : isDone);
    return leftMs;
  }

  #awaited(move: Move): TimedCall[] {
    const awaited = [...this.#calls]
      .filter((call) => call.waits === 0 && (!this.#hanging.has(call.owner) || this.#resumed.has(call)))
      .filter(({ waitedMs, overrun }) => waitedMs < this.#realWaitMs && overrun === null);
    const seemHeld = awaited.length > 0 && awaited.every((call) => this.#seemsHeld(call, move));
    return move.skipsHeldCalls && seemHeld && this.#isQuiet ? [] : awaited;
  }

  #seemsHeld(call: TimedCall, move: Move): boolean {
    const ms = this.#timeoutMsOf(call);
    if (this.#resumed.has(call)) return call.quietMs >= Math.min(ms, this.#realWaitMs);
    return this.#held.seemsHeld(call, { ms, isInMove: call.startedMs + ms <= this.#clock.elapsedMs() + move.ms });
  }

  get #isQuiet(): boolean {
    return this.#realWork?.mayBePending === false;
  }

  /** @param lastPauseMs  when the move's last pause has ended. Calls that are older have had the time since then too */
  async #giveTime(move: Move, lastPauseMs: number): Promise<void> {
    const before = this.#awaited(move).map((call) => ({ call, waitedMs: call.waitedMs }));
    const startedMs = monotonicMs();
    await pause(1);
    const waiting = before.filter(({ call }) => this.#calls.has(call) && call.overrun === null);
    if (move.skipsHeldCalls && this.#isQuiet) {
      const calls = waiting.map(({ call }) => call);
      return this.#held.onQuietPause(calls, countedSince(startedMs));
    }
    /** By owner, because calls that time out together have taken the same time. */
    const timedOut = new Map<string, TimedCall>();
    for (const { call, waitedMs } of waiting) {
      // Concurrent requests wait during the same time.
      call.waitedMs = Math.max(call.waitedMs, waitedMs + countedSince(waitedMs === 0 ? startedMs : lastPauseMs));
      call.quietPauses = 0;
      if (call.waitedMs >= this.#timeoutMsOf(call)) {
        call.overrun = { atMs: this.#clock.elapsedMs(), move };
        timedOut.set(call.owner, call);
      }
      if (call.waitedMs >= this.#realWaitMs) this.#noteHang(call, `has not ended within ${this.#realWaitMs} real ms`);
    }
    for (const call of timedOut.values()) this.#noteTimeout(call);
  }

  #timeoutMsOf({ signal }: TimedCall): number {
    return (signal && this.#timeouts.get(signal)) ?? Infinity;
  }

  #noteTimeout(call: TimedCall): void {
    const totalMs = (this.#timedOutMs.get(call.owner) ?? 0) + call.waitedMs;
    this.#timedOutMs.set(call.owner, totalMs);
    if (totalMs >= TIMEOUTS_FACTOR * this.#realWaitMs)
      this.#noteHang(call, `has kept timing out for ${totalMs} real ms`);
  }

  #noteHang(call: TimedCall, what: string): void {
    this.#hanging.set(call.owner, call);
    this.#realWork?.onHang();
    this.#held.onHang(call.owner);
    this.#onHang(call.owner, what);
  }

  readonly #onWait = (signal?: AbortSignal): (() => void) => {
    const call = this.#callThatWaits(signal);
    if (call === undefined) return () => {};
    call.waits += 1;
    return () => {
      call.waits -= 1;
    };
  };

  #callThatWaits(signal: AbortSignal | undefined): TimedCall | undefined {
    const current = this.#current.getStore();
    // A step runs in the async context of its workflow's `run`, so only its signal identifies it.
    const bySignal = signal && current && [...this.#calls].find((call) => call.signal === signal);
    return bySignal ?? current;
  }
}

function countedSince(startedMs: number): number {
  // Fake timers may have stopped the machine's clock.
  return Math.min(PAUSE_MAX_MS, Math.max(1, monotonicMs() - startedMs));
}
