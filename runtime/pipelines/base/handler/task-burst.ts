/**
 * Starts a thread's tasks one after another, and keeps its event loop turning between them.
 *
 * Instant tasks share a turn and a report. After a task that has done real work, the ends are reported, because the next task may
 * block the thread or end it. Then the event loop gets a turn: on the main thread, that is when the host serves its requests.
 */

import { setImmediate } from 'node:timers';
import { Fifo } from '../../../../core/kit/fifo.ts';
import { preciseMs } from '../../../kit/clock.ts';
import { shareSince } from '../../../kit/take-turn.ts';

/** Tasks share a turn until they have taken this long together. If they have waited behind other work, instant ones get longer. */
const TURN_MS = 1;
const TURN_TASKS_MAX = 64;
/**
 * An HTTP request on a new connection needs several turns of the event loop. So after a task, we wait one more turn for each 10 ms
 * that the task took.
 */
const REST = { ms: 10, turnsMax: 8 };

interface Start {
  readonly start: () => void;
  /** Gets the time until the task first waited. */
  readonly onTimed?: ((ms: number) => void) | undefined;
}

export class TaskBurst {
  readonly #queue = new Fifo<Start>();
  /** Starts that have their immediates. */
  #planned = 0;
  #workedMs = 0;
  /** When this turn's first start was planned; null once it has run. */
  #plannedAtMs: number | null = null;
  #turnMs = TURN_MS;
  #longestMs = 0;
  #current: Start | null = null;
  #currentSinceMs = 0;
  #reports: (() => void)[] = [];

  add(start: Start['start'], onTimed?: Start['onTimed']): void {
    this.#queue.push({ start, onTimed });
    this.#plan();
  }

  /** Outside a task's first turn, an end is reported at once. */
  report(send: () => void): void {
    if (this.#current === null) send();
    else this.#reports.push(send);
  }

  /**
   * Plans two immediates for each task. Node.js runs all promise callbacks between them, so `#onStarted` runs once the task has ended
   * or waits for I/O.
   */
  #plan(): void {
    const wanted = this.#hasTime ? Math.min(this.#queue.size, TURN_TASKS_MAX) : 0;
    if (this.#planned === 0 && wanted > 0) this.#plannedAtMs = preciseMs();
    for (; this.#planned < wanted; this.#planned += 1) {
      setImmediate(this.#start);
      setImmediate(this.#onStarted);
    }
  }

  get #hasTime(): boolean {
    return this.#workedMs < this.#turnMs && this.#longestMs < TURN_MS;
  }

  readonly #start = (): void => {
    if (this.#plannedAtMs !== null) this.#turnMs = Math.max(TURN_MS, shareSince(this.#plannedAtMs));
    this.#plannedAtMs = null;
    const next = this.#hasTime ? this.#queue.shift() : undefined;
    if (next === undefined) return;
    this.#current = next;
    this.#currentSinceMs = preciseMs();
    next.start();
  };

  readonly #onStarted = (): void => {
    const ms = this.#current === null ? 0 : preciseMs() - this.#currentSinceMs;
    this.#current?.onTimed?.(ms);
    this.#current = null;
    this.#workedMs += ms;
    this.#longestMs = Math.max(this.#longestMs, ms);
    this.#planned -= 1;
    if (this.#planned > 0 && this.#hasTime) return;
    if (this.#planned === 0) this.#rest(Math.min(REST.turnsMax, Math.floor(this.#longestMs / REST.ms)));
    for (const send of this.#reports.splice(0)) send();
  };

  /** An immediate that is set by another one runs in the next turn. */
  #rest(turns: number): void {
    if (turns > 0) return void setImmediate(() => this.#rest(turns - 1));
    this.#workedMs = 0;
    this.#longestMs = 0;
    this.#plan();
  }
}
