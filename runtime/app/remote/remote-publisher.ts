/**
 * Publishes over HTTP in the order of the calls. Each topic has one call on its way at a time, and those that wait meanwhile go
 * together in the next, so they also share a disk sync.
 */

import type { EventInit } from '../../../core/events/envelope/envelope.ts';
import type { HttpLink } from './http-link.ts';
import { errorOf, type Outcome } from './messages.ts';

/** The server takes 8 MiB. */
const CALL_BYTES_MAX = 7 << 20;
const JOINED_BYTES_MAX = 1 << 20;

interface QueuedEvent {
  readonly json: string;
  readonly bytes: number;
  readonly resolve: () => void;
  readonly reject: (error: unknown) => void;
}

export class RemotePublisher {
  readonly #link: HttpLink;
  readonly #waiting = new Map<string, QueuedEvent[]>();

  constructor(link: HttpLink) {
    this.#link = link;
  }

  publish(topic: string, events: readonly EventInit[]): Promise<void> {
    return new Promise((resolve, reject) => {
      const json = JSON.stringify(events);
      const bytes = Buffer.byteLength(json);
      if (bytes > CALL_BYTES_MAX)
        throw new RangeError(
          `these events take ${bytes} bytes, and a remote publish takes ${CALL_BYTES_MAX} at most: send fewer at once`,
        );
      const call = { json, bytes, resolve, reject };
      const waiting = this.#waiting.get(topic);
      if (waiting === undefined) void this.#send(topic, [call]);
      else waiting.push(call);
    });
  }

  async #send(topic: string, waiting: QueuedEvent[]): Promise<void> {
    this.#waiting.set(topic, waiting);
    while (waiting.length > 0) {
      const calls = waiting.splice(0, countToJoin(waiting));
      const body = `{"topic":${JSON.stringify(topic)},"calls":[${calls.map(({ json }) => json).join()}]}`;
      try {
        const outcomes = await this.#link.call<readonly Outcome[]>('runtime.publish', body);
        for (const [at, outcome] of outcomes.entries()) {
          if ('failure' in outcome) calls[at]?.reject(errorOf(outcome.failure));
          else calls[at]?.resolve();
        }
      } catch (error) {
        for (const { reject } of calls) reject(error);
      }
    }
    this.#waiting.delete(topic);
  }
}

function countToJoin(waiting: readonly QueuedEvent[]): number {
  let total = 0;
  const over = waiting.findIndex(({ bytes }) => {
    total += bytes;
    return total > JOINED_BYTES_MAX;
  });
  return over < 0 ? waiting.length : Math.max(1, over);
}
