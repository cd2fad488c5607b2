/**
 * The handler calls of a test topology that wait for something real, such as a mock server. A `request` lets them finish before
 * it moves the virtual clock, which would otherwise run past their timeouts at once.
 *
 * A call that waits for the virtual clock needs the opposite, so the clock reports which call begins a wait.
 */

import { AsyncLocalStorage } from 'node:async_hooks';
import { setTimeout as pause } from 'node:timers/promises';
import { monotonicMs } from '../../kit/clock.ts';
import { type VirtualClock, waitObserversOf } from './virtual-clock.ts';

/** How long a call may take in real time before it counts as hanging. */
const PATIENCE_MS = 1000;
/** If a pause of 1 ms takes longer, the machine held up the process, and that is not the handler's time. */
const PAUSE_MAX_MS = 50;

interface Call {
  readonly pipeline: string;
  /** How many of its waits on the virtual clock are pending. */
  waits: number;
  waitedMs: number;
}

export class RunningCalls {
  readonly #clock: VirtualClock;
  readonly #calls = new Set<Call>();
  readonly #current = new AsyncLocalStorage<Call>();

  constructor(clock: VirtualClock) {
    this.#clock = clock;
    waitObserversOf(clock).add(this.#onWait);
  }

  /** Whether the caller is a handler. It must not wait for the clock to advance: the test may be advancing it already. */
  get isInside(): boolean {
    return this.#current.getStore() !== undefined;
  }

  async track<Result>(pipeline: string, act: () => Result): Promise<Awaited<Result>> {
    const call = { pipeline, waits: 0, waitedMs: 0 };
    this.#calls.add(call);
    try {
      return await this.#current.run(call, act);
    } finally {
      this.#calls.delete(call);
    }
  }

  /** Advances the clock until `isDone`, but not while a call waits for something real. */
  async advanceUntil(isDone: () => boolean): Promise<void> {
    // Once a pipeline's call has hung, its retries get no time.
    const hanging = new Set<string>();
    const awaited = (): Call[] =>
      [...this.#calls].filter((call) => call.waits === 0 && call.waitedMs < PATIENCE_MS && !hanging.has(call.pipeline));
    // The caller may itself be a handler.
    const endWait = this.#onWait();
    try {
      for (;;) {
        await this.#clock.advance(Number.MAX_SAFE_INTEGER, () => isDone() || awaited().length > 0);
        if (isDone()) return;
        for (let calls = awaited(); calls.length > 0 && !isDone(); calls = awaited()) {
          const totals = calls.map(({ waitedMs }) => waitedMs);
          const passedMs = await timedPause();
          for (const [at, call] of calls.entries()) {
            // Concurrent requests wait during the same time.
            call.waitedMs = Math.max(call.waitedMs, (totals[at] ?? 0) + passedMs);
            if (call.waitedMs >= PATIENCE_MS) hanging.add(call.pipeline);
          }
        }
      }
    } finally {
      endWait();
    }
  }

  close(): void {
    waitObserversOf(this.#clock).delete(this.#onWait);
    // While it is enabled, every promise of the process is slower.
    this.#current.disable();
  }

  readonly #onWait = (): (() => void) => {
    const call = this.#current.getStore();
    if (call === undefined) return () => {};
    call.waits += 1;
    return () => {
      call.waits -= 1;
    };
  };
}

async function timedPause(): Promise<number> {
  const startedMs = monotonicMs();
  await pause(1);
  return Math.min(PAUSE_MAX_MS, monotonicMs() - startedMs);
}
