/** What the tasks of this thread's handlers have been doing, so that the warning about a blocked main thread can name them. */

import { STALL_MS } from '../../../../core/events/scheduling/stall.ts';
import { preciseMs } from '../../../kit/clock.ts';

/** A task that takes less before it first waits has not blocked its thread. */
const BLOCK_MIN_MS = 100;

/** One for each open handler that has run a task. */
export const taskActivities = new Set<TaskActivity>();

export class TaskActivity {
  /** The handler's. */
  readonly name: string;
  #running = 0;
  #endedMs = -Infinity;
  #blocks: { readonly ms: number; readonly endMs: number }[] = [];

  constructor(name: string) {
    this.name = name;
  }

  /** How long its tasks have certainly blocked the thread, in the blocks that ended within `STALL_MS`. */
  get blockedMs(): number {
    return this.#recentBlocks().reduce((sum, { ms }) => sum + ms, 0);
  }

  hasRunSince(ms: number): boolean {
    return this.#running > 0 || this.#endedMs >= ms;
  }

  onStart(): void {
    this.#running += 1;
    taskActivities.add(this);
  }

  onEnd(): void {
    this.#running -= 1;
    this.#endedMs = preciseMs();
  }

  /** @param ms  until a task first waited */
  readonly onTimed = (ms: number): void => {
    if (ms >= BLOCK_MIN_MS) this.#blocks = [...this.#recentBlocks(), { ms, endMs: preciseMs() }];
  };

  close(): void {
    taskActivities.delete(this);
  }

  #recentBlocks() {
    return this.#blocks.filter(({ endMs }) => preciseMs() - endMs < STALL_MS);
  }
}
