/**
 * Counts what reads a consumer, and notices when the program has dropped it, as `retry()` does after `defer(() => app.consumer(…))`.
 * Its partitions would otherwise stand still for good.
 *
 * A consumer is dropped if its subscription has ended, nothing else reads it, and another consumer of its group in this process is
 * reading. The first check comes after a second, so that a subscriber that returns soon causes no rebalance.
 */

const CHECK_MS = 1000;

interface ReadersOptions {
  /** How long open acknowledgements may take. */
  readonly stopTimeoutMs: number;
  readonly awaitsAcks: () => boolean;
  readonly isGroupRead: () => boolean;
  readonly onDropped: () => void;
}

export class Readers {
  readonly #options: ReadersOptions;
  #count = 0;
  #mayBeDropped = false;
  #timer: NodeJS.Timeout | undefined;

  constructor(options: ReadersOptions) {
    this.#options = options;
  }

  get areReading(): boolean {
    return this.#count > 0;
  }

  enter(kind: 'subscriber' | 'loop' | 'pull'): void {
    this.#count += 1;
    // Nothing shows whether a program will pull again.
    if (kind !== 'loop') this.#mayBeDropped = kind === 'subscriber';
    this.stopWatching();
  }

  leave(): void {
    this.#count -= 1;
  }

  /** Checks from now on, unless something reads. */
  watch(): void {
    if (this.areReading || !this.#mayBeDropped) return;
    const { stopTimeoutMs, awaitsAcks, isGroupRead, onDropped } = this.#options;
    let waitedMs = 0;
    this.stopWatching();
    this.#timer = setInterval(() => {
      waitedMs += CHECK_MS;
      if (waitedMs < stopTimeoutMs && awaitsAcks()) return;
      if (!isGroupRead()) return;
      this.stopWatching();
      onDropped();
    }, CHECK_MS).unref();
  }

  stopWatching(): void {
    clearInterval(this.#timer);
  }
}
