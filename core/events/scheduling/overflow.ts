/**
 * What happens to generated events while the topic is full: a bounded buffer, and a policy for when it is full too.
 *
 * With `wait` there is no buffer: the generator pauses. Otherwise at most `capacity` events wait here. Beyond that the newest
 * or the oldest are dropped and counted, or the generator fails. Each batch keeps its checkpoint; checkpoints of dropped
 * events still count, because those events were dropped on purpose.
 */

import { Fifo } from '../../kit/fifo.ts';
import type { CloudEvent } from '../envelope/envelope.ts';

export const OVERFLOW_POLICIES = ['wait', 'drop-newest', 'drop-oldest', 'fail'] as const;
export type OverflowPolicy = (typeof OVERFLOW_POLICIES)[number];

/** The events that a generator yielded at once, with its checkpoint; undefined: it gave none. */
export interface GeneratedBatch {
  readonly events: readonly CloudEvent[];
  readonly checkpoint: unknown;
}

interface Waiting {
  events: readonly CloudEvent[];
  checkpoint: unknown;
}

export class OverflowBuffer {
  readonly #capacity: number;
  readonly #policy: 'drop-newest' | 'drop-oldest' | 'fail';
  readonly #batches = new Fifo<Waiting>();
  #last: Waiting | undefined;
  #size = 0;
  #dropped = 0;

  constructor({
    capacity,
    policy,
  }: {
    readonly capacity: number;
    readonly policy: 'drop-newest' | 'drop-oldest' | 'fail';
  }) {
    this.#capacity = capacity;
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
    const room = this.#capacity - this.#size;
    if (events.length > room && this.#policy === 'fail') return false;
    const kept = this.#policy === 'drop-newest' ? events.slice(0, room) : events.slice(-this.#capacity);
    this.#dropped += events.length - kept.length;
    this.#makeRoom(kept.length);
    this.#append({ events: kept, checkpoint });
    return true;
  }

  /** The oldest batch; null if nothing waits. */
  take(): GeneratedBatch | null {
    const first = this.#batches.shift() ?? null;
    if (first !== null) this.#size -= first.events.length;
    if (this.isEmpty) this.#last = undefined;
    return first;
  }

  /** Drops the oldest events until there is room for `count`. */
  #makeRoom(count: number): void {
    for (let excess = this.#size + count - this.#capacity; excess > 0; excess = this.#size + count - this.#capacity) {
      const first = this.#batches.peek();
      if (first === undefined) return;
      const cut = Math.min(excess, first.events.length);
      first.events = first.events.slice(cut);
      this.#size -= cut;
      this.#dropped += cut;
      if (first.events.length > 0) continue;
      this.#batches.shift();
      const next = this.#batches.peek();
      if (next === undefined) this.#last = undefined;
      else next.checkpoint ??= first.checkpoint;
    }
  }

  #append(batch: Waiting): void {
    if (batch.events.length === 0 && this.#last !== undefined) {
      this.#last.checkpoint = batch.checkpoint ?? this.#last.checkpoint;
      return;
    }
    this.#batches.push(batch);
    this.#last = batch;
    this.#size += batch.events.length;
  }
}
