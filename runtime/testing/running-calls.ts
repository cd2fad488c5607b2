/**
 * The attempts of a test topology that wait for something real, such as a mock server. The topology lets them finish before it moves
 * the virtual clock, which would otherwise run past their timeouts at once.
 *
 * A call that waits for the virtual clock needs the opposite, so the clock reports which call begins a wait. A call that outlasts
 * `realWaitMs` hangs. Its pipeline then gets no more real time, until the test gives it new work or that call ends after all.
 */

import { AsyncLocalStorage } from 'node:async_hooks';
import { setTimeout as pause } from 'node:timers/promises';
import { monotonicMs } from '../kit/clock.ts';
import { type VirtualClock, waitObserversOf } from './virtual-clock.ts';

/** If a pause of 1 ms takes longer, the machine held up the process, and that is not the handler's time. */
const PAUSE_MAX_MS = 50;

interface Call {
  /** Names its pipeline or its consumer. */
  readonly owner: string;
  readonly signal: AbortSignal | undefined;
  /** How many of its waits on the virtual clock are pending. */
  waits: number;
  waitedMs: number;
}

/** Topologies that share a clock wait for each other's calls. */
const byClock = new WeakMap<VirtualClock, Set<RunningCalls>>();

export class RunningCalls {
  readonly #clock: VirtualClock;
  readonly #realWaitMs: number;
  readonly #onHang: (owner: string) => void;
  readonly #onSameClock: Set<RunningCalls>;
  readonly #calls = new Set<Call>();
  /** By owner: the call that has used up its time. */
  readonly #hanging = new Map<string, Call>();
  readonly #current = new AsyncLocalStorage<Call>();

  constructor(clock: VirtualClock, realWaitMs: number, onHang: (owner: string) => void) {
    this.#clock = clock;
    this.#realWaitMs = realWaitMs;
    this.#onHang = onHang;
    this.#onSameClock = (byClock.get(clock) ?? new Set()).add(this);
    byClock.set(clock, this.#onSameClock);
    waitObserversOf(clock).add(this.#onWait);
  }

  /** Whether the caller is a handler. It must not wait for the clock to advance: the test may be advancing it already. */
  get isInside(): boolean {
    return this.#current.getStore() !== undefined;
  }

  async track<Result>(owner: string, signal: AbortSignal | undefined, act: () => Result): Promise<Awaited<Result>> {
    const call = { owner, signal, waits: 0, waitedMs: 0 };
    this.#calls.add(call);
    try {
      return await this.#current.run(call, act);
    } finally {
      this.#calls.delete(call);
      if (this.#hanging.get(owner) === call && !signal?.aborted) this.#hanging.delete(owner);
    }
  }

  /** The test may have fixed what was hanging, so later calls get their time again. */
  forgetHangs(): void {
    if (this.isInside || this.#hanging.size === 0) return;
    for (const call of this.#calls) if (this.#hanging.has(call.owner) && call.signal?.aborted) this.#calls.delete(call);
    this.#hanging.clear();
  }

  /** Advances the clock by `ms` or until `isDone`, but not while a call waits for something real. */
  async advance(ms: number, isDone: () => boolean = () => false): Promise<void> {
    // The caller may itself be a handler.
    const endWait = this.#onWait();
    try {
      let leftMs = await this.#advanceToNextCall(ms, isDone);
      while (leftMs !== null && !isDone()) {
        await Promise.all(Array.from(this.#onSameClock, (calls) => calls.#giveTime()));
        // What is due now needs no time to pass, and a call may be waiting for it.
        await this.#clock.advance(0);
        leftMs = await this.#advanceToNextCall(leftMs, isDone);
      }
    } finally {
      endWait();
    }
  }

  close(): void {
    this.#onSameClock.delete(this);
    waitObserversOf(this.#clock).delete(this.#onWait);
    // While it is enabled, every promise of the process is slower.
    this.#current.disable();
  }

  /** @returns how much of `ms` is left, or null if no call has stopped the clock */
  async #advanceToNextCall(ms: number, isDone: () => boolean): Promise<number | null> {
    let endMs: number | undefined;
    let leftMs: number | null = null;
    await this.#clock.advance(ms, () => {
      // Other moves may be queued ahead of this one, so only now do we know where it begins.
      endMs ??= this.#clock.elapsedMs() + ms;
      const isAwaiting = [...this.#onSameClock].some((calls) => calls.#awaited().length > 0);
      if (isAwaiting) leftMs = endMs - this.#clock.elapsedMs();
      return isAwaiting || isDone();
    });
    return leftMs;
  }

  #awaited(): Call[] {
    return [...this.#calls].filter(
      (call) => call.waits === 0 && call.waitedMs < this.#realWaitMs && !this.#hanging.has(call.owner),
    );
  }

  async #giveTime(): Promise<void> {
    const before = this.#awaited().map((call) => ({ call, waitedMs: call.waitedMs }));
    const passedMs = await timedPause();
    for (const { call, waitedMs } of before) {
      // Concurrent requests wait during the same time.
      call.waitedMs = Math.max(call.waitedMs, waitedMs + passedMs);
      if (call.waitedMs < this.#realWaitMs || !this.#calls.has(call)) continue;
      this.#hanging.set(call.owner, call);
      this.#onHang(call.owner);
    }
  }

  readonly #onWait = (signal?: AbortSignal): (() => void) => {
    const call = this.#callThatWaits(signal);
    if (call === undefined) return () => {};
    call.waits += 1;
    return () => {
      call.waits -= 1;
    };
  };

  #callThatWaits(signal: AbortSignal | undefined): Call | undefined {
    const current = this.#current.getStore();
    // A step runs in the async context of its workflow's `run`, so only its signal identifies it.
    const bySignal = signal && current && [...this.#calls].find((call) => call.signal === signal);
    return bySignal ?? current;
  }
}

async function timedPause(): Promise<number> {
  const startedMs = monotonicMs();
  await pause(1);
  // Fake timers may have stopped the machine's clock.
  return Math.min(PAUSE_MAX_MS, Math.max(1, monotonicMs() - startedMs));
}
