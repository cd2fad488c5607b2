/**
 * Checks each request (sender, signature, size, content, the topic's schema) and puts valid ones into the queue.
 *
 * If the headers already rule out a request, it is refused before its body is read. CloudEvents' validation handshake (OPTIONS), in which a
 * sender asks for permission to deliver, is answered with yes: the token decides later.
 * Source: CloudEvents specification 1.0.2, "HTTP 1.1 Web Hooks for Event Delivery", sections 3 and 4.
 */

import { hash, timingSafeEqual } from 'node:crypto';
import type { IncomingHttpHeaders, IncomingMessage, ServerResponse } from 'node:http';
import { type EventInit, HttpEventError, messageOf, readHttpEvents, type StepContext } from 'threadkeeper/plugin';
import { type AttributeRules, Attributes } from './attributes.ts';
import { Bodies, type BodyLimits } from './bodies.ts';
import type { IngestQueue, IngestResult } from './ingest-queue.ts';
import { noRoom, Refusal, refuse } from './refusal.ts';
import { Replies, type ReplyRules } from './replies.ts';
import { checkSignature, type SignatureRules } from './signature.ts';

interface GateRules extends BodyLimits, AttributeRules, ReplyRules {
  readonly path: string;
  readonly type: string;
  readonly token: string | null;
  readonly signature: SignatureRules | null;
  readonly origins: readonly string[];
}

const METHODS = 'POST, OPTIONS';
const NOT_TAKEN = 'the pipeline is paused or stopping, or its topic has no room';
/** The approximate memory overhead of an event. A body of many tiny values grows a hundredfold. */
const EVENT_BYTES = 256;

export class Gate {
  readonly #rules: GateRules;
  readonly #queue: IngestQueue;
  readonly #bodies: Bodies;
  readonly #attributes: Attributes;
  readonly #faultsOf: StepContext['faultsOf'];
  readonly #untilBackedUp: StepContext['untilBackedUp'];
  readonly #secret: Buffer | null;
  readonly #replies: Replies | null;

  constructor(rules: GateRules, queue: IngestQueue, context: StepContext) {
    const { faultsOf, log } = context;
    this.#replies = rules.reply ? new Replies(rules, context) : null;
    this.#rules = rules;
    this.#queue = queue;
    this.#bodies = new Bodies(rules);
    this.#attributes = new Attributes(rules, log);
    this.#faultsOf = faultsOf;
    this.#untilBackedUp = context.untilBackedUp;
    this.#secret = rules.token === null ? null : digest(rules.token);
  }

  async admit(request: IncomingMessage, response: ServerResponse): Promise<void> {
    try {
      this.#checkPath(request);
      this.#shareWithPage(request, response);
      if (request.method === 'OPTIONS') return allow(request, response);
      this.#checkHead(request);
      if (request.headers.expect !== undefined) response.writeContinue();
      const sent = await this.#bodies.receive(request);
      const { signature, type } = this.#rules;
      if (signature !== null) checkSignature(signature, request.headers, sent);
      // Other requests may have filled the queue while the body arrived.
      if (!this.#queue.hasRoom) throw noRoom();
      const body = this.#bodies.unpack(request, sent);
      const events = this.#attributes.addTo(readHttpEvents(request.headers, body, { type }), request.headers);
      const bytes = body.length + events.length * EVENT_BYTES;
      const replies = this.#replies;
      if (replies !== null) {
        const asking = () => replies.ask(events, request.headers, (request) => this.#publish(request));
        return replies.send(response, await this.#queue.within(bytes, asking));
      }
      await this.#queue.within(bytes, async () => {
        await this.#publish(events);
        // Never 503, which tells the sender that the events were not taken.
        await this.#untilBackedUp?.().catch((error: unknown) => Promise.reject(new Refusal(504, messageOf(error))));
      });
      response.writeHead(204).end();
    } catch (error) {
      refuse(request, response, refusalOf(error));
    }
  }

  async #publish(events: readonly EventInit[]): Promise<void> {
    const faults = (await this.#faultsOf?.(events)) ?? [];
    const wrong = faults.findIndex((fault) => fault !== null);
    if (wrong !== -1) throw new Refusal(400, `event ${wrong + 1}: ${faults[wrong]}`);
    const outcome = await new Promise<IngestResult>((answer) => this.#queue.add({ events, answer }));
    if (outcome === 'refused') throw noRoom(NOT_TAKEN);
  }

  #checkPath({ url = '' }: IncomingMessage): void {
    const { path } = this.#rules;
    if (url.split('?', 1)[0] !== path) throw new Refusal(404, `send events to ${path}`);
  }

  #checkHead({ method, headers, url = '' }: IncomingMessage): void {
    const { token, signature } = this.#rules;
    if (method !== 'POST') throw new Refusal(405, 'send events by POST', { allow: METHODS });
    if (!this.#knows(tokensIn(headers, url))) {
      throw new Refusal(401, 'expected the token of this source', { 'www-authenticate': 'Bearer' });
    }
    // Any web page can make its visitor's browser post, also to a port that only that machine reaches.
    if (token === null && signature === null && headers.origin !== undefined && !this.#allows(headers.origin)) {
      throw new Refusal(403, `the origin ${headers.origin} is not allowed: add it to the option origins, or set token`);
    }
    if (!this.#queue.hasRoom) throw noRoom();
  }

  #allows(origin: string): boolean {
    return this.#rules.origins.some((allowed) => allowed.toLowerCase() === origin.toLowerCase());
  }

  /** A browser asks before it sends JSON to another origin, and hides the response unless it names that origin (CORS). */
  #shareWithPage({ headers }: IncomingMessage, response: ServerResponse): void {
    const { origin, 'access-control-request-headers': wanted } = headers;
    if (origin === undefined || !this.#allows(origin)) return;
    response.setHeader('access-control-allow-origin', origin);
    if (wanted !== undefined) response.setHeader('access-control-allow-headers', wanted);
  }

  /** Compares digests, so that the time it takes reveals neither the length nor the content of the token. */
  #knows(tokens: readonly string[]): boolean {
    const secret = this.#secret;
    return secret === null || tokens.some((token) => timingSafeEqual(secret, digest(token)));
  }
}

/** From the header and from the query, which therefore must never reach a log or an event. */
function tokensIn({ authorization = '' }: IncomingHttpHeaders, url: string): readonly string[] {
  const query = /\?(.*)/.exec(url)?.[1] ?? '';
  // People paste tokens in base64 without escaping their plus signs.
  const inQuery = [query, query.replaceAll('+', '%2B')].map((text) => new URLSearchParams(text).get('access_token'));
  return [/^bearer +(.*)$/i.exec(authorization)?.[1], ...inQuery].filter((token) => typeof token === 'string');
}

function digest(text: string): Buffer {
  return hash('sha256', text, 'buffer');
}

function allow({ headers }: IncomingMessage, response: ServerResponse): void {
  const origin = headers['webhook-request-origin'];
  if (origin !== undefined) response.setHeader('webhook-allowed-origin', origin);
  if (headers['webhook-request-rate'] !== undefined) response.setHeader('webhook-allowed-rate', '*');
  response.writeHead(200, { allow: METHODS, 'content-length': 0 }).end();
}

function refusalOf(error: unknown): Refusal {
  if (error instanceof Refusal) return error;
  return error instanceof HttpEventError ? new Refusal(error.status, error.message) : new Refusal(500, String(error));
}
