/** Counts this process's open writes to a topic, and makes new ones wait while the topic grows. They keep their order. */

import type { TransactionPart } from '../../../../core/hooks/steps.ts';
import { raceAbort } from '../../../kit/race-abort.ts';

export class PausableWrites {
  /** Publishes that have not ended, and prepared events without an outcome. */
  open = 0;
  #pause: { readonly over: Promise<void>; readonly end: () => void } | null = null;
  /** Calls that a pause has stopped, and that have not continued yet. Later ones must not overtake them. */
  #waiting = 0;
  #last: Promise<void> = Promise.resolve();

  /** @returns what resolves once the pause has ended */
  pause(): Promise<void> {
    if (this.#pause !== null) return this.#pause.over;
    let end = (): void => {};
    this.#last = new Promise<void>((resolve) => (end = resolve));
    this.#pause = { over: this.#last, end };
    return this.#last;
  }

  resume(): void {
    this.#pause?.end();
    this.#pause = null;
  }

  async publish(publish: () => Promise<void> | void, signal: AbortSignal): Promise<void> {
    if (this.#mustWait) await this.#wait(signal);
    else this.open += 1;
    try {
      await publish();
    } finally {
      this.open -= 1;
    }
  }

  async prepare(prepare: () => Promise<TransactionPart>, signal: AbortSignal): Promise<TransactionPart> {
    if (this.#mustWait) await this.#wait(signal);
    else this.open += 1;
    let isOpen = true;
    const end = (): void => {
      if (isOpen) this.open -= 1;
      isOpen = false;
    };
    try {
      const part = await prepare();
      const ending = (outcome: 'committed' | 'aborted') => (): void => {
        end();
        part[outcome]();
      };
      return { ...part, ops: part.ops, committed: ending('committed'), aborted: ending('aborted') };
    } catch (error) {
      end();
      throw error;
    }
  }

  get #mustWait(): boolean {
    return this.#pause !== null || this.#waiting > 0;
  }

  /** The write is open once it resolves. */
  async #wait(signal: AbortSignal): Promise<void> {
    this.#waiting += 1;
    try {
      do await raceAbort(this.#last, signal);
      while (this.#pause !== null);
      this.open += 1;
    } finally {
      this.#waiting -= 1;
    }
  }
}
