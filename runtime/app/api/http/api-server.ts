/**
 * Responds to the HTTP API, on the page's port and on the socket for guests.
 *
 * The size of a request and the memory of all bodies are limited. A stream is produced only as fast as the client reads it. A wrong
 * password is answered after a pause.
 */

import type http from 'node:http';
import { setTimeout as pause } from 'node:timers/promises';
import { messageOf } from '../../../../core/kit/errors.ts';
import { EvictingBudget } from '../../../../core/kit/evicting-budget.ts';
import { parseJson, parseJsonInput } from '../../../../core/kit/json-text.ts';
import { decodeText } from '../../../../core/kit/saved-text.ts';
import type { UiSettings } from '../../../ensemble/settings.ts';
import type { AdminRequests } from '../../../kit/admin/admin-requests.ts';
import { monotonicMs } from '../../../kit/clock.ts';
import type { Log } from '../../../kit/logger.ts';
import { until } from '../../../kit/race-abort.ts';
import { sharedAbort } from '../../../kit/shared-abort.ts';
import { UnreadResponses } from '../../../kit/unread-responses.ts';
import type { Runtime } from '../../assembly/runtime.ts';
import { CALLER_HEADER, MOUNTED_PAGE } from '../../calls/link/messages.ts';
import { isBatchRoute } from '../../calls/link/request-batches.ts';
import { type Admission, admit, type PageHead, type Refusal } from './admission.ts';
import { answerCall, apiRefusal, describeProblem, openApi, statusOf } from './api-calls.ts';
import { withoutPrefix } from './proxy-prefix.ts';
import { attemptIn, RepeatedCalls } from './repeated-calls.ts';

/** Requests that wait for a handler or for the backup get this many more connections, so that they hold up no other call. */
export const WAITING_MAX = 8192;
/** How long `close` waits for the calls that have begun. */
export const LAST_CALLS_MS = 2000;
/** It has room for the largest publish: see publish-batches.ts. */
export const BODY_BYTES_MAX = 40 << 20;
/** For all bodies that are arriving. */
const BODIES_BYTES_MAX = 128 << 20;
/** What a chunk takes in memory beside its bytes. */
const CHUNK_BYTES = 256;
const WRONG_PASSWORD_MS = 500;
const API = '/api/';
/** One for all calls: a stack trace for each would cost more than its JSON. */
export const GONE = new Error('the client has gone');

interface ApiOptions {
  readonly ui: Pick<UiSettings, 'host' | 'password' | 'readOnly'>;
  /** Whether only this user's processes can connect. They need no password, and their changes are not logged. */
  readonly isTrusted: boolean;
  /** Resolves once the process can answer requests. */
  readonly runtime: () => Promise<Runtime>;
  /** Called once: where plugins have registered module hooks, each `import()` costs a round trip to the hooks' thread. */
  readonly loadRequests: () => Promise<AdminRequests<Runtime>>;
  /** Responds to paths outside the API. */
  readonly sendFile: (request: http.IncomingMessage, response: http.ServerResponse, path: string) => void;
  /** Called with the number of requests that wait for a handler or for the backup. */
  readonly onWaiting?: (count: number) => void;
  readonly log: Log;
}

export class ApiServer {
  readonly #options: ApiOptions;
  #requests: AdminRequests<Runtime> | null = null;
  /** An app without guests gets no request, and needs neither budget. */
  #usedBodies: EvictingBudget<http.IncomingMessage> | null = null;
  #usedUnread: UnreadResponses | null = null;
  /** The responses that are not sent in full. */
  readonly #open = new Set<http.ServerResponse>();
  /** Those that wait for a handler or for the backup. */
  readonly #waiting = new Set<http.ServerResponse>();
  readonly #repeats = new RepeatedCalls();
  #isClosing = false;

  constructor(options: ApiOptions) {
    this.#options = options;
  }

  /** Never rejects. */
  async answer(request: http.IncomingMessage, response: http.ServerResponse): Promise<void> {
    response.on('error', () => undefined); // the client has gone
    if (this.#isClosing) response.setHeader('connection', 'close');
    this.#open.add(response);
    response.once('close', () => this.#open.delete(response));
    try {
      await this.#route(request, response);
    } catch (error) {
      if (response.headersSent || response.destroyed) response.destroy();
      else sendJson(response, statusOf(error), describeProblem(error));
    }
    this.#unread.count(response);
  }

  get #bodies(): EvictingBudget<http.IncomingMessage> {
    this.#usedBodies ??= new EvictingBudget<http.IncomingMessage>(BODIES_BYTES_MAX, (request) => {
      const reason = `unfinished requests take more than ${BODIES_BYTES_MAX} bytes`;
      this.#options.log('warn', `page: closing the connection from ${request.socket.remoteAddress}: ${reason}`);
      request.destroy();
    });
    return this.#usedBodies;
  }

  get #unread(): UnreadResponses {
    this.#usedUnread ??= new UnreadResponses((text) => this.#options.log('warn', `page: ${text}`));
    return this.#usedUnread;
  }

  /** Closes the server once the calls that have begun are answered. Streams never end, except those of replies, so it does not wait for them. */
  async close(server: http.Server): Promise<void> {
    const closed = new Promise((resolve) => server.close(resolve));
    this.#isClosing = true;
    const isCall = ({ headersSent, writableEnded, req }: http.ServerResponse): boolean =>
      !headersSent || writableEnded || isBatchRoute(req.url?.slice(API.length) ?? '');
    const endMs = monotonicMs() + LAST_CALLS_MS;
    await until(() => this.#waiting.size === 0 && ![...this.#open].some(isCall), { everyMs: 1, endMs });
    server.closeAllConnections();
    await closed;
  }

  async #route(request: http.IncomingMessage, response: http.ServerResponse): Promise<void> {
    const { method = 'GET', headers } = request;
    const url = new URL(request.url ?? '/', 'http://localhost');
    const path = withoutPrefix(url.pathname, headers.accept);
    const isApi = path.startsWith('/api') || path === '/data';
    const admission = await this.#admit({ method, isApi, headers });
    if ('refusal' in admission) return refuse(response, admission.refusal);
    if (!isApi) return this.#options.sendFile(request, response, path);
    if (path === '/data') return await this.#sendData(response, url.searchParams.get('path') ?? '/');
    this.#requests ??= await this.#options.loadRequests();
    const [requests, host] = [this.#requests, await this.#options.runtime()];
    if (path === '/api') return sendJson(response, 200, openApi(requests.describe()));
    const name = path.slice(API.length);
    const { readOnly, password } = this.#options.ui;
    const { isTrusted } = this.#options;
    const access = requests.accessOf(name);
    const why = apiRefusal({ name, access }, method, { readOnly, hasPassword: isTrusted || password !== null });
    if (why !== null) return refuse(response, { status: 403, text: why });
    const params =
      method === 'POST'
        ? await readBody(request, this.#bodies)
        : parseParams(url.searchParams.get('params') ?? '{}', parseJsonInput);
    const isMounted = isTrusted && headers[CALLER_HEADER] === MOUNTED_PAGE;
    const address = isMounted ? 'a user of app.page' : request.socket.remoteAddress;
    const caller = !isTrusted || isMounted ? callerOf(admission.user, address) : undefined;
    if (caller !== undefined && (access === 'change' || access === 'privileged'))
      this.#tellChange(name, params, caller);
    const attempt = attemptIn(headers);
    if (attempt !== null) {
      // It goes on if its connection is lost, so that a repeat gets the whole outcome.
      const answer = () => requests.answer(name, params, { host, signal: sharedAbort().signal, caller });
      const isAlone = host.pipelines.config.ensemble.connect === null;
      return sendJson(response, 200, (await this.#repeats.once(name, attempt, answer, { isAlone })) ?? null);
    }
    const gone = sharedAbort();
    response.once('close', () => gone.abort(GONE));
    const onWaiting = (): void => this.#countAsWaiting(response);
    if (name === 'runtime.request') onWaiting();
    const wantsEvents = (headers.accept ?? '').includes('text/event-stream');
    const onFull = (): void => this.#unread.countStream(response);
    const call = { name, params, wantsEvents, onFull, onWaiting, caller, signal: gone.signal };
    await answerCall(response, call, { requests, host }).catch((error: unknown) => {
      // A query of other names is no error by itself: it may be there for a cache or a proxy.
      const isMisplaced = method === 'GET' && url.search !== '' && !url.searchParams.has('params');
      if (isMisplaced && error instanceof TypeError) error.message += '; send the parameters as JSON in ?params=';
      throw error;
    });
  }

  #countAsWaiting(response: http.ServerResponse): void {
    if (response.closed) return;
    this.#waiting.add(response);
    this.#options.onWaiting?.(this.#waiting.size);
    response.once('close', () => {
      this.#waiting.delete(response);
      this.#options.onWaiting?.(this.#waiting.size);
    });
  }

  async #admit(head: PageHead): Promise<Admission> {
    const admission = admit(head, this.#options.ui);
    const isWrong =
      'refusal' in admission && admission.refusal.status === 401 && head.headers.authorization !== undefined;
    if (isWrong) await pause(WRONG_PASSWORD_MS);
    return admission;
  }

  /** The data of a znode as a download. It comes from users, so browsers must never show it as a page. */
  async #sendData(response: http.ServerResponse, path: string): Promise<void> {
    const { znodeBytes } = await import('../requests/znode-requests.ts');
    const bytes = await znodeBytes(await this.#options.runtime(), path);
    // RFC 8187 allows fewer characters than a URL does.
    const name = encodeURIComponent(path.slice(path.lastIndexOf('/') + 1) || 'root').replace(
      /['()*]/g,
      (char) => `%${char.charCodeAt(0).toString(16).toUpperCase()}`,
    );
    response.writeHead(200, {
      'content-type': 'application/octet-stream',
      'content-disposition': `attachment; filename*=UTF-8''${name}`,
    });
    response.end(bytes);
  }

  /** Logs who changed what, without any data. */
  #tellChange(name: string, params: Readonly<Record<string, unknown>>, caller: string): void {
    const subjects = ['path', 'pipeline', 'topic', 'group', 'replica', 'to'].flatMap((key) => {
      const value = params[key];
      return typeof value === 'string' || typeof value === 'number' ? [`${key} ${value}`] : [];
    });
    if (params.dryRun === true) subjects.push('dry run');
    this.#options.log('info', `page: ${[name, ...subjects].join(', ')}; by ${caller}`);
  }
}

function callerOf(user: string | null, address = 'unknown'): string {
  return user === null ? address : `${JSON.stringify(user)} at ${address}`;
}

async function readBody(
  request: http.IncomingMessage,
  bodies: EvictingBudget<http.IncomingMessage>,
): Promise<Readonly<Record<string, unknown>>> {
  const chunks: Buffer[] = [];
  let length = 0;
  try {
    for await (const chunk of request) {
      length += chunk.length;
      checkBodySize(length);
      const bytes = length + chunks.push(chunk) * CHUNK_BYTES;
      if (bytes > BODIES_BYTES_MAX) throw new RangeError('the request comes in too many pieces');
      bodies.hold(request, bytes);
    }
  } finally {
    bodies.release(request);
  }
  return parseParams(decodeText(Buffer.concat(chunks)) || '{}', parseJsonInput);
}

export function checkBodySize(bytes: number): void {
  if (bytes > BODY_BYTES_MAX) throw new RangeError(`the request has more than ${BODY_BYTES_MAX} bytes`);
}

/** @param parse  the default suits text that this process has written @throws TypeError if the text is not a JSON object */
export function parseParams(
  text: string,
  parse: (text: string) => unknown = parseJson,
): Readonly<Record<string, unknown>> {
  let value: unknown;
  try {
    value = parse(text);
  } catch (error) {
    throw new TypeError(`the parameters are not valid JSON: ${messageOf(error)}`);
  }
  if (typeof value === 'object' && value !== null && !Array.isArray(value)) return { ...value };
  throw new TypeError('the parameters: expected an object');
}

export function refuse(response: http.ServerResponse, { status, text, headers = {} }: Refusal): void {
  sendJson(response, status, { error: text, code: null }, headers);
}

function sendJson(
  response: http.ServerResponse,
  status: number,
  value: unknown,
  headers: Readonly<Record<string, string>> = {},
): void {
  response.writeHead(status, { 'content-type': 'application/json', 'cache-control': 'no-store', ...headers });
  response.end(JSON.stringify(value));
}
