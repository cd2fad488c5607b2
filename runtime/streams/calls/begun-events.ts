/**
 * The calls of one entry of a partition's queue, which is an event or a range (E640). A range is decoded once, and its events begin in
 * their order. So the events that have begun are its first ones.
 */

import type { Delivery } from '../../../core/events/contracts.ts';
import type { CallingEvent } from './event-calls.ts';

export class BegunEvents {
  readonly deliveries: readonly Delivery[];
  readonly begun: CallingEvent[];
  #prepared = 0;

  constructor(deliveries: readonly Delivery[], begun: CallingEvent[] = []) {
    this.deliveries = deliveries;
    this.begun = begun;
  }

  /** Its first event that has not begun. */
  get next(): Delivery | undefined {
    return this.deliveries[this.begun.length];
  }

  /** So many of its first events may start. */
  get prepared(): number {
    while (this.begun[this.#prepared]?.prepared != null) this.#prepared += 1;
    return this.#prepared;
  }

  get hasOpenCalls(): boolean {
    return this.prepared < this.begun.length;
  }

  slice(from: number, to: number): BegunEvents {
    return new BegunEvents(this.deliveries.slice(from, to), this.begun.slice(from, to));
  }
}
