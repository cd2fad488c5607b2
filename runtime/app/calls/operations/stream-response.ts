/**
 * A key's stream as server-sent events.
 *
 * If the client stops reading, this unsubscribes, and later continues after its last chunk. So the chunks wait in the store, not here.
 */

import type { Observable, Subscription } from 'rxjs';
import {
  ENDED,
  type StreamEnd,
  type StreamHold,
  type StreamItem,
} from '../../../../core/events/key-streams/stream-reader.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import { createLog, type Log } from '../../../kit/logger.ts';
import { isShuttingDown } from '../../services/signals/stop-signals.ts';

const BUFFER_BYTES = 256 << 10;
/** Proxies close connections that are quiet for a minute, some for 30 s. */
const HEARTBEAT_MS = 15_000;
const RECONNECT_MS = 1000;
const HEADERS = {
  'content-type': 'text/event-stream',
  // Compression and nginx would hold the events back.
  'cache-control': 'no-store, no-transform',
  'x-accel-buffering': 'no',
};

type Follow = (after: string | null) => Observable<StreamItem | StreamHold | StreamEnd>;

/** @throws what `follow` throws */
export function streamResponseOf(request: Request, follow: Follow, log: Log = createLog('runtime')): Response {
  if (typeof request?.headers?.get !== 'function')
    throw new TypeError('streamResponse needs a web Request: with node:http, pass new Request(url, { headers })');
  if (request.method === 'HEAD') return new Response(null, { headers: HEADERS });
  // Only this status keeps `EventSource` from asking again.
  if (lastIdOf(request) === ENDED) return new Response(null, { status: 204, headers: HEADERS });
  const strategy = new ByteLengthQueuingStrategy({ highWaterMark: BUFFER_BYTES });
  // A browser would come back on the same connection, and the server could never close.
  const headers = isShuttingDown() ? { ...HEADERS, connection: 'close' } : HEADERS;
  return new Response(new ReadableStream(new EventWriter(request, follow, log), strategy), { headers });
}

function lastIdOf({ headers, url }: Request): string | null {
  return headers.get('last-event-id') || new URL(url).searchParams.get('after') || null;
}

class EventWriter {
  /** Its signal stops following the server's once nothing refers to the request. */
  readonly #request: Request;
  readonly #follow: Follow;
  readonly #log: Log;
  readonly #encoder = new TextEncoder();
  #after: string | null;
  /** Null before the start and after the end. */
  #controller: ReadableStreamDefaultController<Uint8Array> | null = null;
  #subscription: Subscription | null = null;
  #heartbeat: NodeJS.Timeout | undefined;

  constructor(request: Request, follow: Follow, log: Log) {
    this.#log = log;
    this.#request = request;
    this.#follow = follow;
    this.#after = lastIdOf(request);
  }

  start(controller: ReadableStreamDefaultController<Uint8Array>): void {
    const { signal } = this.#request;
    if (signal.aborted) return controller.close();
    this.#controller = controller;
    // Many servers send the headers only with the first bytes.
    this.#send(`retry: ${RECONNECT_MS}\n\n`);
    this.#subscribe();
    if (this.#controller === null) return;
    this.#heartbeat = setInterval(() => this.#room > 0 && this.#send(':\n\n'), HEARTBEAT_MS).unref();
    signal.addEventListener('abort', () => this.#end()?.close(), { once: true });
  }

  pull(): void {
    try {
      if (this.#subscription === null && this.#room > BUFFER_BYTES / 2) this.#subscribe();
    } catch (error) {
      this.#fail(error);
    }
  }

  cancel(): void {
    this.#end();
  }

  get #room(): number {
    return this.#controller?.desiredSize ?? 0;
  }

  #subscribe(): void {
    this.#subscription = this.#follow(this.#after).subscribe({
      next: (item) => {
        this.#after = item.id;
        // A browser remembers the id of an event without data, and dispatches nothing.
        this.#send(`id: ${item.id}\n${item.type === 'start' ? '' : `data: ${JSON.stringify(item)}\n`}\n`);
        if (item.type === 'ended') this.#end()?.close();
        else if (this.#room <= 0) this.#unsubscribe();
      },
      error: (error: unknown) => this.#fail(error),
      complete: () => this.#end()?.close(),
    });
  }

  /** The status is sent already, and a body that fails ends some servers. The cause is not for the browser. */
  #fail(error: unknown): void {
    this.#log('warn', `streamResponse cannot read its stream: ${messageOf(error)}`);
    this.#send(
      `event: error\ndata: ${JSON.stringify({ error: "the stream cannot be read: see the server's log" })}\n\n`,
    );
    this.#end()?.close();
  }

  #unsubscribe(): void {
    this.#subscription?.unsubscribe();
    this.#subscription = null;
  }

  #send(text: string): void {
    this.#controller?.enqueue(this.#encoder.encode(text));
  }

  /** @returns the controller, the first time */
  #end(): ReadableStreamDefaultController<Uint8Array> | null {
    const controller = this.#controller;
    this.#controller = null;
    this.#unsubscribe();
    clearInterval(this.#heartbeat);
    return controller;
  }
}
