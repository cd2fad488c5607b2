/** The events that a cursor has fetched, one after the other: copies of those that this process wrote, or decoded from their batches. */

import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import type { LoggedEvent } from '../batches.ts';

export interface EventSequence {
  /** Of the current event; null: none is left. */
  readonly offset: number | null;
  /** The timestamp of its record. Only while one is left. */
  readonly timeMs: number;
  /** Only while one is left. @throws if it does not decode */
  event(): CloudEvent;
  advance(): void;
}

export class CopiedEvents implements EventSequence {
  /** The events of a batch are written at the same time. */
  readonly timeMs: number;
  readonly #events: readonly CloudEvent[];
  readonly #first: number;
  #index = 0;

  constructor(events: readonly CloudEvent[], { first, timeMs }: { readonly first: number; readonly timeMs: number }) {
    this.timeMs = timeMs;
    this.#events = events;
    this.#first = first;
  }

  get offset(): number | null {
    return this.#index < this.#events.length ? this.#first + this.#index : null;
  }

  event(): CloudEvent {
    return this.#events[this.#index] as CloudEvent;
  }

  advance(): void {
    this.#index += 1;
  }
}

export class DecodedEvents implements EventSequence {
  readonly #events: Iterator<LoggedEvent>;
  #current: LoggedEvent | null = null;

  constructor(events: Iterator<LoggedEvent>) {
    this.#events = events;
    this.advance();
  }

  get offset(): number | null {
    return this.#current?.offset ?? null;
  }

  get timeMs(): number {
    return (this.#current as LoggedEvent).timeMs;
  }

  event(): CloudEvent {
    return (this.#current as LoggedEvent).event();
  }

  advance(): void {
    const { done, value } = this.#events.next();
    this.#current = done === true ? null : value;
  }
}
