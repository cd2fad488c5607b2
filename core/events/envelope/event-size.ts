/** The error about an event's size, which has the same words wherever the event is refused. */

import type { EventInit } from './envelope.ts';

const KEY_CHARS_MAX = 200;

export class EventTooLargeError extends RangeError {
  readonly #event: EventInit;
  readonly #limit: string;

  /** @param limit  such as "it has 20 bytes, and the topic takes 16" */
  constructor(event: EventInit, limit: string) {
    super(textOf('the event', event.partitionkey, limit));
    this.#event = event;
    this.#limit = limit;
  }

  /** Private, so that printing the error does not print megabytes. */
  get event(): EventInit {
    return this.#event;
  }

  /** For a caller that knows what the event stands for, such as "the state of step scan". */
  describeAs(what: string, key: unknown): void {
    this.message = textOf(what, key, this.#limit);
  }
}

function textOf(what: string, key: unknown, limit: string): string {
  const ofKey = typeof key === 'string' ? ` for key ${JSON.stringify(key.slice(0, KEY_CHARS_MAX))}` : '';
  return `${what}${ofKey} is too large: ${limit}`;
}
