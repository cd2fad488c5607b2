/**
 * Publishes over HTTP in the order of the calls. Each topic has one call on its way at a time, and those that wait meanwhile go
 * together in the next, so they also share a disk sync.
 *
 * A guest repeats a call whose owner has died. It gives each event its id and time itself, so the next owner can find those that
 * are already stored (requests/repeated-publish.ts).
 */

import { randomUUID } from 'node:crypto';
import type { EventInit } from '../../../core/events/envelope/envelope.ts';
import { recordsJsonOf } from '../../../core/events/envelope/record-json.ts';
import { wallMs } from '../../kit/clock.ts';
import { type HttpLink, RuntimeConnectionError } from './http-link.ts';
import { errorOf, type Outcome } from './messages.ts';

/** The server takes 8 MiB. */
const CALL_BYTES_MAX = 7 << 20;
const JOINED_BYTES_MAX = 1 << 20;

/** Null, for all calls or for one: the next owner cannot tell what was stored. */
type Outcomes = readonly (Outcome | null)[] | null;

interface QueuedEvent {
  readonly json: string;
  /** The Kafka records that the events carry, as JSON. */
  readonly records: string | undefined;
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
      const json = JSON.stringify(this.#link.isJoined ? identified(events) : events);
      const records: string | undefined = JSON.stringify(recordsJsonOf(events));
      const bytes = Buffer.byteLength(json) + Buffer.byteLength(records ?? '');
      if (bytes > CALL_BYTES_MAX)
        throw new RangeError(
          `these events take ${bytes} bytes, and a remote publish takes ${CALL_BYTES_MAX} at most: send fewer at once`,
        );
      const call = { json, records, bytes, resolve, reject };
      const waiting = this.#waiting.get(topic);
      if (waiting === undefined) void this.#send(topic, [call]);
      else waiting.push(call);
    });
  }

  async #send(topic: string, waiting: QueuedEvent[]): Promise<void> {
    this.#waiting.set(topic, waiting);
    while (waiting.length > 0) {
      const calls = waiting.splice(0, countToJoin(waiting));
      const fields = fieldsOf(topic, calls);
      const sentMs = wallMs();
      const repeat = this.#link.isJoined ? () => `{${fields},"firstSentMs":${sentMs}}` : undefined;
      try {
        const outcomes = await this.#link.call<Outcomes>('runtime.publish', `{${fields}}`, { repeat });
        for (const [at, { resolve, reject }] of calls.entries()) {
          const outcome = outcomes?.[at] ?? null;
          if (outcome === null) reject(unknownOutcome(topic));
          else if ('failure' in outcome) reject(errorOf(outcome.failure));
          else resolve();
        }
      } catch (error) {
        for (const { reject } of calls) reject(error);
      }
    }
    this.#waiting.delete(topic);
  }
}

/** `records` is left out unless it is needed, because earlier versions refuse it. */
function fieldsOf(topic: string, calls: readonly QueuedEvent[]): string {
  const fields = `"topic":${JSON.stringify(topic)},"calls":[${calls.map(({ json }) => json).join()}]`;
  if (calls.every(({ records }) => records === undefined)) return fields;
  return `${fields},"records":[${calls.map(({ records = 'null' }) => records).join()}]`;
}

function unknownOutcome(topic: string): RuntimeConnectionError {
  const why = 'only a log topic shows what was stored, and not for plain records';
  const message = `the owner ended during the publish, and ${why}: ${topic} may have the events`;
  return new RuntimeConnectionError('CONNECTION_LOST', message);
}

function identified(events: readonly EventInit[]): readonly EventInit[] {
  const now = new Date(wallMs()).toISOString();
  return events.map((event) => ({ ...event, id: event?.id ?? randomUUID(), time: event?.time ?? now }));
}

function countToJoin(waiting: readonly QueuedEvent[]): number {
  let total = 0;
  const over = waiting.findIndex(({ bytes }) => {
    total += bytes;
    return total > JOINED_BYTES_MAX;
  });
  return over < 0 ? waiting.length : Math.max(1, over);
}
