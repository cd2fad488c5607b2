/** A service for `mapAsync` that responds when a test says so, with ten times the value. */

import type { CallContext } from '../../../plugins/streams/index.ts';

export class HeldService {
  readonly asked: number[] = [];
  readonly aborted: number[] = [];
  readonly #open = new Map<number, { resolve(result: number): void; reject(error: unknown): void }>();

  readonly call = (value: number, { signal }: CallContext): Promise<number> =>
    new Promise((resolve, reject) => {
      this.asked.push(value);
      this.#open.set(value, { resolve, reject });
      signal.addEventListener('abort', () => {
        this.aborted.push(value);
        reject(signal.reason);
      });
    });

  answer(value: number): void {
    this.#take(value).resolve(10 * value);
  }

  fail(value: number, error: Error): void {
    this.#take(value).reject(error);
  }

  #take(value: number) {
    const call = this.#open.get(value);
    if (call === undefined) throw new Error(`no call for ${value} is open`);
    this.#open.delete(value);
    return call;
  }
}
