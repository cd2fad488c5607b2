/** Stores batches one after another, for a generator that does not wait for that. Those that must wait go into a bounded buffer. */

import {
  type GeneratedBatch,
  OverflowBuffer,
  type OverflowOptions,
} from '../../../../core/events/scheduling/overflow.ts';

interface PumpOptions<Event> {
  readonly room: OverflowOptions;
  readonly store: (batch: GeneratedBatch<Event>) => Promise<void>;
  /** `store` has failed, for the first of these batches. The others are given up too: their checkpoints would skip it. */
  readonly onFailure: (cause: unknown, unstored: readonly GeneratedBatch<Event>[]) => void;
}

export class Pump<Event> {
  readonly buffer: OverflowBuffer<Event>;
  readonly #options: PumpOptions<Event>;
  /** Never rejects. */
  #pumping: Promise<void> | null = null;
  #failure: { readonly cause: unknown } | null = null;

  constructor(options: PumpOptions<Event>) {
    this.#options = options;
    this.buffer = new OverflowBuffer(options.room);
  }

  /** @throws Error if the batch does not fit under the policy `fail`, or if an earlier one was not stored */
  offer(batch: GeneratedBatch<Event>): void {
    if (this.#failure !== null) throw this.#failure.cause;
    // Only what has to wait can overflow.
    if (this.#pumping === null) this.#pumping = this.#pump(batch);
    else if (!this.buffer.offer(batch)) {
      const limit = this.#options.room.capacity === Infinity ? 'overflowBytesMax' : 'overflowMax or overflowBytesMax';
      throw new Error(
        `its topic is full, and ${this.buffer.size} events are waiting: ${batch.events.length} more would exceed ${limit}`,
      );
    }
  }

  /** Resolves once the buffer is stored. @throws the error of `store` */
  async flush(): Promise<void> {
    while (this.#pumping !== null) await this.#pumping;
    if (this.#failure !== null) throw this.#failure.cause;
  }

  async #pump(first: GeneratedBatch<Event>): Promise<void> {
    let batch: GeneratedBatch<Event> | null = first;
    try {
      for (; batch !== null; batch = this.buffer.take()) await this.#options.store(batch);
    } catch (cause) {
      this.#failure = { cause };
      const unstored = [];
      for (; batch !== null; batch = this.buffer.take()) unstored.push(batch);
      this.#options.onFailure(cause, unstored);
    }
    this.#pumping = null;
  }
}
