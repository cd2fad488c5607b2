/**
 * The `webhook` handler: posts each event to a URL, as a CloudEvent.
 *
 *     { "use": "webhook", "options": { "url": "https://billing.example/events" }, "retry": { "attempts": 20 } }
 *
 * | response | what happens |
 * |---|---|
 * | 2xx | the event is handled |
 * | 502, 503, 504, a failed connection | the receiver is unavailable: the event waits without using up attempts, for up to `retry.unavailableMs` |
 * | 408, 425, 429, other 5xx, a timeout | the event is retried |
 * | 410 | the event and all later ones become dead letters; nothing more is sent |
 * | any other | the event becomes a dead letter |
 *
 * Retries respect the response's `retry-after`. After `breakerFailures` consecutive failures, a circuit breaker opens: nothing is sent
 * for `breakerMs`, and then one request is let through. Events wait without using up attempts. Delivery is at least once: if a response
 * is lost, the event is sent again with the same `source` and `id`. So is a redriven dead letter, unless you have edited it. An event's
 * trace context is sent in the headers `traceparent`, `tracestate` and `baggage`.
 */

import { type ClientRequest, request as requestHttp } from 'node:http';
import { request as requestHttps } from 'node:https';
import {
  type CloudEvent,
  checked,
  defineHandler,
  fields,
  messageOf,
  NonRetryableError,
  number,
  oneOf,
  RetryLaterError,
  record,
  text,
  UnavailableError,
  writeBinary,
  writeStructured,
} from 'threadkeeper/plugin';

const options = fields({
  /** The URL to post to. A user name and password in it are sent as Basic authentication. */
  url: checked(text(), urlFault),
  /** The CloudEvents content mode. */
  mode: oneOf(['binary', 'structured'], 'binary'),
  /** Additional headers. They override the event's headers of the same name. */
  headers: checked(record(text()), headersFault),
  /** Timeout for each event. The handler's own `timeoutMs` must be longer. */
  timeoutMs: number({ min: 1, max: 2 ** 31 - 1, whole: true, otherwise: 10_000 }),
  /** Consecutive failures that open the circuit breaker. 0: no circuit breaker. */
  breakerFailures: number({ min: 0, max: 1_000_000, whole: true, otherwise: 5 }),
  /** How long the circuit breaker stays open. */
  breakerMs: number({ min: 1, max: 2 ** 31 - 1, whole: true, otherwise: 10_000 }),
});

const OWN_HEADERS = { accept: '*/*', 'user-agent': 'threadkeeper' };

/** Status codes below 500 that are worth retrying. */
const TRY_AGAIN = new Set([408, 425, 429]);
/** What the receiver, or a proxy in front of it, responds while the receiver is down. */
const OUTAGES = new Set([502, 503, 504]);

export default defineHandler({
  name: 'webhook',
  options,
  create({ url, mode, headers, timeoutMs, breakerFailures, breakerMs }, { clock }) {
    const target = new URL(url);
    const own = new Headers({ ...OWN_HEADERS, ...takeCredentials(target) });
    for (const [name, value] of Object.entries(headers)) own.set(name, value);
    const breaker = new Breaker(breakerFailures === 0 ? Infinity : breakerFailures, breakerMs);
    const write = mode === 'binary' ? writeBinary : writeStructured;
    // Messages omit path and query: many services put a token there.
    const place = target.origin;
    let isGone = false;
    return {
      async handle(event, { signal }) {
        if (isGone) throw new NonRetryableError(`${place} has answered 410: nothing more is sent there`);
        const { headers: ofEvent, body } = write(withFirstId(event));
        const request = { headers: new Headers(ofEvent), body, signal };
        for (const [name, value] of own) request.headers.set(name, value);
        const status = await breaker.call(place, () => deliver(request));
        isGone ||= status === 410;
        if (status >= 300) throw new NonRetryableError(`${place} answered ${status}`);
        return undefined;
      },
    };

    /** @returns a final status @throws Error for what a retry may solve, which counts for the breaker */
    async function deliver(request: PostRequest): Promise<number> {
      const { status, retryAfter } = await post(target, request, AbortSignal.timeout(timeoutMs));
      if (status < 500 && !TRY_AGAIN.has(status)) return status;
      const message = `${place}: answered ${status}`;
      const waitMs = retryAfter === undefined ? null : waitOf(retryAfter, clock.now());
      if (OUTAGES.has(status)) throw new UnavailableError(message, { retryAfterMs: waitMs ?? 0 });
      if (waitMs === null) throw new Error(message);
      throw Object.assign(new RetryLaterError(message, waitMs), { rateLimited: status === 429 });
    }
  },
});

/** A redrive gives an event a new id. But the receiver may have handled the first request, and knows it by the id that it had then. */
function withFirstId(event: CloudEvent): CloudEvent {
  const { id, redriveof, redrives, redriveedit } = event;
  // A handler may have copied these attributes to another event.
  if (typeof redriveof !== 'string' || id !== `${redriveof}~r${redrives}`) return event;
  return { ...event, id: redriveedit === undefined ? redriveof : `${redriveof}~r${redriveedit}` };
}

interface PostRequest {
  readonly headers: Headers;
  readonly body: Buffer;
  /** The delivery's signal. */
  readonly signal: AbortSignal | undefined;
}

interface PostAnswer {
  readonly status: number;
  readonly retryAfter: string | undefined;
}

/**
 * Resolves with the head of the response and drops its body. Follows no redirects, and has no deadline of its own: `fetch` always
 * gives up after 300 seconds.
 */
function post(target: URL, sent: PostRequest, timeout: AbortSignal): Promise<PostAnswer> {
  const { headers, body, signal } = sent;
  const request = target.protocol === 'https:' ? requestHttps : requestHttp;
  return new Promise((resolve, reject) => {
    signal?.throwIfAborted();
    const asked = request(target, { method: 'POST', headers: Object.fromEntries(headers), signal: timeout });
    const abort = (): void => void asked.destroy(new Error('aborted'));
    signal?.addEventListener('abort', abort, { once: true });
    asked.on('close', () => signal?.removeEventListener('abort', abort));
    const isConnected = followConnection(asked);
    asked.on('response', (response) => {
      response.on('error', () => {}).resume();
      resolve({ status: response.statusCode ?? 0, retryAfter: response.headers['retry-after'] });
    });
    asked.on('error', (cause) => {
      const code = 'code' in cause ? String(cause.code) : '';
      if (signal?.aborted === true) return reject(signal.reason);
      // The receiver closed an idle connection just when it was reused: a new one will work.
      if (asked.reusedSocket && code === 'ECONNRESET' && !timeout.aborted) return resolve(post(target, sent, timeout));
      // A receiver that is slow or does not speak HTTP still counts as reachable.
      const isThere = timeout.aborted ? isConnected() : code.startsWith('HPE_');
      const message = `${target.origin}: ${timeout.aborted ? 'no answer in time' : messageOf(cause)}`;
      reject(isThere ? new Error(message, { cause }) : new UnavailableError(message, { cause }));
    });
    asked.end(body);
  });
}

/** @returns whether the request has had a connection, which a destroyed socket no longer shows */
function followConnection(request: ClientRequest): () => boolean {
  let isConnected = false;
  const connected = (): void => {
    isConnected = true;
  };
  request.once('socket', (socket) => (socket.connecting ? socket.once('connect', connected) : connected()));
  return () => isConnected;
}

/** `retry-after` in milliseconds: it has seconds or a date. Null if it has neither. */
function waitOf(retryAfter: string, nowMs: number): number | null {
  if (/^\d+$/.test(retryAfter)) return Number(retryAfter) * 1000;
  const atMs = Date.parse(retryAfter);
  return Number.isNaN(atMs) ? null : Math.max(0, atMs - nowMs);
}

/** A circuit breaker. It uses the machine's time, as timeouts do: the receiver does not live on a virtual clock. */
class Breaker {
  readonly #failuresMax: number;
  readonly #openMs: number;
  #failures = 0;
  #openUntilMs = Number.NEGATIVE_INFINITY;

  constructor(failuresMax: number, openMs: number) {
    this.#failuresMax = failuresMax;
    this.#openMs = openMs;
  }

  /** @throws UnavailableError while it is open */
  async call<Result>(place: string, act: () => Promise<Result>): Promise<Result> {
    const retryAfterMs = Math.ceil(this.#openUntilMs - performance.now());
    if (retryAfterMs > 0)
      throw new UnavailableError(`${place} has failed too often: no requests for a while`, { retryAfterMs });
    if (this.#failures >= this.#failuresMax) this.#open();
    try {
      const result = await act();
      this.#failures = 0;
      this.#openUntilMs = Number.NEGATIVE_INFINITY;
      return result;
    } catch (error) {
      this.#failures += 1;
      if (this.#failures >= this.#failuresMax) this.#open();
      throw error;
    }
  }

  #open(): void {
    this.#openUntilMs = performance.now() + this.#openMs;
  }
}

function urlFault(url: string): string | null {
  return URL.canParse(url) && /^https?:$/.test(new URL(url).protocol) ? null : 'an http or https address';
}

const VALID_HEADERS = 'names and values that HTTP allows in headers';

function headersFault(headers: Readonly<Record<string, string>>): string | null {
  for (const [index, [name, value]] of Object.entries(headers).entries()) {
    // The error of `Headers` quotes what it refuses, which may be a secret.
    if (!isHeader(name, '')) return `${VALID_HEADERS} (header ${index + 1} has an invalid name)`;
    if (!isHeader(name, value)) return `${VALID_HEADERS} (${name} has an invalid character in its value)`;
  }
  return null;
}

function isHeader(name: string, value: string): boolean {
  try {
    new Headers([[name, value]]);
    return true;
  } catch {
    return false;
  }
}

/** Removes name and password from the address, so that no message shows them. */
function takeCredentials(target: URL): Readonly<Record<string, string>> {
  const { username, password } = target;
  if (username === '' && password === '') return {};
  target.username = '';
  target.password = '';
  const pair = `${decodeURIComponent(username)}:${decodeURIComponent(password)}`;
  return { authorization: `Basic ${Buffer.from(pair).toString('base64')}` };
}
