/** The one serial queue. It is in `core/` so that plugins can use it too. */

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

  /** For work that ends elsewhere: it may begin once `ready` resolves, and the next task waits only for your `release`. */
  reserve(): { readonly ready: Promise<void>; readonly release: () => void } {
    const ready = this.#last;
    let release = (): void => {};
    this.#size += 1;
    this.#last = new Promise<void>((resolve) => (release = resolve)).then(this.#onSettled);
    return { ready, release };
  }

  /** Waits for the earlier tasks, like a lock. @returns a function that lets the next one start */
  async acquire(): Promise<() => void> {
    const { ready, release } = this.reserve();
    await ready;
    return release;
  }

  /** Resolves once the tasks queued so far have ended. Never rejects. */
  settled(): Promise<void> {
    return this.#last;
  }
}

/** One queue for each key that has tasks. */
export class SerialQueues<Key> {
  readonly #queues = new Map<Key, SerialQueue>();

  get size(): number {
    return this.#queues.size;
  }

  has(key: Key): boolean {
    return this.#queues.has(key);
  }

  run<Result>(key: Key, task: () => Promise<Result>): Promise<Result> {
    const queue = this.#queues.get(key) ?? new SerialQueue();
    this.#queues.set(key, queue);
    const result = queue.run(task);
    const dropIfEmpty = (): boolean => queue.size === 0 && this.#queues.delete(key);
    result.then(dropIfEmpty, dropIfEmpty);
    return result;
  }
}
