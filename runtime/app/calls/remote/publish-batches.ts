/**
 * Gives publishes to the current transport in the order of their calls, also through a takeover. While the transport holds a topic's
 * later calls back, they collect here. They then go together, and so share a round trip and a disk sync.
 */

import { AsyncResource } from 'node:async_hooks';
import type { EventInit } from '../../../../core/events/envelope/envelope.ts';
import { EventTooLargeError } from '../../../../core/events/envelope/event-size.ts';
import { recordsJsonOf } from '../../../../core/events/envelope/record-json.ts';
import { dataTextOf, withoutText } from '../../../../core/events/envelope/text-data.ts';
import { stringifyData } from '../../../../core/kit/deep-data.ts';
import type { Stored } from '../operations/publish-queue.ts';
import type { PublishCall, Transport } from '../operations/transport.ts';

/** For every role, and below the server's `BODY_BYTES_MAX`. An event of 16 MiB fits, also with the Kafka record that it carries. */
const CALL_BYTES_MAX = 39 << 20;
/** The callers of one batch continue in one turn of the event loop (E374). */
const BATCH_MAX = { bytes: 1 << 20, calls: 512 };

type Encoded = Pick<PublishCall, 'json' | 'text' | 'records' | 'count' | 'bytes'>;

/** @throws TypeError or RangeError for events that no call can carry */
export function encodeEvents(events: readonly EventInit[]): Encoded {
  const text = events.length === 1 ? dataTextOf(events[0]) : undefined;
  const json = stringifyData(text === undefined ? events : events.map(withoutText));
  const carried = recordsJsonOf(events);
  const records = carried && JSON.stringify(carried);
  const bytes = Buffer.byteLength(json) + Buffer.byteLength(text ?? '') + Buffer.byteLength(records ?? '');
  if (bytes > CALL_BYTES_MAX) throw tooLarge(events, bytes);
  return { json, text, records, count: events.length, bytes };
}

function tooLarge([first, second]: readonly EventInit[], bytes: number): RangeError {
  const limit = `${bytes} bytes, and one call of publish takes ${CALL_BYTES_MAX} at most`;
  if (first !== undefined && second === undefined) return new EventTooLargeError(first, `it has ${limit}`);
  return new RangeError(`these events have ${limit}: send fewer at once`);
}

export class PublishBatches {
  readonly #transport: () => Transport;
  readonly #gathers: () => boolean;
  /** The calls that wait, by topic. The caller's `PublishQueue` bounds them. */
  readonly #waiting = new Map<string, PublishCall[]>();

  /** @param gathers  whether the first call of a burst waits a microtask for the others, instead of taking a sync of its own */
  constructor(transport: () => Transport, gathers = () => false) {
    this.#gathers = gathers;
    this.#transport = transport;
  }

  publish(topic: string, { json, text, records, count, bytes }: Encoded): Promise<Stored> {
    return new Promise((resolve, reject) => {
      const context = new AsyncResource('publish');
      this.#add(topic, { json, text, records, count, bytes, context, resolve, reject });
    });
  }

  #add(topic: string, call: PublishCall): void {
    const waiting = this.#waiting.get(topic);
    if (waiting !== undefined) {
      waiting.push(call);
      return;
    }
    if (this.#gathers()) {
      void this.#sendAfter(topic, Promise.resolve(), [call]);
      return;
    }
    const sending = this.#transport().publish(topic, [call]);
    if (sending !== null) void this.#sendAfter(topic, sending);
  }

  async #sendAfter(topic: string, first: Promise<unknown>, waiting: PublishCall[] = []): Promise<void> {
    this.#waiting.set(topic, waiting);
    await first;
    while (waiting.length > 0) await this.#transport().publish(topic, waiting.splice(0, batchSizeOf(waiting)));
    this.#waiting.delete(topic);
  }
}

function batchSizeOf(waiting: readonly PublishCall[]): number {
  let total = 0;
  const over = waiting.findIndex(({ bytes }, at) => {
    total += bytes;
    return total > BATCH_MAX.bytes || at === BATCH_MAX.calls;
  });
  return over < 0 ? waiting.length : Math.max(1, over);
}
