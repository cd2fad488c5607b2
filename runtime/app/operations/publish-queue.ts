/**
 * Keeps a burst of publishes within the memory budget (E375). A call on its way takes kilobytes, and one that waits here takes little
 * more than its events. Each topic has its own line, so a full topic holds up no other.
 */

import { AsyncResource } from 'node:async_hooks';
import type { TopicRef } from '../../../core/hooks/topic-definition.ts';
import { Fifo } from '../../../core/kit/fifo.ts';
import { HIGH_USE, type WorkAccount } from '../../../core/kit/memory-budget.ts';
import { propertiesOf } from '../../../core/kit/properties.ts';
import { memoryUse, threadBudget } from '../../kit/thread-memory.ts';

const BYTES = { call: 8 << 10, event: 1 << 10 } as const;

interface Call {
  readonly events: unknown;
  readonly bytes: number;
  readonly send: (events: never) => Promise<void>;
  readonly resolve: (sent: Promise<void>) => void;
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

  /** Calls `send` now, or once earlier calls have made room. Rejects with the code `TOO_MANY_PUBLISHES` if it cannot even wait. */
  publish<Events>(ref: TopicRef, events: Events, send: (events: Events) => Promise<void>): Promise<void> {
    // `send` refuses an invalid topic.
    const topic = typeof ref === 'string' ? ref : String(propertiesOf(ref).name);
    const line = this.#lines.get(topic) ?? this.#open(topic);
    if (line.waiting.size === 0 && line.memory.room > 0) return this.#send(line, events, send);
    // An app's queue feeds its runtime's, with up to one budget. A call that has waited in the first must not be refused by the second.
    const isLong = line.waitingBytes > threadBudget.workBytesMax;
    if (line.refusal === null && isLong && memoryUse().share > HIGH_USE) line.refusal = refusalOf(line);
    if (line.refusal !== null) return line.refusal;
    // The caller may reuse its objects.
    const copy = Array.isArray(events) ? events.map(copyOf) : copyOf(events);
    const bytes = BYTES.call + bytesOf(events);
    line.waitingBytes += bytes;
    return new Promise((resolve) =>
      line.waiting.push({ events: copy, bytes, send, resolve, context: new AsyncResource('publish') }),
    );
  }

  /** Keeps another call in order: it is made once the publishes that wait now are on their way. @param topic  default: all */
  after<Result>(call: () => Promise<Result>, topic?: string): Promise<Result> {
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

  async #send<Events>(line: Line, events: Events, send: (events: Events) => Promise<void>): Promise<void> {
    const bytes = BYTES.call + bytesOf(events);
    line.memory.bytes += bytes;
    try {
      await send(events);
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
        // The events are a copy of those that `send` was given with.
        call.resolve(call.context.runInAsyncScope(() => this.#send(line, call.events as never, call.send)));
      }
    }
    if (line.memory.bytes === 0) this.#lines.delete(line.topic);
  }
}

function bytesOf(events: unknown): number {
  if (Array.isArray(events)) return events.reduce((sum: number, event) => sum + bytesOf(event), 0);
  const { data } = propertiesOf(events);
  return BYTES.event + (typeof data === 'string' || data instanceof Uint8Array ? 3 * data.length : 0);
}

function copyOf(event: unknown): unknown {
  return propertiesOf(event).constructor === Object ? { ...propertiesOf(event) } : event;
}

function refusalOf({ topic, waiting }: Line): Promise<never> {
  const why = `memory is nearly full, and ${waiting.size} calls of publish already wait for topic ${topic}`;
  const error = new Error(`these events were not published: ${why}. Await earlier calls, and publish them again`);
  return Promise.reject(Object.assign(error, { code: 'TOO_MANY_PUBLISHES', retryable: true }));
}
