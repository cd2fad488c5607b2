/**
 * Keeps a burst of publishes within the memory budget (E375). A call on its way takes kilobytes, and one that waits here takes little
 * more than its events. Each topic has its own line, so a full topic holds up no other.
 *
 * A publish passes one queue in its process: that of the object whose `publish` was called. The objects behind it offer `store`.
 */

import { AsyncResource } from 'node:async_hooks';
import type { EventInit } from '../../../../core/events/envelope/envelope.ts';
import type { TopicRef } from '../../../../core/hooks/topic-definition.ts';
import { Fifo } from '../../../../core/kit/fifo.ts';
import { HIGH_USE, type WorkAccount } from '../../../../core/kit/memory-budget.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import { memoryUse, threadBudget } from '../../../kit/thread-memory.ts';

const BYTES = { call: 8 << 10, event: 1 << 10 } as const;

/** A publish that no later call has to wait for. If it has a `response`, its caller still waits for that, as for the backup (E146). */
export type Stored = { readonly response: Promise<void> } | undefined;

export function storedUntil(response: Promise<void>): Stored {
  response.catch(() => {}); // the caller gets the error, but may not await it yet
  return { response };
}

type Events = EventInit | readonly EventInit[];
type Store = (topic: TopicRef, events: Events) => Promise<Stored>;

interface Call {
  readonly topic: TopicRef;
  readonly events: Events;
  readonly bytes: number;
  readonly resolve: (stored: Promise<Stored>) => void;
  /** The caller's, which may have a trace. */
  readonly context: AsyncResource;
}

interface Line {
  readonly topic: string;
  readonly memory: WorkAccount;
  /** Functions are called when their turn comes. */
  readonly waiting: Fifo<Call | (() => void)>;
  /** What the waiting calls will take on their way. */
  waitingBytes: number;
  /** Shared, because an error for each call would fill the heap too. */
  refusal: Promise<never> | null;
}

export class PublishQueue {
  readonly #lines = new Map<string, Line>();
  readonly #store: Store;
  readonly #copy: (events: Events) => Events;

  /** @param copy  for a call that has to wait, unless its events are copies already */
  constructor(store: Store, copy: (events: Events) => Events = (events) => events) {
    this.#store = store;
    this.#copy = copy;
  }

  publish(topic: TopicRef, events: Events): Promise<void> {
    return this.store(topic, events).then(responseOf);
  }

  /** Stores them now, or once earlier calls have made room. Rejects with the code `TOO_MANY_PUBLISHES` if it cannot even wait. */
  store(ref: TopicRef, events: Events): Promise<Stored> {
    // An invalid topic is refused later.
    const topic = typeof ref === 'string' ? ref : String(propertiesOf(ref).name);
    const line = this.#lines.get(topic) ?? this.#open(topic);
    if (line.waiting.size === 0 && line.memory.room > 0) return this.#send(line, ref, events);
    // The host may be what fills the memory, so a short line is never refused.
    const isLong = line.waitingBytes > threadBudget.workBytesMax;
    if (line.refusal === null && isLong && memoryUse().share > HIGH_USE) line.refusal = refusalOf(line);
    if (line.refusal !== null) return line.refusal;
    return new Promise((resolve) => {
      const copy = this.#copy(events);
      const bytes = BYTES.call + bytesOf(copy);
      line.waitingBytes += bytes;
      line.waiting.push({ topic: ref, events: copy, bytes, resolve, context: new AsyncResource('publish') });
    });
  }

  /** Keeps another call in order: it is made once the publishes that wait now are on their way. @param topic  default: all */
  after<Result>(call: () => Promise<Result>, topic?: string): Promise<Result> {
    if (this.#lines.size === 0) return call();
    const lines = [...this.#lines.values()].filter(
      (line) => line.waiting.size > 0 && (topic ?? line.topic) === line.topic,
    );
    let left = lines.length;
    if (left === 0) return call();
    const bound = AsyncResource.bind(async () => await call());
    return new Promise((resolve) => {
      for (const { waiting } of lines) waiting.push(() => --left === 0 && resolve(bound()));
    });
  }

  #open(topic: string): Line {
    const line: Line = {
      topic,
      memory: threadBudget.workAccount(),
      waiting: new Fifo(),
      waitingBytes: 0,
      refusal: null,
    };
    this.#lines.set(topic, line);
    return line;
  }

  async #send(line: Line, topic: TopicRef, events: Events): Promise<Stored> {
    const bytes = BYTES.call + bytesOf(events);
    line.memory.bytes += bytes;
    try {
      return await this.#store(topic, events);
    } finally {
      line.memory.bytes -= bytes;
      this.#continue(line);
    }
  }

  #continue(line: Line): void {
    line.refusal = null;
    while (line.memory.room > 0) {
      const call = line.waiting.shift();
      if (call === undefined) break;
      if (typeof call === 'function') call();
      else {
        line.waitingBytes -= call.bytes;
        call.resolve(call.context.runInAsyncScope(() => this.#send(line, call.topic, call.events)));
      }
    }
    if (line.memory.bytes === 0) this.#lines.delete(line.topic);
  }
}

function responseOf(stored: Stored): Promise<void> | undefined {
  return stored?.response;
}

function bytesOf(events: unknown): number {
  if (Array.isArray(events)) return events.reduce((sum: number, event) => sum + bytesOf(event), 0);
  const { data } = propertiesOf(events);
  return BYTES.event + (typeof data === 'string' || data instanceof Uint8Array ? 3 * data.length : 0);
}

function refusalOf({ topic, waiting }: Line): Promise<never> {
  const why = `memory is nearly full, and ${waiting.size} calls of publish already wait for topic ${topic}`;
  const error = new Error(`these events were not published: ${why}. Await earlier calls, and publish them again`);
  return Promise.reject(Object.assign(error, { code: 'TOO_MANY_PUBLISHES', retryable: true }));
}
