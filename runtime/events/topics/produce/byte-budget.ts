/**
 * Limits the bytes that producers may have on their way, in all topics together. Without room a publish waits in line; one that is larger
 * than the whole budget waits until it is alone. An aborted wait takes nothing. `claim` may exceed the limit.
 */

import { Fifo } from '../../../../core/kit/fifo.ts';

interface Waiter {
  readonly bytes: number;
  readonly enter: () => void;
  isGone: boolean;
}

export class ByteBudget {
  readonly #bytesMax: number;
  readonly #line = new Fifo<Waiter>();
  #taken = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get taken(): number {
    return this.#taken;
  }

  /** Resolves once there is space. Return the bytes with `release`. Rejects with the signal's reason. */
  take(bytes: number, signal: AbortSignal): Promise<void> {
    if (signal.aborted) return Promise.reject(signal.reason);
    if (this.#line.size === 0 && this.#fits(bytes)) {
      this.#taken += bytes;
      return Promise.resolve();
    }
    return new Promise((resolve, reject) => {
      const onAbort = (): void => {
        waiter.isGone = true;
        reject(signal.reason);
        this.#admit();
      };
      const waiter: Waiter = {
        bytes,
        isGone: false,
        enter: () => {
          signal.removeEventListener('abort', onAbort);
          resolve();
        },
      };
      signal.addEventListener('abort', onAbort, { once: true });
      this.#line.push(waiter);
    });
  }

  /**
   * Takes bytes without waiting, even above the limit. For transactions that the holders of the space are waiting for.
   */
  claim(bytes: number): void {
    this.#taken += bytes;
  }

  release(bytes: number): void {
    this.#taken -= bytes;
    this.#admit();
  }

  #fits(bytes: number): boolean {
    return this.#taken === 0 || this.#taken + bytes <= this.#bytesMax;
  }

  #admit(): void {
    for (let first = this.#line.peek(); first !== undefined; first = this.#line.peek()) {
      if (!first.isGone && !this.#fits(first.bytes)) return;
      this.#line.shift();
      if (first.isGone) continue;
      this.#taken += first.bytes;
      first.enter();
    }
  }
}
