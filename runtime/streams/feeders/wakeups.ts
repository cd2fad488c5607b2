/** Lets loops sleep until something changes, without missing a change that came while they were looking. */

import type { Clock } from '../../../core/hooks/steps.ts';
import { timerOf } from '../../kit/race-abort.ts';
import { onAnyAbort } from '../../kit/shared-abort.ts';

export class Wakeups {
  /** Read it before you look, and pass it to `after`. */
  count = 0;
  readonly #clock: Clock;
  readonly #sleepers = new Set<() => void>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  readonly wake = (): void => {
    this.count += 1;
    for (const wake of this.#sleepers) wake();
  };

  /** Resolves at the first change after that count, or after `withinMs`, which may be Infinity. Rejects with the signal's reason. */
  async after(count: number, withinMs: number, signal: AbortSignal): Promise<void> {
    signal.throwIfAborted();
    if (count !== this.count) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    const cancelTimer = withinMs === Infinity ? null : timerOf(this.#clock)(withinMs, resolve);
    const stopFollowing = onAnyAbort([signal], resolve);
    this.#sleepers.add(resolve);
    await promise;
    this.#sleepers.delete(resolve);
    stopFollowing();
    cancelTimer?.();
    signal.throwIfAborted();
  }
}
