/** A thread's timers and clocks, as globals and as `node:timers`. */

import { getEventListeners } from 'node:events';
import type { Clock, Thread } from './contracts.ts';

/** Above 0, so that a loop that waits for the time to pass ends. */
const TURN_MS = 0.01;
/** Below the second after which the Kafka client begins to doubt its broker. */
const DROWSY = { fromMs: 100, ms: 950 };
const DELAY_MS_MAX = 2 ** 31 - 1;
/** How long a machine has been running when the world begins. */
const UPTIME_MS = 3_600_000;

type Callback = (...args: unknown[]) => void;

/** What keeps a thread from ending. */
export type Handles = Set<object>;

class Timer {
  readonly #handles: Handles;
  readonly #start: () => () => void;
  #cancel: (() => void) | null = null;
  #hasRef = true;

  constructor(thread: Thread, handles: Handles, { ms, repeats }: { ms: number; repeats: boolean }, run: () => void) {
    this.#handles = handles;
    this.#start = () =>
      thread.later(ms, () => {
        if (repeats) this.refresh();
        else this.close();
        run();
      });
    this.refresh();
  }

  refresh(): this {
    this.#cancel?.();
    this.#cancel = this.#start();
    return this.#hasRef ? this.ref() : this;
  }

  close(): void {
    this.#cancel?.();
    this.#cancel = null;
    this.#handles.delete(this);
  }

  ref(): this {
    this.#hasRef = true;
    if (this.#cancel !== null) this.#handles.add(this);
    return this;
  }

  unref(): this {
    this.#hasRef = false;
    this.#handles.delete(this);
    return this;
  }

  hasRef(): boolean {
    return this.#hasRef;
  }
}

export function timersOf(thread: Thread, handles: Handles) {
  const delayOf = (ms: number): number => {
    if (!(ms >= 1 && ms <= DELAY_MS_MAX)) return 1;
    return Math.trunc(thread.computer.isDrowsy && ms >= DROWSY.fromMs ? Math.max(ms, DROWSY.ms) : ms);
  };
  const start = (ms: number, repeats: boolean, run: () => void) => new Timer(thread, handles, { ms, repeats }, run);
  const clear = (timer?: Timer | null): void => timer?.close();
  const timers = {
    setTimeout: (run: Callback, ms = 1, ...args: unknown[]) => start(delayOf(ms), false, () => run(...args)),
    setInterval: (run: Callback, ms = 1, ...args: unknown[]) => start(delayOf(ms), true, () => run(...args)),
    setImmediate: (run: Callback, ...args: unknown[]) => start(TURN_MS, false, () => run(...args)),
    clearTimeout: clear,
    clearInterval: clear,
    clearImmediate: clear,
  };
  const wait = async (ms: number, value: unknown, { signal }: { readonly signal?: AbortSignal } = {}) => {
    await thread.sleep(ms, signal).catch((cause: unknown) => {
      throw Object.assign(new Error('The operation was aborted', { cause }), { name: 'AbortError', code: 'ABORT_ERR' });
    });
    return value;
  };
  const promises = {
    setTimeout: (ms: number, value: unknown, options = {}) => wait(delayOf(ms), value, options),
    setImmediate: (value: unknown, options = {}) => wait(TURN_MS, value, options),
  };
  return { timers, promises };
}

export function clocksOf(thread: Thread, clock: Clock) {
  const startedMs = clock.nowMs;
  const timeout = (ms: number): AbortSignal => {
    const controller = new AbortController();
    const reason = (): Error => new DOMException('The operation was aborted due to timeout', 'TimeoutError');
    thread.later(Math.max(1, ms), () => controller.abort(reason()));
    return controller.signal;
  };
  const signals = { timeout, any: anyOf(thread) };
  const now = (): number => thread.now();
  return {
    Date: new Proxy(Date, {
      construct: (real, args) => Reflect.construct(real, args.length === 0 ? [now()] : args),
      get: (real, name) => (name === 'now' ? now : Reflect.get(real, name)),
    }),
    AbortSignal: new Proxy(AbortSignal, { get: (real, name) => Reflect.get(name in signals ? signals : real, name) }),
    performance: {
      now: () => clock.nowMs - startedMs,
      timeOrigin: now(),
      eventLoopUtilization: () => ({ idle: clock.nowMs - startedMs, active: 0, utilization: 0 }),
    },
    hrtime: { bigint: () => BigInt(Math.round((UPTIME_MS + clock.nowMs) * 1e6)) },
  };
}

/** Node.js keeps a signal of `any` for as long as it has listeners, and with them the whole world of a thread that was killed. */
function anyOf(thread: Thread): (sources: AbortSignal[]) => AbortSignal {
  const made: AbortSignal[] = [];
  thread.onEnd(() => {
    for (const signal of made.splice(0))
      for (const listener of getEventListeners(signal, 'abort'))
        signal.removeEventListener('abort', listener as () => void);
  });
  return (sources) => {
    const signal = AbortSignal.any(sources);
    made.push(signal);
    return signal;
  };
}
