/**
 * The latest value of something that a recipe keeps. It can be read and observed: hot, the current value first, then each
 * later one in order. It ends once, and ignores later values: it completes when the recipe or its client is closed, and
 * errors when it cannot continue.
 */

import type { Observable } from 'rxjs';
import { raceAbort } from '../../kit/race-abort.ts';
import { BehaviorSubject } from '../../kit/rxjs.ts';

export class Latest<Value> {
  readonly #subject: BehaviorSubject<Value>;
  #value: Value;

  constructor(value: Value) {
    this.#value = value;
    this.#subject = new BehaviorSubject(value);
  }

  /** The last value, even after the end. */
  get value(): Value {
    return this.#value;
  }

  set(value: Value): void {
    this.#value = value;
    this.#subject.next(value);
  }

  complete(): void {
    this.#subject.complete();
  }

  fail(error: unknown): void {
    this.#subject.error(error);
  }

  asObservable(): Observable<Value> {
    return this.#subject.asObservable();
  }

  /**
   * @returns the current value if it matches, otherwise the first later one that does
   * @throws the signal's reason; the error that ended the values; or `ended()` if they completed
   */
  until<Wanted extends Value>(
    isWanted: (value: Value) => value is Wanted,
    { signal, ended }: { readonly signal: AbortSignal | undefined; readonly ended: () => Error },
  ): Promise<Wanted> {
    let stop: () => void = () => undefined;
    const found = new Promise<Wanted>((resolve, reject) => {
      const subscription = this.#subject.subscribe({
        next: (value) => {
          if (isWanted(value)) resolve(value);
        },
        error: reject,
        complete: () => reject(ended()),
      });
      stop = () => subscription.unsubscribe();
    });
    return raceAbort(found, signal).finally(() => stop());
  }
}
