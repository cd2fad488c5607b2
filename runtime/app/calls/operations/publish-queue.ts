/**
 * Keeps a burst of publishes within the memory budget (E375). A call on its way takes kilobytes, and one that waits here takes little
 * more than its events. Each topic has its own line, so a full topic holds up no other.
 *
 * It also lets a program's burst through in pieces, so that the host's requests get in between them (E374). A piece does not wait for
 * the previous one to be stored, so a slow disk or network does not lower the rate.
 *
 * A publish passes one queue in its process: that of the object whose `publish` was called. The objects behind it offer `store`.
 */

import { AsyncResource } from 'node:async_hooks';
import { copyGiven } from '../../../../core/events/envelope/data-copy.ts';
import type { EventInit } from '../../../../core/events/envelope/envelope.ts';
import { dataTextOf } from '../../../../core/events/envelope/text-data.ts';
import { REQUEST_TIMEOUT_MS, type RequestOptions } from '../../../../core/events/results/reply.ts';
import type { TopicRef } from '../../../../core/hooks/topic-definition.ts';
import { Fifo } from '../../../../core/kit/fifo.ts';
import { largeBytesOf } from '../../../../core/kit/large-bytes.ts';
import { HIGH_USE, type WorkAccount } from '../../../../core/kit/memory-budget.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import { takeTurn } from '../../../kit/take-turn.ts';
import { memoryUse, threadBudget } from '../../../kit/thread-memory.ts';
import { requestAfterWait } from './start-wait.ts';

const BYTES = { call: 8 << 10, event: 1 << 10 } as const;
/** How many copies of its data a call has on its way. */
const COPIES = 3;
/** A piece has up to 256 KiB of data, or 128 calls. */
const PIECE_BYTES = 256 << 10;
const PIECE_SHARE_MIN = PIECE_BYTES / 128;

/** A publish that no later call has to wait for. If it has a `response`, its caller still waits for that, as for the backup (E146). */
export type Stored = { readonly response: Promise<void> } | undefined;

export function storedUntil(response: Promise<void>): Stored {
  response.catch(() => {}); // the caller gets the error, but may not await it yet
  return { response };
}

type Events = EventInit | readonly EventInit[];
type Store = (topic: TopicRef, events: Events) => Promise<Stored>;

/** Whose calls a queue takes. A runtime's are copies already, and it has accepted them, so they wait only for memory. */
type Caller = 'program' | 'runtime';

interface Size {
  /** The memory that a call takes on its way. */
  readonly bytes: number;
  readonly pieceShare: number;
}

interface QueuedPublish {
  readonly topic: TopicRef;
  readonly events: Events;
  readonly size: Size;
  readonly resolve: (stored: Promise<Stored>) => void;
  /** The caller's, which may have a trace. */
  readonly context: AsyncResource;
}

interface Line {
  readonly topic: string;
  readonly memory: WorkAccount;
  /** Functions are called when their turn comes. */
  readonly waiting: Fifo<QueuedPublish | (() => void)>;
  /** What the waiting calls will take on their way. */
  waitingBytes: number;
  /** What the current piece can still take. */
  pieceRoom: number;
  awaitsTurn: boolean;
  /** Shared, because an error for each call would fill the heap too. */
  refusal: Promise<never> | null;
}

export class PublishQueue {
  readonly #lines = new Map<string, Line>();
  readonly #store: Store;
  readonly #copy: (events: Events) => Events;
  readonly #pieceBytes: number;

  constructor(store: Store, caller: Caller) {
    this.#store = store;
    this.#copy = caller === 'program' ? copyGiven : (events) => events;
    this.#pieceBytes = caller === 'program' ? PIECE_BYTES : Infinity;
  }

  publish(topic: TopicRef, events: Events): Promise<void> {
    return this.store(topic, events).then(responseOf);
  }

  /** Stores them now, or once earlier calls have made room. Rejects with the code `TOO_MANY_PUBLISHES` if it cannot even wait. */
  store(ref: TopicRef, events: Events): Promise<Stored> {
    const topic = nameOf(ref);
    const line = this.#lines.get(topic) ?? this.#open(topic);
    if (line.waiting.size === 0 && hasRoom(line)) return this.#send(line, ref, events, sizeOf(events));
    // The host may be what fills the memory, so a short line is never refused.
    const isLong = line.waitingBytes > threadBudget.workBytesMax;
    if (line.refusal === null && isLong && memoryUse().share > HIGH_USE) line.refusal = refusalOf(line);
    if (line.refusal !== null) return line.refusal;
    return new Promise((resolve) => {
      const copy = this.#copy(events);
      const size = sizeOf(copy);
      line.waitingBytes += size.bytes;
      line.waiting.push({ topic: ref, events: copy, size, resolve, context: new AsyncResource('publish') });
      this.#planNextPiece(line);
    });
  }

  /** Keeps a request behind the publishes that wait for its topic. Its timeout and its signal count meanwhile. */
  request<Event, Reply>(
    ref: TopicRef,
    event: Event,
    options: RequestOptions,
    send: (event: Event, options: RequestOptions) => Promise<Reply>,
  ): Promise<Reply> {
    const topic = nameOf(ref);
    if (!this.#lines.get(topic)?.waiting.size) return send(event, options);
    const copy = copyGiven(event);
    const limited = { ...options, timeoutMs: options.timeoutMs ?? REQUEST_TIMEOUT_MS };
    const delay = `earlier publishes to topic ${topic} were not sent`;
    return requestAfterWait(limited, delay, (started) => this.after(async () => await send(copy, started()), topic));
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
      pieceRoom: this.#pieceBytes,
      awaitsTurn: false,
      refusal: null,
    };
    this.#lines.set(topic, line);
    return line;
  }

  async #send(line: Line, topic: TopicRef, events: Events, { bytes, pieceShare }: Size): Promise<Stored> {
    line.memory.bytes += bytes;
    line.pieceRoom -= pieceShare;
    try {
      return await this.#store(topic, events);
    } finally {
      line.memory.bytes -= bytes;
      // Many calls are stored at once. If each let a waiting one through, the pieces would grow.
      if (line.waiting.size === 0) line.pieceRoom = Math.min(this.#pieceBytes, line.pieceRoom + pieceShare);
      this.#continue(line);
    }
  }

  #continue(line: Line): void {
    line.refusal = null;
    while (hasRoom(line)) {
      const call = line.waiting.shift();
      if (call === undefined) break;
      if (typeof call === 'function') call();
      else {
        line.waitingBytes -= call.size.bytes;
        call.resolve(call.context.runInAsyncScope(() => this.#send(line, call.topic, call.events, call.size)));
      }
    }
    if (line.waiting.size > 0) this.#planNextPiece(line);
    else if (line.memory.bytes === 0) this.#lines.delete(line.topic);
  }

  #planNextPiece(line: Line): void {
    if (line.pieceRoom > 0 || line.awaitsTurn) return;
    line.awaitsTurn = true;
    void takeTurn().then(() => {
      line.awaitsTurn = false;
      line.pieceRoom = this.#pieceBytes;
      if (line.waiting.size > 0) this.#continue(line);
    });
  }
}

/** While calls wait, one is always on its way, because a shutdown waits only for those. */
function hasRoom({ memory, pieceRoom }: Line): boolean {
  return memory.room > 0 && (pieceRoom > 0 || memory.bytes === 0);
}

/** An invalid topic is refused later. */
function nameOf(topic: TopicRef): string {
  return typeof topic === 'string' ? topic : String(propertiesOf(topic).name);
}

function responseOf(stored: Stored): Promise<void> | undefined {
  return stored?.response;
}

function sizeOf(events: Events): Size {
  const list: readonly unknown[] = Array.isArray(events) ? events : [events];
  let dataBytes = 0;
  for (const event of list) dataBytes += dataBytesOf(event);
  const bytes = BYTES.call + list.length * BYTES.event + COPIES * dataBytes;
  return { bytes, pieceShare: Math.max(PIECE_SHARE_MIN, dataBytes) };
}

/** A small object counts as nothing, because `BYTES` covers it. */
function dataBytesOf(event: unknown): number {
  const data = dataTextOf(event) ?? propertiesOf(event).data ?? propertiesOf(event).data_base64;
  return typeof data === 'string' || data instanceof Uint8Array ? data.length : largeBytesOf(data);
}

function refusalOf({ topic, waiting }: Line): Promise<never> {
  const why = `memory is nearly full, and ${waiting.size} calls of publish already wait for topic ${topic}`;
  const error = new Error(`these events were not published: ${why}. Await earlier calls, and publish them again`);
  return Promise.reject(Object.assign(error, { code: 'TOO_MANY_PUBLISHES', retryable: true }));
}
