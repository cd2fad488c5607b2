/**
 * The `webhook` handler: posts each event to a URL, as a CloudEvent.
 *
 *     { "use": "webhook", "options": { "url": "https://billing.example/events" }, "retry": { "attempts": 20 } }
 *
 * | answer | what happens |
 * |---|---|
 * | 2xx | the event is handled |
 * | 408, 425, 429, 5xx, a timeout, a failed connection | tried again as the pipeline's `retry` says, and not before the answer's `retry-after` |
 * | 410 | the event and all later ones become dead letters; nothing more is sent |
 * | any other | the event becomes a dead letter |
 *
 * After `breakerFailures` failures in a row, events fail at once for `breakerMs` and wait for their retry; then one is let through. So
 * set `retry.attempts` to more than an outage may take. At least once: if an answer is lost, the event is sent again, under the same
 * `source` and `id`.
 */

import { request as requestHttp } from 'node:http';
import { request as requestHttps } from 'node:https';
import {
  type CloudEvent,
  checked,
  defineHandler,
  fields,
  NonRetryableError,
  number,
  oneOf,
  RetryLaterError,
  record,
  text,
  writeBinary,
  writeStructured,
} from 'threadkeeper/plugin';

const options = fields({
  /** Name and password in it are sent as basic authentication. */
  url: checked(text(), urlFault),
  /** CloudEvents' mode. */
  mode: oneOf(['binary', 'structured'], 'binary'),
  /** Name to value; they replace those of the event. */
  headers: checked(record(text()), headersFault),
  /** Milliseconds for each event; the handler's own `timeoutMs` must be longer. */
  timeoutMs: number({ min: 1, max: 2 ** 31 - 1, whole: true, otherwise: 10_000 }),
  /** Failures in a row that open the breaker; 0: no breaker. */
  breakerFailures: number({ min: 0, max: 1_000_000, whole: true, otherwise: 5 }),
  /** How long it stays open, in milliseconds. */
  breakerMs: number({ min: 1, max: 2 ** 31 - 1, whole: true, otherwise: 10_000 }),
});

const OWN_HEADERS = { accept: '*/*', 'user-agent': 'threadkeeper' };

/** Answers below 500 after which the same request may succeed later. */
const TRY_AGAIN = new Set([408, 425, 429]);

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
      async handle(event) {
        if (isGone) throw new NonRetryableError(`${place} has answered 410: nothing more is sent there`);
        const status = await guard(place, () => breaker.call(() => deliver(event)));
        isGone = status === 410;
        if (status >= 300) throw new NonRetryableError(`${place} answered ${status}`);
        return undefined;
      },
    };

    /** @returns a final status @throws Error for what another attempt may solve, which counts for the breaker */
    async function deliver(event: CloudEvent): Promise<number> {
      const message = write(event);
      const all = new Headers(message.headers);
      for (const [name, value] of own) all.set(name, value);
      const { status, retryAfter } = await post(target, {
        headers: all,
        body: message.body,
        signal: AbortSignal.timeout(timeoutMs),
      });
      if (status < 500 && !TRY_AGAIN.has(status)) return status;
      const waitMs = retryAfter === undefined ? null : waitOf(retryAfter, clock.now());
      throw waitMs === null ? new Error(`answered ${status}`) : new RetryLaterError(`answered ${status}`, waitMs);
    }
  },
});

interface PostRequest {
  readonly headers: Headers;
  readonly body: Buffer;
  readonly signal: AbortSignal;
}

interface PostAnswer {
  readonly status: number;
  readonly retryAfter: string | undefined;
}

/**
 * Resolves with the head of the answer and drops its body. Follows no redirects, and its signal is the only deadline: `fetch` always
 * gives up after 300 seconds.
 */
function post(target: URL, { headers, body, signal }: PostRequest): Promise<PostAnswer> {
  const request = target.protocol === 'https:' ? requestHttps : requestHttp;
  return new Promise((resolve, reject) => {
    const asked = request(target, { method: 'POST', headers: Object.fromEntries(headers), signal });
    asked.on('response', (response) => {
      response.on('error', () => {}).resume();
      resolve({ status: response.statusCode ?? 0, retryAfter: response.headers['retry-after'] });
    });
    asked.on('error', (error) => {
      // The receiver closed an idle connection just when it was reused: a new one will work.
      const isStale = asked.reusedSocket && 'code' in error && error.code === 'ECONNRESET';
      if (isStale && !signal.aborted) resolve(post(target, { headers, body, signal }));
      else reject(error);
    });
    asked.end(body);
  });
}

/** `retry-after` in milliseconds: it has seconds or a date. Null if it has neither. */
function waitOf(retryAfter: string, nowMs: number): number | null {
  if (/^\d+$/.test(retryAfter)) return Number(retryAfter) * 1000;
  const atMs = Date.parse(retryAfter);
  return Number.isNaN(atMs) ? null : Math.max(0, atMs - nowMs);
}

class OpenBreakerError extends Error {}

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

  async call<Result>(act: () => Promise<Result>): Promise<Result> {
    if (performance.now() < this.#openUntilMs) throw new OpenBreakerError();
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

function headersFault(headers: Readonly<Record<string, string>>): string | null {
  try {
    new Headers(headers);
    return null;
  } catch {
    return 'names and values that HTTP allows in headers';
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

async function guard<Result>(place: string, call: () => Promise<Result>): Promise<Result> {
  try {
    return await call();
  } catch (cause) {
    if (cause instanceof OpenBreakerError) throw new Error(`${place} has failed too often: no requests for a while`);
    const message = `${place}: ${reasonOf(cause)}`;
    if (cause instanceof RetryLaterError) throw new RetryLaterError(message, cause.retryAfterMs, { cause });
    throw new Error(message, { cause });
  }
}

function reasonOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  if (error.cause instanceof Error && error.cause.name === 'TimeoutError') return 'no answer in time';
  // A host with several addresses fails with one error for each, and no message of its own.
  return error instanceof AggregateError ? error.errors.map(reasonOf).join(', ') : error.message;
}
