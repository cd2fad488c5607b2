/** Takes the events of one batch of a merge from its inputs, in the order that merge-order.ts gives. */

import type { InputLags } from '../../../core/events/time/input-lags.ts';
import {
  type Head,
  nextStep,
  type StoredInput,
  Turns,
  takeAhead,
  timeMsOf,
} from '../../../core/events/time/merge-order.ts';
import type { BatchSize } from '../../../core/events/time/merge-pace.ts';
import type { MergeInput } from './merge-input.ts';

export interface MergedEvent {
  readonly topic: string;
  readonly topicId: string;
  readonly partition: number;
  readonly stored: StoredInput;
}

/** It is a class for the same reason as `OpenedEvent`. */
export class TakenEvent implements MergedEvent {
  readonly input: MergeInput;
  readonly topic: string;
  readonly topicId: string;
  readonly partition: number;
  readonly stored: StoredInput;

  constructor(input: MergeInput, partition: number, stored: StoredInput) {
    this.input = input;
    this.topic = input.name;
    this.topicId = input.topicId;
    this.partition = partition;
    this.stored = stored;
  }
}

interface TakeOptions {
  readonly limit: BatchSize;
  /** Null with one input. */
  readonly lags: InputLags | null;
  readonly nowMs: number;
  readonly isErased: ((event: MergedEvent) => boolean) | null;
}

export class TakenBatch {
  readonly events: TakenEvent[] = [];
  bytes = 0;
  /** The time of the last event that has gone in its turn. */
  reachedMs: number | null;
  readonly #options: TakeOptions;

  constructor(options: TakeOptions, reachedMs: number | null) {
    this.#options = options;
    this.reachedMs = reachedMs;
  }

  /** Takes events until the batch is full, or the merge has to read or to wait. */
  fillFrom(inputs: readonly MergeInput[]): void {
    const { limit } = this.#options;
    let turns: Turns<MergeInput> | null = null;
    while (this.events.length < limit.events && this.bytes < limit.bytes) {
      const next = turns?.next() ?? null;
      if (next !== null) {
        this.#add(next, this.#takeInTurn(next));
        continue;
      }
      const step = nextStep(inputs);
      if (step.type === 'take') this.#add(step, this.#takeInTurn(step));
      else if (step.type === 'take ahead') this.#add(step, takeAhead(step) as StoredInput);
      else if (step.type === 'drop') this.#takeInTurn(step);
      else return;
      turns = step.type === 'take' && !step.queue.isEmpty ? new Turns(inputs) : null;
    }
  }

  #takeInTurn({ input, queue }: Head<MergeInput>): StoredInput {
    const { lags, nowMs } = this.#options;
    // One wrong clock would make all other inputs lag for good.
    lags?.note(input.name, Math.min(queue.timeMs, nowMs));
    const stored = queue.take() as StoredInput;
    const timeMs = timeMsOf(stored);
    if (!Number.isNaN(timeMs)) this.reachedMs = timeMs;
    return stored;
  }

  #add({ input, queue }: Head<MergeInput>, stored: StoredInput): void {
    const event = new TakenEvent(input, queue.partition, stored);
    if (this.#options.isErased?.(event)) return;
    this.events.push(event);
    this.bytes += stored.bytes ?? 0;
  }
}
