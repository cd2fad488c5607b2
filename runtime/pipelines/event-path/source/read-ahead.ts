/**
 * Reads a generator ahead: while one batch is being stored, what the generator yields gathers into the next one.
 *
 * Nothing waits for a batch to fill, so a single event is as fast as without this. A batch has the last checkpoint among its
 * events. Events whose sender waits for an answer are not read past. What was read is still handed on after the generator has
 * thrown or was told to stop.
 * Bound: `batchMax` events gather, or what the memory budget allows, plus one yield that did not fit.
 */

import { copyOfCheckpoint, type Yielded } from '../../../../core/events/envelope/yielded.ts';
import { largeBytesOf } from '../../../../core/kit/large-bytes.ts';
import { threadBudget } from '../../../kit/thread-memory.ts';

const USEFUL_BYTES = 16 << 20;

export class ReadAhead {
  readonly #batchMax: number;
  #gathered: { values: unknown[]; checkpoint: unknown; refused: Yielded['refused'] } | null = null;
  /** How many yields have gathered. */
  #yields = 0;
  readonly #memory = threadBudget.workAccount(USEFUL_BYTES);
  /** Events of a yield that waits for the next batch. */
  #heldBack = 0;
  /** Whether the last batch that was handed on is still being stored. */
  #isStoring = false;
  #end: { readonly failure: { readonly cause: unknown } | null } | null = null;
  #isClosed = false;
  /** The reading and the storing side never wait at the same time. */
  #wake: (() => void) | null = null;

  constructor(batchMax: number) {
    this.#batchMax = batchMax;
  }

  /** Events that are read, and not handed on yet. */
  get size(): number {
    return (this.#gathered?.values.length ?? 0) + this.#heldBack;
  }

  /** @param read  passes each yield to `add`, and awaits that @throws what `read` throws, after the events before it */
  async *batchesOf(read: (add: (next: Yielded) => Promise<void>) => Promise<void>): AsyncIterable<Yielded> {
    read((next) => this.#gather(next)).then(
      () => this.#finish(null),
      (cause: unknown) => this.#finish({ cause }),
    );
    try {
      while (this.#gathered !== null || this.#end === null) {
        const batch = this.#gathered;
        this.#gathered = null;
        this.#memory.bytes = 0;
        this.#isStoring = batch !== null;
        this.#notify();
        if (batch === null) await this.#change();
        else yield batch;
      }
      if (this.#end.failure !== null) throw this.#end.failure.cause;
    } finally {
      this.#isClosed = true;
      this.#memory.bytes = 0;
      this.#notify();
    }
  }

  async #gather(next: Yielded): Promise<void> {
    const checkpoint = copyOfCheckpoint(next.checkpoint);
    this.#heldBack = next.values.length;
    while (!this.#isClosed && !this.#fits(next)) await this.#change();
    this.#heldBack = 0;
    if (!this.#isClosed) this.#add(next, checkpoint);
    // The generator responds to its sender when it is asked for more.
    while (next.refused !== null && !this.#isClosed && (this.#gathered !== null || this.#isStoring)) {
      await this.#change();
    }
    if (this.#isClosed) throw new Error('an earlier batch was not stored');
  }

  #fits({ values, refused }: Yielded): boolean {
    if (this.#gathered === null) return true;
    // Yields count too, or a generator that only reports checkpoints would never release the thread.
    const size = Math.max(this.#gathered.values.length + values.length, this.#yields + 1);
    return refused === null && size <= this.#batchMax && this.#memory.room > 0;
  }

  #add({ values, refused }: Yielded, checkpoint: unknown): void {
    this.#yields = this.#gathered === null ? 1 : this.#yields + 1;
    this.#memory.bytes += largeBytesOf(values);
    this.#gathered ??= { values: [], checkpoint, refused };
    for (const value of values) this.#gathered.values.push(value);
    if (checkpoint !== undefined) this.#gathered.checkpoint = checkpoint;
    this.#notify();
  }

  #finish(failure: { readonly cause: unknown } | null): void {
    this.#end = { failure };
    this.#notify();
  }

  #change(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve;
    });
  }

  #notify(): void {
    this.#wake?.();
    this.#wake = null;
  }
}
