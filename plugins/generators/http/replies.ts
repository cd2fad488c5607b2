/** Answers a sender with the handler's reply to its event. */

import { randomUUID } from 'node:crypto';
import type { IncomingHttpHeaders, ServerResponse } from 'node:http';
import { type EventInit, RequestError, type StepContext } from 'threadkeeper/plugin';
import { Refusal } from './refusal.ts';

export interface ReplyRules {
  readonly reply: boolean;
  readonly replyFrom: string | null;
  readonly replyTimeoutMs: number;
}

/** Never 503, which tells the sender that the event was not taken. */
const STATUS: Readonly<Record<RequestError['reason'], number>> = {
  'dead-letter': 422,
  skipped: 422,
  expired: 422,
  filtered: 422,
  failed: 422,
  duplicate: 409,
  cancelled: 409,
  conflict: 422,
  timeout: 504,
  closed: 504,
};

const IDEMPOTENCY_KEY_MAX = 255;

/** The IETF draft puts the key in quotes, and most clients do not. @throws Refusal */
function idempotencyKeyIn(headers: IncomingHttpHeaders): string | null {
  const key = String(headers['idempotency-key'] ?? '').replace(/^"(.*)"$/, '$1');
  if (key.length > IDEMPOTENCY_KEY_MAX)
    throw new Refusal(400, `expected an Idempotency-Key of up to ${IDEMPOTENCY_KEY_MAX} characters`);
  return key === '' ? null : key;
}

/** What code has thrown can hold anything, such as a database's error. A handler writes its later replies for the caller. */
function isThrown({ reason, cause }: RequestError): boolean {
  return reason === 'dead-letter' || reason === 'skipped' || (reason === 'failed' && cause !== undefined);
}

export class Replies {
  readonly #rules: ReplyRules;
  readonly #request: NonNullable<StepContext['request']>;
  readonly #signal: AbortSignal;
  readonly #log: StepContext['log'];

  constructor(rules: ReplyRules, { request, signal, log }: StepContext) {
    if (request === undefined) throw new Error('the option reply needs a pipeline with a handler');
    this.#rules = rules;
    this.#request = request;
    this.#signal = signal;
    this.#log = log;
  }

  /** @param publish  resolves once the event is in the topic  @throws Refusal */
  async ask(
    events: readonly EventInit[],
    headers: IncomingHttpHeaders,
    publish: (events: readonly EventInit[]) => Promise<void>,
  ): Promise<unknown> {
    const [event] = events;
    if (event === undefined || events.length > 1)
      throw new Refusal(400, `expected one event to reply to, found ${events.length}`);
    const { replyFrom, replyTimeoutMs: timeoutMs } = this.#rules;
    const key = idempotencyKeyIn(headers);
    const asked = { ...event, id: event.id ?? key ?? randomUUID() };
    const onDuplicate = key === null ? undefined : 'reply';
    let sending = Promise.resolve();
    const send = (request: EventInit): Promise<void> => {
      sending = publish([request]);
      return sending;
    };
    try {
      const options = { pipeline: replyFrom ?? undefined, timeoutMs, onDuplicate, mustMatch: true } as const;
      return await this.#request(asked, options, send);
    } catch (error) {
      // An event that still waits for room counts against the limits, and may yet be refused.
      await sending;
      throw error instanceof RequestError ? this.#refusalOf(error, asked.id) : error;
    }
  }

  #refusalOf(error: RequestError, id: string): Refusal {
    if (!isThrown(error)) return new Refusal(STATUS[error.reason], error.message);
    this.#log.warn(`http: event ${id}: ${error.message}`);
    return new Refusal(STATUS[error.reason], `event ${id} failed: the server's log says why`);
  }

  send(response: ServerResponse, reply: unknown): void {
    // The server has closed its idle connections already.
    if (this.#signal.aborted) response.setHeader('connection', 'close');
    if (reply === undefined) return void response.writeHead(204).end();
    const text = `${JSON.stringify(reply)}\n`;
    response
      .writeHead(200, { 'content-type': 'application/json', 'content-length': Buffer.byteLength(text) })
      .end(text);
  }
}
