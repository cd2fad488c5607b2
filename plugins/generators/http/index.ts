/**
 * The `http` generator: receives events by HTTP POST.
 *
 *     { "use": "http", "options": { "port": 8080, "path": "/readings" } }
 *
 *     curl -d '{"celsius":21.5}' -H 'content-type: application/json' http://127.0.0.1:8080/readings
 *
 * [Events over HTTP](generators.md#receive-events-over-http) is the guide. A CloudEvent sent as `application/json` becomes the data of a new event. JSON is decoded with
 * the charset in its content type, or else as UTF-8. A byte order mark overrides both. Bodies may be gzipped. The CloudEvents validation handshake (OPTIONS) is
 * supported. The headers `traceparent`, `tracestate` and `baggage` are copied to events without a trace.
 *
 * | status | meaning |
 * |---|---|
 * | 204 | all events of the request are in the topic, and on disk if the topic is durable |
 * | 400, 415 | the body cannot be parsed, or does not match the topic's schema. The response says why, and no event was published |
 * | 401 | the token or the signature is missing or wrong |
 * | 403 | the request has an `origin` header, as a web page's has, that is not in `origins`. With `token` or `signature`, any origin may send |
 * | 404, 405 | wrong path or method |
 * | 408 | the client sent nothing for 30 seconds |
 * | 413 | the body is larger than `bodyBytesMax` |
 * | 503 | requests exceed `waitingMax` or `bufferBytesMax`, the pipeline is paused, the disk is full, or the process is stopping. Retry after `retry-after` |
 * | 504 | with [`acknowledge`](backups.md#lose-nothing-that-was-acknowledged), the backup did not get the events within 30 seconds. Their outcome is unknown |
 *
 * Clients retry, so give your events ids, and set the topic's `dedupeMs`.
 *
 * It listens before `start` prints `ready`. If its port is in use, `status` and `/readyz` report that, and it retries at least every 5
 * seconds.
 *
 * The content type says what the body is. Other types, such as `multipart/form-data`, get 415.
 *
 * | content type | the body is |
 * |---|---|
 * | `application/cloudevents+json`, `application/cloudevents-batch+json` | an event; an array of events |
 * | any, with `ce-` headers | the data. The attributes are in the headers |
 * | `application/json`, `text/json`, other `+json` types | the data of one event, or an array with the data of several |
 * | `application/x-ndjson`, `application/ndjson`, `application/jsonl`, `application/jsonlines` | the data of one event per line |
 * | `application/x-www-form-urlencoded` | an object of strings, with an array for a repeated name. JSON is parsed, also in a single field `payload` |
 * | `text/plain` | a string. A JSON object or array is parsed |
 *
 * With `reply`, a request must hold one event. Its `Idempotency-Key`, of up to 255 characters, becomes the event's `id`
 * unless the event has one. All senders share these keys. A repeated key with other data, another type or another
 * partition key gets 422.
 */

import { once } from 'node:events';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import {
  type AnsweredEvents,
  backoffMs,
  checked,
  defineGenerator,
  fields,
  flag,
  list,
  markAsOwn,
  messageOf,
  number,
  optional,
  type StepContext,
  text,
} from 'threadkeeper/plugin';
import { headerNames } from './attributes.ts';
import { limitConnections } from './connections.ts';
import { Gate } from './gate.ts';
import { IngestQueue } from './ingest-queue.ts';
import { signatureRules } from './signature.ts';

const BACKOFF = { delayMs: 100, maxDelayMs: 5000 };
/** How long senders that are rejected at shutdown have to receive their response. */
const FAREWELL_MS = 1000;
const HEAD_WITHIN_MS = 60_000;

const options = fields({
  /** Port to listen on. 0: any free port, which is logged. */
  port: number({ min: 0, max: 65_535, whole: true }),
  /** Address to listen on. */
  host: text('127.0.0.1'),
  /** Path of the URL. */
  path: checked(text('/'), (path) => (path.startsWith('/') ? null : 'a path that begins with /')),
  /** Event type for plain data. */
  type: text('http'),
  /** Require the header `authorization: Bearer <token>`, or `?access_token=<token>` in the URL. By default, any program that reaches the port can send events. */
  token: optional(text()),
  /** `{ secret, header, algorithm }`: require an HMAC of the raw body in that header, in hex or base64. The algorithm is `sha256` (default), `sha1` or `sha512`. */
  signature: optional(signatureRules()),
  /** The web pages that may send events, such as `https://shop.example`. They also get the CORS headers that a browser needs. */
  origins: list(checked(text(), originFault)),
  /** Request headers to copy to the events. `X-GitHub-Event` becomes the attribute `xgithubevent`. */
  headers: headerNames(),
  /** Part of the event to use as its key, such as `data.customer`. */
  key: optional(text()),
  /** Part to use as the id of events that have none, such as `data.id` or `xgithubdelivery`. */
  id: optional(text()),
  /** Respond with the handler's `reply`, once it is committed. */
  reply: flag(false),
  /** The pipeline that replies, if this one has no handler and several others handle the topic. */
  replyFrom: optional(text()),
  /** How long to wait for the reply before responding with 504. */
  replyTimeoutMs: number({ min: 1, max: 3_600_000, whole: true, otherwise: 30_000 }),
  /** Maximum body size, after decompression. */
  bodyBytesMax: number({ min: 1, max: 64 * 1024 * 1024, whole: true, otherwise: 1024 * 1024 }),
  /** Maximum number of requests that wait while the topic is full. */
  waitingMax: number({ min: 1, max: 1_000_000, whole: true, otherwise: 1024 }),
  /**
   * Memory for requests that wait while the topic is full, in decompressed bytes. Bodies that are still arriving may use the same amount
   * again.
   */
  bufferBytesMax: number({ min: 1, max: 2 ** 32, whole: true, otherwise: 32 * 1024 * 1024 }),
  /**
   * How long an idle connection stays open. 0: one request per connection. Behind a load balancer, it must exceed the balancer's idle
   * timeout.
   */
  keepAliveMs: number({ min: 0, max: 3_600_000, whole: true, otherwise: 5000 }),
});

type Options = NonNullable<(typeof options)['~standard']['types']>['output'];

export default defineGenerator({
  name: 'http',
  instances: 'one-per-process',
  options,
  async generate(settings, context) {
    const server = new EventServer(settings, context);
    await server.listen();
    return server;
  },
});

/** Some senders of CloudEvents name a bare host as their origin. */
function originFault(origin: string): string | null {
  return /^(?:[a-z][\w+.-]*:\/\/)?[^/*\s]+$/i.test(origin)
    ? null
    : 'an origin such as https://shop.example, without a path or *';
}

/** Iterating over it yields the events that it receives. */
class EventServer implements AsyncIterable<AnsweredEvents> {
  readonly #options: Options;
  readonly #context: StepContext;
  readonly #queue: IngestQueue;
  readonly #server: Server;
  #isPulled = false;

  constructor(options: Options, context: StepContext) {
    this.#options = options;
    this.#context = context;
    this.#queue = new IngestQueue(options);
    const gate = new Gate(options, this.#queue, context);
    const admit = (request: IncomingMessage, response: ServerResponse): void => void gate.admit(request, response);
    const { keepAliveMs } = options;
    // A slow sender may take its time for the body; `Bodies` disconnects silent ones.
    const timeouts = { requestTimeout: 0, headersTimeout: HEAD_WITHIN_MS, keepAliveTimeout: keepAliveMs };
    this.#server = markAsOwn(createServer(timeouts, admit)).on('checkContinue', admit);
    limitConnections(this.#server, context.log);
    // A connection that cannot be accepted, for lack of file descriptors for instance, must not end the server.
    this.#server.on('error', () => {});
    if (keepAliveMs === 0) this.#server.maxRequestsPerSocket = 1;
    context.signal.addEventListener('abort', this.#stop, { once: true });
  }

  /** Tries once. @throws the system error if there is no `report` */
  async listen(): Promise<void> {
    const { host, port } = this.#options;
    const { report, signal } = this.#context;
    try {
      this.#server.listen({ host, port });
      await once(this.#server, 'listening');
    } catch (error) {
      if (report === undefined) throw error;
      const reason = messageOf(error);
      report({ state: 'failing', detail: `cannot listen at ${host}:${port}: ${reason}; retrying` });
      return;
    }
    report?.({ state: 'ok' });
    if (signal.aborted) this.#stop();
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<AnsweredEvents> {
    const { clock, log, signal } = this.#context;
    this.#isPulled = true;
    try {
      for (let failures = 1; !this.#server.listening; failures += 1) {
        await clock.wait(backoffMs(BACKOFF, failures), signal);
        await this.listen();
      }
      // Not earlier: programs expect `ready` to be the first line of `start`.
      log.info(`http: events at ${this.#url}`);
      for (let batch = await this.#queue.take(); batch !== null; batch = await this.#queue.take()) {
        yield { events: batch.events, refused: batch.refused };
        // The runtime asks for more once these are in the topic, or refused.
        batch.taken();
      }
    } finally {
      signal.removeEventListener('abort', this.#stop);
      this.#close();
    }
  }

  get #url(): string {
    const { address, port, family } = this.#server.address() as AddressInfo;
    return `http://${family === 'IPv6' ? `[${address}]` : address}:${port}${this.#options.path}`;
  }

  /** A yielded batch still needs its response. Without a consumer, no batch is pending. */
  readonly #stop = (): void => {
    this.#queue.stop();
    if (!this.#isPulled) this.#close();
  };

  #close(): void {
    this.#queue.close();
    this.#server.close();
    this.#server.closeIdleConnections();
    // Handlers outlive the generator, and may still reply.
    const { reply, replyTimeoutMs } = this.#options;
    setTimeout(() => this.#server.closeAllConnections(), FAREWELL_MS + (reply ? replyTimeoutMs : 0)).unref();
  }
}
