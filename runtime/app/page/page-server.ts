/**
 * The HTTP server of the web page: its files, and the API that it uses. While nobody uses the page, it only samples the history of the charts.
 *
 * The number of connections, the size of a request, the memory of all bodies and the time to send one are limited. A stream is produced only as fast as the
 * client reads it. A wrong password is answered after a pause.
 */

import http from 'node:http';
import https from 'node:https';
import { setTimeout as pause } from 'node:timers/promises';
import { messageOf } from '../../../core/kit/errors.ts';
import { EvictingBudget } from '../../../core/kit/evicting-budget.ts';
import { parseJson } from '../../../core/kit/json-text.ts';
import { decodeText } from '../../../core/kit/saved-text.ts';
import type { AdminRequests } from '../../ensemble/admin/admin-requests.ts';
import { readVersion } from '../../ensemble/admin/server-version.ts';
import { listen } from '../../ensemble/net/sockets.ts';
import type { EnsembleConfig, UiSettings } from '../../ensemble/replica/ensemble-config.ts';
import { monotonicMs } from '../../kit/clock.ts';
import type { Log } from '../../kit/logger.ts';
import { sharedAbort } from '../../kit/shared-abort.ts';
import { UnreadResponses } from '../../kit/unread-responses.ts';
import { JOIN_HEADER, JOIN_PROTOCOL } from '../remote/messages.ts';
import type { Runtime } from '../runtime.ts';
import { FlowSampler } from './flow-sampler.ts';
import { type Admission, admit, type PageHead, type Refusal } from './page-access.ts';
import { answerCall, apiRefusal, describeProblem, isLogged, openApi, statusOf } from './page-api.ts';
import { CONTENT_POLICY, pageFile } from './page-files.ts';
import { withoutPrefix } from './page-route.ts';

const CONNECTIONS_MAX = 1024;
/** Requests that wait for a handler get this many more connections, so that they hold up no other call. */
const WAITING_MAX = 8192;
/** How long `close` waits for the calls that have begun. */
const LAST_CALLS_MS = 2000;
const BODY_BYTES_MAX = 8 << 20;
/** For all bodies that are arriving. */
const BODIES_BYTES_MAX = 32 << 20;
/** What a chunk takes in memory beside its bytes. */
const CHUNK_BYTES = 256;
const HEAD_BYTES_MAX = 32 << 10;
const HEAD_WITHIN_MS = 5000;
const REQUEST_WITHIN_MS = 30_000;
const WRONG_PASSWORD_MS = 500;
const API = '/api/';
/** One for all calls: a stack trace for each would cost more than its JSON. */
const GONE = new Error('the client has gone');

const HEADERS = {
  'content-security-policy': CONTENT_POLICY,
  'cross-origin-resource-policy': 'same-origin',
  'referrer-policy': 'no-referrer',
  'x-content-type-options': 'nosniff',
};

interface PageOptions {
  readonly ui: UiSettings;
  /** For the certificate. */
  readonly ensemble: EnsembleConfig;
  /** Resolves once the process can answer requests. */
  readonly runtime: () => Promise<Runtime>;
  readonly log: Log;
}

interface PageServer {
  /** The address for a browser. */
  readonly address: string;
  close(): Promise<void>;
}

/** @throws the system's error if the port is not available; ConfigError for an unusable certificate */
export async function openPage(options: PageOptions): Promise<PageServer> {
  const { ui, ensemble } = options;
  const bounds = {
    maxHeaderSize: HEAD_BYTES_MAX,
    headersTimeout: HEAD_WITHIN_MS,
    requestTimeout: REQUEST_WITHIN_MS,
  };
  const sampler = new FlowSampler();
  const page = new Page(options, sampler, (waiting) => {
    server.maxConnections = CONNECTIONS_MAX + Math.min(waiting, WAITING_MAX);
  });
  const answer: http.RequestListener = (request, response) => void page.answer(request, response);
  const server = ui.tls
    ? https.createServer({ ...bounds, ...(await certificateOf(ensemble)) }, answer)
    : http.createServer(bounds, answer);
  server.maxConnections = CONNECTIONS_MAX;
  await listen(server, { host: ui.host, port: ui.port });
  options
    .runtime()
    .then((runtime) => sampler.run(runtime))
    .catch((error: unknown) => options.log('warn', `page: the charts get no more data: ${messageOf(error)}`));
  const bound = server.address();
  const port = bound !== null && typeof bound === 'object' ? bound.port : ui.port;
  const host = ui.host === '0.0.0.0' || ui.host === '::' ? 'localhost' : ui.host;
  return {
    address: `${ui.tls ? 'https' : 'http'}://${host.includes(':') ? `[${host}]` : host}:${port}/`,
    async close() {
      sampler.close();
      await closeServer(server, page);
    },
  };
}

/** Serves the API to the guests of `joinRuntime`. Only the socket's folder decides who may call. */
export async function openGuestApi(path: string, runtime: Runtime, log: Log): Promise<Pick<PageServer, 'close'>> {
  const ui = { host: 'localhost', password: null, readOnly: false };
  const page = new Page({ ui, runtime: async () => runtime, log }, null, () => undefined);
  await page.load();
  const server = http.createServer((request, response) => {
    const protocol = request.headers[JOIN_HEADER] ?? JOIN_PROTOCOL;
    if (protocol === JOIN_PROTOCOL) return void page.answer(request, response);
    const versions = `its owner runs Threadkeeper ${readVersion()} with protocol ${JOIN_PROTOCOL}, and this process has protocol ${protocol}`;
    refuse(response, { status: 403, text: `incompatible versions: ${versions}. Stop the old processes first` });
  });
  // A guest's idle connection is how it notices the owner's end.
  server.headersTimeout = 0;
  server.requestTimeout = 0;
  await listen(server, { path, exclusive: true, backlog: WAITING_MAX });
  return { close: () => closeServer(server, page) };
}

async function closeServer(server: http.Server, page: Page): Promise<void> {
  const closed = new Promise((resolve) => server.close(resolve));
  await page.finishCalls();
  server.closeAllConnections();
  await closed;
}

interface ApiOptions extends Pick<PageOptions, 'runtime' | 'log'> {
  readonly ui: Pick<UiSettings, 'host' | 'password' | 'readOnly'>;
}

async function certificateOf(ensemble: EnsembleConfig) {
  const { readTlsSettings } = await import('../../ensemble/security/tls-settings.ts');
  return readTlsSettings({ ...ensemble, tlsClientAuth: 'none' }).context;
}

class Page {
  readonly #options: ApiOptions;
  /** Null on the socket for guests, which has no charts. */
  readonly #sampler: FlowSampler | null;
  #requests: AdminRequests<Runtime> | null = null;
  readonly #bodies = new EvictingBudget<http.IncomingMessage>(BODIES_BYTES_MAX, (request) => {
    const reason = `unfinished requests take more than ${BODIES_BYTES_MAX} bytes`;
    this.#options.log('warn', `page: closing the connection from ${request.socket.remoteAddress}: ${reason}`);
    request.destroy();
  });
  readonly #unread = new UnreadResponses((text) => this.#options.log('warn', `page: ${text}`));
  /** The responses that are not sent in full. */
  readonly #open = new Set<http.ServerResponse>();
  readonly #onWaiting: (count: number) => void;
  #waiting = 0;
  #isClosing = false;

  /** @param onWaiting  called with the number of requests that wait for a handler */
  constructor(options: ApiOptions, sampler: FlowSampler | null, onWaiting: (count: number) => void) {
    this.#onWaiting = onWaiting;
    this.#options = options;
    this.#sampler = sampler;
  }

  /** Never rejects. */
  async answer(request: http.IncomingMessage, response: http.ServerResponse): Promise<void> {
    for (const [name, value] of Object.entries(HEADERS)) response.setHeader(name, value);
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

  /** Resolves once the calls that have begun are answered. Streams never end, except those of replies, so it does not wait for them. */
  async finishCalls(): Promise<void> {
    this.#isClosing = true;
    const isCall = ({ headersSent, writableEnded, req }: http.ServerResponse): boolean =>
      !headersSent || writableEnded || req.url === `${API}runtime.requests`;
    const endMs = monotonicMs() + LAST_CALLS_MS;
    while ([...this.#open].some(isCall) && monotonicMs() < endMs) await pause(1);
  }

  async #route(request: http.IncomingMessage, response: http.ServerResponse): Promise<void> {
    const { method = 'GET', headers } = request;
    const url = new URL(request.url ?? '/', 'http://localhost');
    const path = withoutPrefix(url.pathname, headers.accept);
    const isApi = path.startsWith('/api') || path === '/data';
    const admission = await this.#admit({ method, isApi, headers });
    if ('refusal' in admission) return refuse(response, admission.refusal);
    if (!isApi) return sendFile(request, response, path);
    if (path === '/data') return await this.#sendData(response, url.searchParams.get('path') ?? '/');
    const [requests, host] = [await this.load(), await this.#options.runtime()];
    if (path === '/api') return sendJson(response, 200, openApi(requests.describe()));
    const name = path.slice(API.length);
    const { readOnly, password } = this.#options.ui;
    const isGuest = this.#sampler === null;
    const why = apiRefusal(name, method, { readOnly, hasPassword: isGuest || password !== null });
    if (why !== null) return refuse(response, { status: 403, text: why });
    const params =
      method === 'POST' ? await readBody(request, this.#bodies) : parseParams(url.searchParams.get('params') ?? '{}');
    if (!isGuest && isLogged(name))
      this.#tellChange(name, params, { user: admission.user, address: request.socket.remoteAddress });
    const gone = sharedAbort();
    response.once('close', () => gone.abort(GONE));
    if (name === 'runtime.request' && !response.closed) {
      this.#onWaiting(++this.#waiting);
      response.once('close', () => this.#onWaiting(--this.#waiting));
    }
    const wantsEvents = (headers.accept ?? '').includes('text/event-stream');
    const onFull = (): void => this.#unread.countStream(response);
    const call = { name, params, wantsEvents, onFull, signal: gone.signal };
    await answerCall(response, call, { requests, host }).catch((error: unknown) => {
      // A query of other names is no error by itself: it may be there for a cache or a proxy.
      const isMisplaced = method === 'GET' && url.search !== '' && !url.searchParams.has('params');
      if (isMisplaced && error instanceof TypeError) error.message += '; send the parameters as JSON in ?params=';
      throw error;
    });
  }

  async #admit(head: PageHead): Promise<Admission> {
    const admission = admit(head, this.#options.ui);
    const isWrong =
      'refusal' in admission && admission.refusal.status === 401 && head.headers.authorization !== undefined;
    if (isWrong) await pause(WRONG_PASSWORD_MS);
    return admission;
  }

  /** Once: where plugins have registered module hooks, each `import()` costs a round trip to the hooks' thread. */
  async load(): Promise<AdminRequests<Runtime>> {
    if (this.#requests !== null) return this.#requests;
    const [{ adminRequests, GUEST_REQUESTS }, { dashboardRequests }, { CHECK_REQUESTS }] = await Promise.all([
      import('../requests/table.ts'),
      import('./dashboard.ts'),
      import('../join/check-requests.ts'),
    ]);
    const more = this.#sampler === null ? [GUEST_REQUESTS, CHECK_REQUESTS] : [dashboardRequests(this.#sampler)];
    this.#requests = adminRequests(...more);
    return this.#requests;
  }

  /** The data of a znode as a download. It comes from users, so browsers must never show it as a page. */
  async #sendData(response: http.ServerResponse, path: string): Promise<void> {
    const { znodeBytes } = await import('../requests/znode-requests.ts');
    const bytes = await znodeBytes(await this.#options.runtime(), path);
    const name = encodeURIComponent(path.slice(path.lastIndexOf('/') + 1) || 'root');
    response.writeHead(200, {
      'content-type': 'application/octet-stream',
      'content-disposition': `attachment; filename*=UTF-8''${name}`,
    });
    response.end(bytes);
  }

  /** Logs who changed what, without any data. */
  #tellChange(
    name: string,
    params: Readonly<Record<string, unknown>>,
    { user, address = 'unknown' }: { readonly user: string | null; readonly address: string | undefined },
  ): void {
    const subjects = ['path', 'pipeline', 'topic', 'group', 'replica', 'to'].flatMap((key) => {
      const value = params[key];
      return typeof value === 'string' || typeof value === 'number' ? [`${key} ${value}`] : [];
    });
    if (params.dryRun === true) subjects.push('dry run');
    const who = user === null ? address : `${JSON.stringify(user)} at ${address}`;
    this.#options.log('info', `page: ${[name, ...subjects].join(', ')}; by ${who}`);
  }
}

function sendFile(request: http.IncomingMessage, response: http.ServerResponse, path: string): void {
  const file = pageFile(path);
  if (file === null) return refuse(response, { status: 404, text: 'not found' });
  const { type, bytes, gzip, tag } = file;
  const headers = { 'content-type': type, 'cache-control': 'no-cache', etag: tag, vary: 'accept-encoding' };
  if (request.headers['if-none-match'] === tag) {
    response.writeHead(304, headers).end();
    return;
  }
  const isPacked = /\bgzip\b/.test(String(request.headers['accept-encoding'] ?? ''));
  const body = isPacked ? gzip : bytes;
  const encoding = isPacked ? { 'content-encoding': 'gzip' } : {};
  response.writeHead(200, { ...headers, ...encoding, 'content-length': body.length });
  response.end(request.method === 'HEAD' ? undefined : body);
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
      if (length > BODY_BYTES_MAX) throw new RangeError(`the request has more than ${BODY_BYTES_MAX} bytes`);
      const bytes = length + chunks.push(chunk) * CHUNK_BYTES;
      if (bytes > BODIES_BYTES_MAX) throw new RangeError('the request comes in too many pieces');
      bodies.hold(request, bytes);
    }
  } finally {
    bodies.release(request);
  }
  return parseParams(decodeText(Buffer.concat(chunks)) || '{}');
}

/** @throws TypeError if the text is not a JSON object */
function parseParams(text: string): Readonly<Record<string, unknown>> {
  let value: unknown;
  try {
    value = parseJson(text);
  } catch (error) {
    throw new TypeError(`the parameters are not valid JSON: ${messageOf(error)}`);
  }
  if (typeof value === 'object' && value !== null && !Array.isArray(value)) return { ...value };
  throw new TypeError('the parameters: expected an object');
}

function refuse(response: http.ServerResponse, { status, text, headers = {} }: Refusal): void {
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
