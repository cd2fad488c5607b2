/**
 * `threadkeeper events produce`: publishes events from the arguments or from lines on stdin, in order. It sends each batch after the
 * answer to the last one, so every event that it counts is in the topic.
 */

import type { EventInit } from '../../../core/events/envelope/envelope.ts';
import { messageOf } from '../../../core/kit/errors.ts';
import type { AdminClient } from '../../kit/admin/admin-client.ts';
import { type AskFlags, ask, asking, UsageError } from '../base/asking.ts';
import { ExitCode } from '../base/exit-code.ts';
import { readInputEvents } from '../base/input-events.ts';
import { explainNoChange } from '../base/printing.ts';

/** The maximum number of events per request. */
const BATCH_EVENTS_MAX = 500;
/**
 * The maximum characters of events per request, unless a single event is larger. Far below the protocol's line limit.
 */
const BATCH_CHARACTERS_MAX = 256 << 10;

interface ProduceFlags extends AskFlags {
  /** For events without a key. */
  readonly key?: string;
  /** For events given as data only. */
  readonly type: string;
  /** Every argument or line is plain text. */
  readonly text: boolean;
}

export async function produceEvents(topic: string, data: readonly string[], flags: ProduceFlags): Promise<number> {
  const { clientPort, json, text: isText, key, type } = flags;
  return await asking(clientPort, async (client) => {
    const publisher = new BatchPublisher(client, topic);
    try {
      for await (const batch of readInputEvents(data, { key, type, isText })) {
        await publisher.publish(batch.map(({ event }) => event));
      }
    } catch (error) {
      throw publisher.withCount(error);
    }
    const { published: produced, duplicates } = publisher;
    const noun = produced === 1 ? 'event' : 'events';
    const dropped = duplicates > 0 ? `, which has dropped ${duplicates} as duplicates` : '';
    const report = { topic, produced, ...(duplicates > 0 && { duplicates }) };
    console.log(json ? JSON.stringify(report) : `produced ${produced} ${noun} to ${topic}${dropped}`);
    if (produced === 0) explainNoChange('the standard input had no events', flags);
    return ExitCode.ok;
  });
}

class BatchPublisher {
  readonly #client: AdminClient;
  readonly #topic: string;
  #published = 0;
  duplicates = 0;

  constructor(client: AdminClient, topic: string) {
    this.#client = client;
    this.#topic = topic;
  }

  get published(): number {
    return this.#published;
  }

  async publish(events: readonly EventInit[]): Promise<void> {
    let batch: EventInit[] = [];
    let characters = 0;
    for (const event of events) {
      const size = JSON.stringify(event).length;
      if (batch.length >= BATCH_EVENTS_MAX || characters + size > BATCH_CHARACTERS_MAX) {
        await this.#send(batch);
        batch = [];
        characters = 0;
      }
      batch.push(event);
      characters += size;
    }
    await this.#send(batch);
  }

  /** The same error, with the number of events published before it. */
  withCount(error: unknown): Error {
    const before =
      this.#published === 0 ? 'no events were published' : `${this.#published} events were published before`;
    if (error instanceof UsageError) return new UsageError(`${error.message} (use --text for plain text); ${before}`);
    return new Error(`${messageOf(error)}; ${before}`, { cause: error });
  }

  async #send(events: readonly EventInit[]): Promise<void> {
    if (events.length === 0) return;
    this.duplicates += (await ask(this.#client, 'events.produce', { topic: this.#topic, events })).duplicates;
    this.#published += events.length;
  }
}
