/** Runs asynchronous tasks one at a time, in the order of the calls. It has no bound: callers wait for their tasks. */

export class SerialQueue {
  #last: Promise<void> = Promise.resolve();
  #size = 0;
  readonly #onSettled = (): void => {
    this.#size -= 1;
  };

  /** The number of tasks that run or wait. */
  get size(): number {
    return this.#size;
  }

  /** The task never starts within this call. Its failure rejects only the returned promise, and counts as handled. */
  run<Result>(task: () => Result | PromiseLike<Result>): Promise<Result> {
    this.#size += 1;
    const result = this.#last.then(task);
    this.#last = result.then(this.#onSettled, this.#onSettled);
    return result;
  }

  /** Resolves once the tasks queued so far have ended. Never rejects. */
  settled(): Promise<void> {
    return this.#last;
  }
}
