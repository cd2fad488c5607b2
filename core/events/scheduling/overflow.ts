/**
 * What happens to generated events while the topic is full: a bounded buffer, and a policy for when it is full too.
 *
 * With `wait` a generator that can pause has no buffer. Otherwise at most `capacity` events wait here, and `capacityBytes` of large
 * ones, which one event may exceed. Beyond that the newest or the oldest are dropped and counted, or the generator fails. Each batch
 * keeps its checkpoint; checkpoints of dropped events still count, because those events were dropped on purpose.
 */

import { Fifo } from '../../kit/fifo.ts';
import { largeBytesOf } from '../../kit/large-bytes.ts';
import type { CloudEvent } from '../envelope/envelope.ts';

export const OVERFLOW_POLICIES = ['wait', 'drop-newest', 'drop-oldest', 'fail'] as const;
export type OverflowPolicy = (typeof OVERFLOW_POLICIES)[number];

/** The events that a generator yielded at once, with its checkpoint; undefined: it gave none. */
export interface GeneratedBatch<Event = CloudEvent> {
  readonly events: readonly Event[];
  readonly checkpoint: unknown;
  /** Tells a waiting sender if some of its events are dropped. */
  readonly refused?: ((reason: string) => void) | null;
}

interface BufferedBatch<Event> {
  readonly events: Event[];
  /** The bytes of each event. */
  readonly sizes: number[];
  checkpoint: unknown;
  refused: ((reason: string) => void) | null;
}

export interface OverflowOptions {
  readonly capacity: number;
  /** Default: no limit. */
  readonly capacityBytes?: number;
  readonly policy: Exclude<OverflowPolicy, 'wait'>;
  /** Default: only large events count. */
  readonly bytesOf?: (event: unknown) => number;
  /** Batches are joined up to this many events. Default: they stay apart. */
  readonly batchMax?: number;
}

export class OverflowBuffer<Event = CloudEvent> {
  readonly #capacity: number;
  readonly #capacityBytes: number;
  readonly #policy: OverflowOptions['policy'];
  readonly #bytesOf: (event: unknown) => number;
  readonly #batchMax: number;
  readonly #batches = new Fifo<BufferedBatch<Event>>();
  #last: BufferedBatch<Event> | undefined;
  #size = 0;
  #bytes = 0;
  #dropped = 0;

  constructor({ capacity, capacityBytes = Infinity, policy, bytesOf = largeBytesOf, batchMax = 0 }: OverflowOptions) {
    this.#capacity = capacity;
    this.#capacityBytes = capacityBytes;
    this.#policy = policy;
    this.#bytesOf = bytesOf;
    this.#batchMax = batchMax;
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
  offer({ events, checkpoint, refused = null }: GeneratedBatch<Event>): boolean {
    if (events.length === 1 && checkpoint === undefined && refused === null && this.#joinOne(events[0] as Event))
      return true;
    const sizes = events.map(this.#bytesOf);
    const count = this.#policy === 'drop-oldest' ? events.length : this.#countFitting(sizes);
    if (count < events.length && this.#policy === 'fail') return false;
    const batch = { events: events.slice(0, count), sizes: sizes.slice(0, count), checkpoint, refused };
    this.#countDropped(batch, events.length - count);
    this.#append(batch);
    this.#dropExcess();
    return true;
  }

  /** The oldest batch; null if nothing waits. */
  take(): GeneratedBatch<Event> | null {
    const first = this.#batches.shift();
    if (first === undefined) return null;
    this.#size -= first.events.length;
    for (const bytes of first.sizes) this.#bytes -= bytes;
    if (this.isEmpty) this.#last = undefined;
    return { events: first.events, checkpoint: first.checkpoint, refused: first.refused };
  }

  /** Most values of an observable are single events that fit into the last batch. This adds one without allocating. */
  #joinOne(event: Event): boolean {
    const last = this.#last;
    if (last === undefined || last.refused !== null || last.events.length >= this.#batchMax) return false;
    const bytes = this.#bytesOf(event);
    if (!this.#holds(this.#size + 1, this.#bytes + bytes)) return false;
    last.events.push(event);
    last.sizes.push(bytes);
    this.#size += 1;
    this.#bytes += bytes;
    return true;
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
      first.events.splice(0, cut);
      first.sizes.splice(0, cut);
      this.#countDropped(first, cut);
      const next = this.#batches.peek(1);
      if (first.events.length > 0 || next === undefined) return;
      this.#batches.shift();
      next.checkpoint ??= first.checkpoint;
    }
  }

  #countDropped(batch: BufferedBatch<Event>, count: number): void {
    if (count === 0) return;
    this.#dropped += count;
    batch.refused?.('the buffer is full');
    batch.refused = null;
  }

  #append(batch: BufferedBatch<Event>): void {
    this.#size += batch.events.length;
    for (const bytes of batch.sizes) this.#bytes += bytes;
    const last = this.#last;
    if (last !== undefined && this.#canJoin(last, batch)) {
      last.events.push(...batch.events);
      last.sizes.push(...batch.sizes);
      last.checkpoint = batch.checkpoint ?? last.checkpoint;
    } else {
      this.#batches.push(batch);
      this.#last = batch;
    }
  }

  #canJoin(last: BufferedBatch<Event>, next: BufferedBatch<Event>): boolean {
    if (last.refused !== null || next.refused !== null) return false;
    return next.events.length === 0 || last.events.length + next.events.length <= this.#batchMax;
  }
}
