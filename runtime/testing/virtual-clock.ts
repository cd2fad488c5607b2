/**
 * A clock that only moves when a test advances it. Everything that uses it (topologies, test ensembles, plugins) moves
 * together.
 *
 * It stops whenever a wait is due. It first advances its followers to that time, so ensembles expire sessions and TTL
 * znodes. Then it resolves the due waits in the order in which they began, letting the effects of each one finish
 * first. At most `WAITS_MAX` waits can be pending, and at most `STOPS_MAX` can be due at the same time. You can set its
 * wall time, like a system clock; waits depend only on elapsed time.
 *
 * Operators tick each second. The clock skips those ticks only while nothing at all happens, and never the first or the last tick of
 * such a span. So whatever follows finds the same state, and the same order of waits.
 */

import { setImmediate as nextTurn, setTimeout as pause } from 'node:timers/promises';
import type { Clock, Ticker } from '../../core/hooks/steps.ts';
import { SerialQueue } from '../../core/kit/serial-queue.ts';
import { activeResources, countFileJobs } from './active-resources.ts';

/** The maximum number of pending waits. More are rejected. */
export const WAITS_MAX = 100_000;
/** The maximum number of waits that are due at once. More mean an endless loop of 0 ms waits. */
export const STOPS_MAX = 10_000;

/**
 * The maximum number of event loop turns with callbacks until the thread is idle. A generator yields 32 times per turn.
 */
const TURNS_MAX = 1000;
/** The maximum number of turns that only wait for files. Each takes at least a millisecond. */
const FILE_TURNS_MAX = 10_000;

interface Wait {
  dueMs: number;
  readonly end: () => void;
  /** For a wait that skips its checks of the wall time: when it began, and how often it would check. */
  readonly checks: { readonly fromMs: number; readonly everyMs: number } | null;
  /** For the wait between two ticks. */
  readonly ticks?: { readonly ticker: Ticker; readonly everyMs: number } | undefined;
}

type WaitKind = Pick<Wait, 'checks' | 'ticks'>;

/** Called where a wait begins. Returns what to call when it is over. */
type WaitObserver = (signal?: AbortSignal) => () => void;

const observers = new WeakMap<VirtualClock, Set<WaitObserver>>();

/** It is no member of `VirtualClock`, because users have no need of it. */
export function waitObserversOf(clock: VirtualClock): Set<WaitObserver> {
  const found = observers.getOrInsertComputed(clock, () => new Set());
  return found;
}

const timeless = new WeakSet<() => boolean>();
const NEVER = allowingSkips(() => false);

/** Marks a condition of `advance` that skipped ticks cannot change. Any other may go by the time, so each tick has to ask it. */
export function allowingSkips(isDone: () => boolean): () => boolean {
  timeless.add(isDone);
  return isDone;
}

/** Advances by `ms` along with the clock. Resolves once everything due in that time has finished. */
export type ClockFollower = (ms: number) => Promise<void>;

/**
 * A clock that moves only when a test advances it.
 * @example
 * const clock = new VirtualClock();
 * const ensemble = await startTestEnsemble({ replicas: 1, clock });
 * const topology = await testTopology({ clock, pipelines: [{ name: 'p', topic: 'orders' }] });
 * await clock.advance(60_000); // sessions expire, windows close, retries fall due: a minute has passed for all of them
 * await topology.close();
 * await ensemble.close();
 */
export class VirtualClock implements Clock {
  /** Tells plugins that they run in a test. */
  readonly isVirtual: boolean = true;
  #elapsedMs = 0;
  /** Wall time at an elapsed time of 0. */
  #originMs: number;
  /** In the order in which they began. */
  readonly #waits = new Set<Wait>();
  readonly #followers = new Set<ClockFollower>();
  /** The calls of `advance` so far, one after another. Never rejects. */
  readonly #moves = new SerialQueue();

  /** @param startMs  milliseconds since 1970. Default: midnight UTC on 1 January 2024. */
  constructor(startMs = Date.UTC(2024, 0, 1)) {
    countFileJobs();
    if (!Number.isFinite(startMs))
      throw new RangeError(`expected milliseconds since 1970 as the start of a clock, found ${startMs}`);
    this.#originMs = startMs;
  }

  /**
   * Milliseconds since 1970.
   *
   * @example
   * const clock = new VirtualClock(Date.UTC(2030, 0, 1));
   * await clock.advance(500);
   * new Date(clock.now()).toISOString(); // → '2030-01-01T00:00:00.500Z'
   */
  now(): number {
    return this.#originMs + this.#elapsedMs;
  }

  /**
   * Milliseconds since the clock was created.
   *
   * @example
   * const clock = new VirtualClock();
   * await clock.advance(500);
   * clock.elapsedMs(); // → 500
   */
  elapsedMs(): number {
    return this.#elapsedMs;
  }

  /**
   * Sets the wall time forward or back, as a time server would. Elapsed time does not change. Test ensembles on this
   * clock keep their own wall time.
   * @param wallMs  milliseconds since 1970
   * @throws RangeError unless it is a finite number
   *
   * @example
   * const clock = new VirtualClock(Date.UTC(2030, 0, 1));
   * await clock.advance(500);
   * clock.set(Date.UTC(2029, 0, 1));
   * [new Date(clock.now()).getUTCFullYear(), clock.elapsedMs()]; // → [2029, 500]
   */
  set(wallMs: number): void {
    if (!Number.isFinite(wallMs))
      throw new RangeError(`expected milliseconds since 1970 to set a clock, found ${wallMs}`);
    this.#originMs = wallMs - this.#elapsedMs;
    for (const wait of this.#waits) {
      if (wait.checks === null) continue;
      const { fromMs, everyMs } = wait.checks;
      wait.dueMs = Math.min(wait.dueMs, this.#elapsedMs + everyMs - ((this.#elapsedMs - fromMs) % everyMs));
    }
  }

  /**
   * Resolves once the clock has advanced by `ms`. If `ms` is 0 or less, resolves on the next `advance`, even
   * `advance(0)`.
   * @param dueInMs  as in `Clock`: unless `set` is called meanwhile, the wait takes this long
   * @throws the signal's reason on abort; RangeError if 100,000 waits are pending
   *
   * @example
   * const clock = new VirtualClock();
   * const waited = clock.wait(1000, AbortSignal.timeout(10_000)).then(() => 'a second later');
   * await clock.advance(1000);
   * await waited; // → 'a second later'
   */
  wait(ms: number, signal: AbortSignal, dueInMs = ms): Promise<void> {
    const checks = dueInMs > ms && ms > 0 ? { fromMs: this.#elapsedMs, everyMs: ms } : null;
    return this.#wait(checks === null ? ms : dueInMs, signal, { checks });
  }

  /** @internal As in `Clock`. */
  waitForTick(ms: number, signal: AbortSignal, ticker: Ticker): Promise<void> {
    return this.#wait(ms, signal, { checks: null, ticks: { ticker, everyMs: ms } });
  }

  #wait(ms: number, signal: AbortSignal, kind: WaitKind): Promise<void> {
    return new Promise((resolve, reject) => {
      if (signal.aborted) {
        reject(signal.reason);
        return;
      }
      const onAbort = (): void => {
        cancel();
        reject(signal.reason);
      };
      const cancel = this.#add(
        ms,
        kind,
        () => {
          signal.removeEventListener('abort', onAbort);
          resolve();
        },
        signal,
      );
      signal.addEventListener('abort', onAbort, { once: true });
    });
  }

  /**
   * Calls `onTime` once after `ms`, like `setTimeout`.
   * @returns a function that cancels it; idempotent
   * @throws RangeError if 100,000 waits are pending
   *
   * @example
   * const clock = new VirtualClock();
   * let rings = 0;
   * const cancel = clock.startTimer(1000, () => { rings += 1; });
   * await clock.advance(999);
   * rings; // → 0
   * cancel();
   * await clock.advance(1);
   * rings; // → 0
   */
  startTimer(ms: number, onTime: () => void): () => void {
    return this.#add(ms, { checks: null }, onTime);
  }

  /**
   * Resolves once something is waiting on the clock. Use it when real work, such as reading a file, comes first.
   *
   * @example
   * const clock = new VirtualClock();
   * const waited = clock.wait(10, AbortSignal.timeout(10_000));
   * await clock.untilWaiting();
   * await clock.advance(10);
   * await waited;
   */
  async untilWaiting(): Promise<void> {
    // A socket or another thread may have to respond first, so let the event loop run.
    while (this.#waits.size === 0) await new Promise((resolve) => setImmediate(resolve));
  }

  /**
   * Advances the clock by `ms`, stopping at each wait that is due on the way. Resolves once all resulting work is done.
   * Concurrent calls run one after another.
   * @param isDone  stops the clock early, as soon as it returns true
   * @throws RangeError if `ms` is negative or not finite. The clock does not move.
   * @throws Error if something never becomes idle (1,000 event loop turns, or 10,000 waits due at once). The clock
   * stays at that time.
   *
   * @example
   * const clock = new VirtualClock();
   * const topology = await testTopology({
   *   clock,
   *   pipelines: [{ name: 'ticks', topic: 'ticks', generator: { use: 'interval', options: { everyMs: 1000 } } }],
   * });
   * await clock.advance(3000);
   * topology.events('ticks').map(({ atMs }) => atMs); // → [1000, 2000, 3000]
   * await topology.close();
   */
  async advance(ms: number, isDone: () => boolean = NEVER): Promise<void> {
    if (!Number.isFinite(ms) || ms < 0)
      throw new RangeError(`expected 0 or more milliseconds to advance a clock, found ${ms}`);
    await this.#moves.run(() => this.#moveTo(this.#elapsedMs + ms, isDone));
  }

  /**
   * Adds a follower, for code that tracks this clock without waiting on it. Test ensembles add themselves.
   * @param follower  called at each stop with the milliseconds since the previous one (always positive). If it rejects,
   * so does `advance`.
   * @returns a function that removes it; idempotent
   *
   * @example
   * const clock = new VirtualClock();
   * let passedMs = 0;
   * const leave = clock.follow(async (ms) => { passedMs += ms; });
   * await clock.advance(1500);
   * passedMs; // → 1500
   * leave();
   */
  follow(follower: ClockFollower): () => void {
    this.#followers.add(follower);
    return () => this.#followers.delete(follower);
  }

  #add(ms: number, kind: WaitKind, onTime: () => void, signal?: AbortSignal): () => void {
    if (this.#waits.size >= WAITS_MAX)
      throw new RangeError(`${WAITS_MAX} waits are already open on this clock: advance it`);
    const ends = Array.from(waitObserversOf(this), (observe) => observe(signal));
    const cancel = (): void => {
      this.#waits.delete(wait);
      for (const end of ends.splice(0)) end();
    };
    const end = (): void => {
      cancel();
      onTime();
    };
    const wait: Wait = { dueMs: this.#elapsedMs + Math.max(0, ms), end, ...kind };
    this.#waits.add(wait);
    return cancel;
  }

  async #moveTo(endMs: number, isDone: () => boolean): Promise<void> {
    await untilIdle();
    let stops = 0;
    // When something other than a tick has last happened.
    let activeMs = this.#elapsedMs;
    for (let next = this.#nextWait(); next !== null && next.dueMs <= endMs && !isDone(); next = this.#nextWait()) {
      if (next.ticks === undefined) activeMs = next.dueMs;
      else if (timeless.has(isDone) && this.#skipTicks(activeMs, endMs)) continue;
      stops = next.dueMs > this.#elapsedMs ? 1 : stops + 1;
      if (stops > STOPS_MAX) {
        throw new Error(`${STOPS_MAX} waits have ended at one moment: something repeatedly waits for 0 ms`);
      }
      await this.#bringTo(next.dueMs);
      // A follower may have cancelled this wait.
      if (this.#waits.has(next)) next.end();
      await untilIdle();
    }
    if (!isDone()) await this.#bringTo(endMs);
  }

  /** Moves each wait for a tick to the last tick before anything can happen. @returns whether it has moved one */
  #skipTicks(activeMs: number, endMs: number): boolean {
    // A follower acts without a wait, as when a session expires.
    if (this.#followers.size > 0 || !this.isVirtual) return false;
    let untilMs = endMs;
    for (const { dueMs, ticks } of this.#waits) {
      if (ticks === undefined) untilMs = Math.min(untilMs, dueMs);
      // It has not ticked since then.
      else if (dueMs - ticks.everyMs <= activeMs) return false;
      else untilMs = Math.min(untilMs, this.#elapsedMs + ticks.ticker.restMs());
    }
    let hasMoved = false;
    for (const wait of this.#waits) {
      if (wait.ticks === undefined) continue;
      const { ticker, everyMs } = wait.ticks;
      const skippedMs = (Math.ceil((untilMs - wait.dueMs) / everyMs) - 1) * everyMs;
      if (!(skippedMs > 0)) continue;
      wait.dueMs += skippedMs;
      ticker.onSkipped(skippedMs);
      hasMoved = true;
    }
    return hasMoved;
  }

  async #bringTo(elapsedMs: number): Promise<void> {
    const passedMs = elapsedMs - this.#elapsedMs;
    if (passedMs <= 0) return;
    this.#elapsedMs = elapsedMs;
    for (const follower of [...this.#followers]) await follower(passedMs);
  }

  /** The next wait that is due; of several at one moment, the one that began first. */
  #nextWait(): Wait | null {
    let next: Wait | null = null;
    for (const wait of this.#waits) if (next === null || wait.dueMs < next.dueMs) next = wait;
    return next;
  }
}

/** As Node.js names them. */
const CALLBACK = 'Immediate';
const FILE_REQUEST = /^(FSReq|CloseReq|FileHandleCloseReq)/;

let sharedTurn: Promise<readonly string[]> | null = null;

/** Clocks that advance at once share the turn. Otherwise each would take the other's turn for work, and never be idle. */
function activeAfterTurn(): Promise<readonly string[]> {
  sharedTurn ??= nextTurn().then(() => {
    sharedTurn = null;
    return activeResources();
  });
  return sharedTurn;
}

/**
 * Waits until this thread is idle, so that only the clock can make anything happen. After each turn of the event loop no promise is
 * left to be resolved, and Node.js counts the rest: callbacks for the next turn, and requests to the file system, which include the
 * loading of modules. Sockets, real timers, other threads and watched files are not waited for, because they may take forever.
 * @throws Error after `TURNS_MAX` turns with callbacks, or `FILE_TURNS_MAX` turns that wait for files only
 */
export async function untilIdle(): Promise<void> {
  let turns = 0;
  let fileTurns = 0;
  while (turns < TURNS_MAX && fileTurns < FILE_TURNS_MAX) {
    const active = await activeAfterTurn();
    if (active.includes(CALLBACK)) {
      turns += 1;
    } else if (active.some((name) => FILE_REQUEST.test(name))) {
      fileTurns += 1;
      await pause(1);
    } else {
      return;
    }
  }
  throw new Error(
    `still busy after ${turns + fileTurns} turns of the event loop without any time passing: something never waits for the clock ` +
      '(a generator that only yields, or pipelines that send events in a circle)',
  );
}
