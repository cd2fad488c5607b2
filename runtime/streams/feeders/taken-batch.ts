/** Takes the events of one batch of a merge from its inputs, in the order that merge-order.ts gives. */

import { InputColumns, type MergedEvent } from '../../../core/events/time/input-columns.ts';
import type { InputLags } from '../../../core/events/time/input-lags.ts';
import { type MergeStep, nextStep, takeAhead, takeInTurn } from '../../../core/events/time/merge-order.ts';
import type { BatchSize } from '../../../core/events/time/merge-pace.ts';
import type { MergeInput } from './merge-input.ts';

export type { MergedEvent };

interface TakeOptions {
  readonly limit: BatchSize;
  /** Null with one input. */
  readonly lags: InputLags | null;
  readonly nowMs: number;
  readonly isErased: ((event: MergedEvent) => boolean) | null;
}

export class TakenBatch {
  events: InputColumns;
  bytes = 0;
  /** The time of the last event that has gone in its turn. */
  reachedMs: number | null;
  readonly #inputs: readonly MergeInput[];
  readonly #options: TakeOptions;

  constructor(inputs: readonly MergeInput[], options: TakeOptions, reachedMs: number | null) {
    let inMemory = 0;
    for (const { queues } of inputs) for (const { count } of queues) inMemory += count;
    this.events = new InputColumns(inMemory);
    this.#inputs = inputs;
    this.#options = options;
    this.reachedMs = reachedMs;
  }

  /**
   * Takes events until the batch is full, or the merge has to read or to wait.
   * @param first  what `nextStep` says now
   */
  fill(first: MergeStep<MergeInput>): void {
    const { events } = this;
    const { limit, isErased } = this.#options;
    for (let step = first; ; step = nextStep(this.#inputs)) {
      const from = events.length;
      if (step.type === 'take') {
        const room = { events: limit.events - from, bytes: limit.bytes - this.bytes };
        this.bytes += takeInTurn(step, this.#inputs, events, room);
        this.#noteTurns(events, from, events.length);
      } else if (step.type === 'take ahead') this.bytes += takeAhead(step, events);
      else if (step.type === 'drop') {
        const { piece, at } = step.queue;
        this.#noteTurns(piece as InputColumns, at, at + 1);
        step.queue.passTo(at + 1);
      } else break;
      if (events.length >= limit.events || this.bytes >= limit.bytes) break;
    }
    if (isErased === null) return;
    this.events = InputColumns.of(events.list().filter((event) => !isErased(event)));
    this.bytes = this.events.bytesOf(0, this.events.length);
  }

  /** The events between these positions have gone in their turn. */
  #noteTurns({ items, dueMs, timesMs }: InputColumns, from: number, to: number): void {
    const { lags, nowMs } = this.#options;
    // One wrong clock would make all other inputs lag for good.
    for (let at = from; lags !== null && at < to; at += 1)
      lags.note((items[at] as MergedEvent).topic, Math.min(dueMs[at] as number, nowMs));
    let last = to - 1;
    while (last >= from && Number.isNaN(timesMs[last])) last -= 1;
    if (last >= from) this.reachedMs = timesMs[last] as number;
  }
}
