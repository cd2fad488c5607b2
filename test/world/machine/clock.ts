/** The world's time, and the loop that runs its tasks. Every promise that a task resolves has run before the next task begins. */

import type { Prng } from '../../simulation/prng.ts';
import type { Clock } from './contracts.ts';

/** Node.js runs promises and ticks between two immediates, so one turn of its loop can serve many tasks. */
const TASKS_PER_TURN = 256;

interface Task {
  readonly dueMs: number;
  readonly number: number;
  run: (() => void) | null;
}

const isBefore = (a: Task, b: Task): boolean => a.dueMs < b.dueMs || (a.dueMs === b.dueMs && a.number < b.number);

export class WorldClock implements Clock {
  nowMs = 0;
  /** How many tasks have run. */
  tasks = 0;
  /** Gets what the current task throws, also in its promises. A thread sets it for its own tasks. */
  onThrown: ((error: unknown, promise?: Promise<unknown>) => void) | null = null;
  readonly chance: Prng;
  /** A binary heap. */
  readonly #queue: Task[] = [];
  #numbers = 0;

  constructor(chance: Prng) {
    this.chance = chance;
  }

  later(ms: number, run: () => void): () => void {
    return this.at(this.nowMs + Math.max(0, ms), run);
  }

  at(dueMs: number, run: () => void): () => void {
    const task: Task = { dueMs, number: this.#numbers++, run };
    const queue = this.#queue;
    let at = queue.length;
    for (; at > 0; at = (at - 1) >> 1) {
      const above = queue[(at - 1) >> 1] as Task;
      if (isBefore(above, task)) break;
      queue[at] = above;
    }
    queue[at] = task;
    return () => {
      task.run = null;
    };
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.later(ms, resolve));
  }

  /** Runs tasks until `isOver`, or until none is left. It takes over this process's uncaught errors meanwhile. */
  async run(isOver: () => boolean, fail: (error: unknown) => void): Promise<void> {
    const onRejection = (error: unknown, promise?: Promise<unknown>): void => (this.onThrown ?? fail)(error, promise);
    const onError = (error: unknown): void => onRejection(error);
    const ignore = (): void => undefined;
    const runNext = (): void => {
      this.onThrown = null;
      if (!isOver()) this.#runNext(onError);
    };
    process.on('unhandledRejection', onRejection).on('uncaughtException', onError).on('rejectionHandled', ignore);
    do {
      for (let count = 0; count < TASKS_PER_TURN; count++) setImmediate(runNext);
      await new Promise((resolve) => setImmediate(resolve));
    } while (!isOver() && this.#queue.length > 0);
    process.off('unhandledRejection', onRejection).off('uncaughtException', onError).off('rejectionHandled', ignore);
  }

  #runNext(onError: (error: unknown) => void): void {
    let task = this.#take();
    while (task?.run === null) task = this.#take();
    if (task === undefined) return;
    this.nowMs = Math.max(this.nowMs, task.dueMs);
    this.tasks += 1;
    try {
      task.run();
    } catch (error) {
      onError(error);
    }
  }

  #take(): Task | undefined {
    const queue = this.#queue;
    const first = queue[0];
    const last = queue.pop();
    if (last === undefined || last === first) return first;
    let at = 0;
    for (let below = 1; below < queue.length; below = 2 * at + 1) {
      if (below + 1 < queue.length && isBefore(queue[below + 1] as Task, queue[below] as Task)) below += 1;
      if (isBefore(last, queue[below] as Task)) break;
      queue[at] = queue[below] as Task;
      at = below;
    }
    queue[at] = last;
    return first;
  }
}
