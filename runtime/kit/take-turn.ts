/**
 * Decides when our work lets the host's requests in (E374). All work of a thread shares a few milliseconds in each turn of the event
 * loop, however many pipelines and callers there are. Work that finds them used up waits, and continues in order.
 *
 *     a long loop                    if (isTurnOver(clock)) await takeTurn(clock);
 *     callers that wake together     await takeTurn(clock);
 *     thousands of short callers     `SharedTurns`
 *     a loop that may never wait     `EndlessLoop`
 *     work that cannot stop midway   core/kit/piece-size.ts says how much of it fits
 *
 * Pass the pipeline's clock if you have one. On a virtual clock no turn is ever over, so the order of a test's calls does not depend on
 * the machine's speed.
 */

import { nextTick } from 'node:process';
import { clearImmediate, setImmediate } from 'node:timers';
import { Fifo } from '../../core/kit/fifo.ts';
import { preciseMs } from './clock.ts';

/** How long our work may take in one turn. The piece that crosses this limit still finishes. */
export const TURN_MS = 4;
/** On a thread whose turns are long anyway, waiting work gets this share of the time since its last turn. Otherwise it would starve. */
const BUSY_THREAD = { share: 0.5, turnMsMax: 50 };
/** Our own pieces and a garbage collection can make a turn long too. So a thread is busy only after several long turns, or a very long one. */
const LONG_TURN = { ms: 2 * TURN_MS, inARow: 4, aloneMs: 32 };
const ROUNDS_MAX = 32;

interface Clock {
  readonly isVirtual?: boolean | undefined;
}

const waiting = new Fifo<() => void>();
let isServing = false;
/** Null until somebody asks in this turn, so an idle thread sets no immediates. */
let turnEndMs: number | null = null;
let longTurns = 0;
let nextTurn: NodeJS.Immediate | undefined;

/** Whether our time in this turn of the event loop is used up. That time begins with the first call. */
export function isTurnOver(clock?: Clock): boolean {
  if (clock?.isVirtual) return false;
  if (turnEndMs !== null) return preciseMs() >= turnEndMs;
  beginTurn(TURN_MS);
  return false;
}

/** Call it before work that cannot wait. Its time then counts against this turn, so that other work yields sooner. */
export function countAsWork(clock?: Clock): void {
  isTurnOver(clock);
}

function beginTurn(ms: number): void {
  turnEndMs = preciseMs() + ms;
  nextTurn = setImmediate(onNextTurn);
}

/** Resolves once the earlier callers have done their pieces, and a turn has time left. */
export function takeTurn(clock?: Clock): Promise<void> {
  if (clock?.isVirtual) return afterMicrotasks();
  return new Promise((resolve) => {
    waiting.push(resolve);
    if (!isServing && !isTurnOver()) void serve();
  });
}

/** How long work may take that has waited since this time of `preciseMs`. See `BUSY_THREAD`. */
export function shareSince(sinceMs: number): number {
  return Math.min((preciseMs() - sinceMs) * BUSY_THREAD.share, BUSY_THREAD.turnMsMax);
}

/** Waiting work goes first. Otherwise a busy pipeline could use up every turn. */
function onNextTurn(): void {
  const endMs = turnEndMs ?? Infinity;
  const lateMs = preciseMs() - endMs;
  turnEndMs = null;
  longTurns = lateMs > LONG_TURN.ms ? longTurns + 1 : 0;
  if (waiting.size === 0) return;
  const isBusy = longTurns >= LONG_TURN.inARow || lateMs >= LONG_TURN.aloneMs;
  beginTurn(isBusy ? Math.max(TURN_MS, shareSince(endMs)) : TURN_MS);
  void serve();
}

async function serve(): Promise<void> {
  isServing = true;
  do {
    waiting.shift()?.();
    await afterMicrotasks();
  } while (waiting.size > 0 && !isTurnOver());
  isServing = false;
  if (waiting.size === 0) return;
  // What the pieces have scheduled goes before the next ones.
  clearImmediate(nextTurn);
  nextTurn = setImmediate(onNextTurn);
}

/** A tick that a microtask requests comes after all other microtasks, so a piece is over by then. */
async function afterMicrotasks(): Promise<void> {
  await Promise.resolve();
  await new Promise((resolve) => nextTick(resolve));
}

/** Lets callers that wake together continue in groups. For each of them, `takeTurn` would cost as much as its work. */
export class SharedTurns {
  readonly #callersMax: number;
  #turn: Promise<void> | null = null;
  #callers = 0;

  constructor(callersMax: number) {
    this.#callersMax = callersMax;
  }

  take(clock?: Clock): Promise<void> {
    this.#callers += 1;
    if (this.#turn !== null && this.#callers <= this.#callersMax) return this.#turn;
    const turn = takeTurn(clock).then(() => {
      if (this.#turn === turn) this.#turn = null;
    });
    this.#turn = turn;
    this.#callers = 1;
    return turn;
  }
}

/** Paces a loop that may never wait. A test's clock stands still during such a loop, so it also yields after a number of rounds. */
export class EndlessLoop {
  readonly #clock: Clock;
  #rounds = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Call it once in each round. @returns what to wait for, or null */
  nextRound(): Promise<void> | null {
    this.#rounds += 1;
    if (this.#rounds % ROUNDS_MAX === 0) return new Promise((resolve) => setImmediate(resolve));
    return isTurnOver(this.#clock) ? takeTurn() : null;
  }
}
