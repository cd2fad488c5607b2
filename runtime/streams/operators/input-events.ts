/**
 * The events of one input of a batch, one by one. A stream's steps take a plain record as it is stored (range-cursor.ts), so most of their
 * events are never decoded. One object serves all events of the input.
 */

import type { Delivery } from '../../../core/events/contracts.ts';
import type { PartitionState } from '../../../core/events/operators/partition-state.ts';
import type { RangeCursor } from '../../../core/events/records/range-cursor.ts';
import type { ApplyOptions } from './applier.ts';
import type { BatchOutput } from './batch-output.ts';

export class InputEvents implements ApplyOptions {
  readonly state: PartitionState;
  readonly output: BatchOutput;
  /** The position of the event at hand in the input. */
  at = -1;
  /** Set if that event is a plain record. Clear it when you use its value, because the steps may change that. */
  record: RangeCursor | null = null;
  offset = -1;
  replyId: string | undefined = undefined;
  roomMax = Number.POSITIVE_INFINITY;
  readonly #first: number;
  readonly #cursor: RangeCursor | null;
  readonly #decoded: readonly Delivery[];
  #delivery: Delivery | undefined;

  /** @param input  one event or a range @param events  its cursor, or its events */
  constructor(input: Delivery, events: RangeCursor | readonly Delivery[], state: PartitionState, output: BatchOutput) {
    this.state = state;
    this.output = output;
    this.#first = input.offset;
    this.#cursor = 'next' in events ? events : null;
    this.#decoded = 'next' in events ? [] : events;
  }

  /** @param at  its position, or the next one */
  moveTo(at: number): void {
    if (at === this.at) return;
    const cursor = this.#cursor;
    this.at = at;
    this.#delivery = this.#decoded[at];
    if (cursor === null) {
      ({ offset: this.offset, replyId: this.replyId } = this.delivery());
      return;
    }
    cursor.next();
    this.record = cursor.isPlain ? cursor : null;
    // A range of bytes has no gap.
    this.offset = this.#first + at;
  }

  delivery(): Delivery {
    this.#delivery ??= (this.#cursor as RangeCursor).delivery();
    return this.#delivery;
  }
}
