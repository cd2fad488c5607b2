/**
 * What happens to generated events while the topic is full: a bounded buffer, and a policy for when it is full too.
 *
 * With `wait` there is no buffer: the generator pauses. Otherwise at most `capacity` events wait here, and `capacityBytes` of large
 * ones, which one event may exceed. Beyond that the newest or the oldest are dropped and counted, or the generator fails. Each batch
 * keeps its checkpoint; checkpoints of dropped events still count, because those events were dropped on purpose.
 */

import { Fifo } from '../../kit/fifo.ts';
import { largeBytesOf } from '../../kit/large-bytes.ts';
import type { CloudEvent } from '../envelope/envelope.ts';

export const OVERFLOW_POLICIES = ['wait', 'drop-newest', 'drop-oldest', 'fail'] as const;
export type OverflowPolicy = (typeof OVERFLOW_POLICIES)[number];

/** The events that a generator yielded at once, with its checkpoint; undefined: it gave none. */
export interface GeneratedBatch {
  readonly events: readonly CloudEvent[];
  readonly checkpoint: unknown;
}

interface BufferedBatch {
  events: readonly CloudEvent[];
  /** The bytes of each event. */
  sizes: readonly number[];
  checkpoint: unknown;
}

interface OverflowOptions {
  readonly capacity: number;
  /** Default: no limit. */
  readonly capacityBytes?: number;
  readonly policy: Exclude<OverflowPolicy, 'wait'>;
}

export class OverflowBuffer {
  readonly #capacity: number;
  readonly #capacityBytes: number;
  readonly #policy: OverflowOptions['policy'];
  readonly #batches = new Fifo<BufferedBatch>();
  #last: BufferedBatch | undefined;
  #size = 0;
  #bytes = 0;
  #dropped = 0;

  constructor({ capacity, capacityBytes = Infinity, policy }: OverflowOptions) {
    this.#capacity = capacity;
    this.#capacityBytes = capacityBytes;
    this.#policy = policy;
  }

  /** Number of waiting events, at most the capacity. */
  get size(): number {
    return this.#size;
  }

  get isEmpty(): boolean {
    return this.#batches.size === 0;
  }

  /** Number of events dropped since the start. */
  get dropped(): number {
    return this.#dropped;
  }

  /** @returns false if the policy is `fail` and the batch does not fit: none of it was added */
  offer({ events, checkpoint }: GeneratedBatch): boolean {
    const sizes = events.map(largeBytesOf);
    const count = this.#policy === 'drop-oldest' ? events.length : this.#countFitting(sizes);
    if (count < events.length && this.#policy === 'fail') return false;
    this.#dropped += events.length - count;
    this.#append({ events: events.slice(0, count), sizes: sizes.slice(0, count), checkpoint });
    this.#dropExcess();
    return true;
  }

  /** The oldest batch; null if nothing waits. */
  take(): GeneratedBatch | null {
    const first = this.#batches.shift();
    if (first === undefined) return null;
    this.#size -= first.events.length;
    for (const bytes of first.sizes) this.#bytes -= bytes;
    if (this.isEmpty) this.#last = undefined;
    return { events: first.events, checkpoint: first.checkpoint };
  }

  #holds(count: number, bytes: number): boolean {
    return count <= this.#capacity && (bytes <= this.#capacityBytes || count === 1);
  }

  #countFitting(sizes: readonly number[]): number {
    let bytes = this.#bytes;
    for (const [index, size] of sizes.entries()) {
      bytes += size;
      if (!this.#holds(this.#size + index + 1, bytes)) return index;
    }
    return sizes.length;
  }

  /** Drops the oldest events until the rest fits. */
  #dropExcess(): void {
    for (let first = this.#batches.peek(); first !== undefined; first = this.#batches.peek()) {
      let cut = 0;
      for (; cut < first.sizes.length && !this.#holds(this.#size, this.#bytes); cut++) {
        this.#size -= 1;
        this.#bytes -= first.sizes[cut] ?? 0;
      }
      if (cut === 0 && this.#holds(this.#size, this.#bytes)) return;
      this.#dropped += cut;
      Object.assign(first, { events: first.events.slice(cut), sizes: first.sizes.slice(cut) });
      const next = this.#batches.peek(1);
      if (first.events.length > 0 || next === undefined) return;
      this.#batches.shift();
      next.checkpoint ??= first.checkpoint;
    }
  }

  #append(batch: BufferedBatch): void {
    if (batch.events.length === 0 && this.#last !== undefined) {
      this.#last.checkpoint = batch.checkpoint ?? this.#last.checkpoint;
      return;
    }
    this.#batches.push(batch);
    this.#last = batch;
    this.#size += batch.events.length;
    for (const bytes of batch.sizes) this.#bytes += bytes;
  }
}
