/**
 * Lets loops sleep until something changes, without missing a change that came while they were looking.
 */

import type { Clock } from '../../../core/hooks/steps.ts';
import { withAnySignal } from '../../kit/shared-abort.ts';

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
    await withAnySignal([signal], async (over, end) => {
      const wake = (): void => end(null);
      this.#sleepers.add(wake);
      if (withinMs === Infinity) await new Promise((resolve) => over.addEventListener('abort', resolve));
      else await this.#clock.wait(withinMs, over).catch(() => {}); // woken
      this.#sleepers.delete(wake);
    });
    signal.throwIfAborted();
  }
}
