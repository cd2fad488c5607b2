/**
 * Calls the HTTP API of a running process. A call waits while the process is unreachable. A change may already have been executed
 * when its connection breaks, so it is sent again only in a form that takes effect once. A stream reconnects until its reader leaves.
 *
 * A process that closes its port resets connections whose calls it has not read, and that looks like a crash in the middle of a
 * call. So a change sends its head first, with `expect: 100-continue`, and its body only once the process has answered.
 * That costs one more round trip.
 *
 * If the owner is on another thread of this process, a port carries the same calls under the same rules (port-client.ts).
 */

import { once } from 'node:events';
import http from 'node:http';
import https from 'node:https';
import { text } from 'node:stream/consumers';
import { setImmediate as nextTurn, setTimeout as pause } from 'node:timers/promises';
import { isRecord } from '../../../../core/events/envelope/envelope.ts';
import { RequestError, TIMEOUT_MAX_MS } from '../../../../core/events/results/reply.ts';
import { unknownPipelineIn } from '../../../../core/events/results/unknown-pipeline.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import { backoffMs } from '../../../../core/kit/retry.ts';
import { monotonicMs } from '../../../kit/clock.ts';
import type { Log } from '../../../kit/logger.ts';
import { ownHandle } from '../../../kit/own-handles.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import { sharedAbort, withAnySignal } from '../../../kit/shared-abort.ts';
import { takeTurn } from '../../../kit/take-turn.ts';
import type { JoinFolder } from '../../data/directory/join-folder.ts';
import { OPERATIONS, routeOf } from '../operations/table.ts';
import type { RequestLimits } from '../operations/transport.ts';
import {
  CALLER_HEADER,
  errorOf,
  HEARTBEAT_MS,
  JOIN_HEADER,
  JOIN_PROTOCOL,
  MOUNTED_PAGE,
  type Outcome,
  STORED_HEADER,
  type StreamPiece,
  THIS_PROCESS,
  withPosition,
} from './messages.ts';
import type { PortCall, PortClient, PortResponse } from './port-client.ts';
import { BATCH_ROUTES, isBatchRoute, RequestBatches } from './request-batches.ts';

const BACKOFF = { delayMs: 50, maxDelayMs: 1000 };
const LACKS_TOPIC = 'the process that owns the data lacks this topic; waiting for the takeover';
const SILENCE_MS = 4 * HEARTBEAT_MS;
/** Shorter than the server's 5 s idle timeout, so that no call races with it. */
const IDLE_MS = 3000;
/** Connection pool sizes. Requests wait for handlers, so they get a separate pool and don't block other calls. */
const SOCKETS = { calls: 32, requests: 8192 };
/** The process's own timeout says more about the cause, so it gets this long to arrive. */
const TIMEOUT_GRACE_MS = 100;
/** A process that is silent for a shorter time is only busy. */
const FROZEN_MIN_MS = 2000;
/** Aborts a call to a frozen process. Its error is made afterwards, when it is known whether the call was sent. */
const FROZEN = Symbol('frozen');
/** These change nothing, so they are sent again if the connection breaks. */
const READS = new Set(
  Object.entries(OPERATIONS).flatMap(([name, { access }]) => (access === 'read' ? routeOf(name) : [])),
);

/** The process is unreachable or rejects this client. */
export class RuntimeConnectionError extends Error {
  readonly code: 'UNREACHABLE' | 'CONNECTION_LOST' | 'REFUSED' | 'CLOSED';
  /** `unknown` means that the process may have executed the call. */
  readonly applied: 'no' | 'unknown';

  constructor(code: RuntimeConnectionError['code'], message: string, options?: ErrorOptions) {
    super(message, options);
    this.name = 'RuntimeConnectionError';
    this.code = code;
    this.applied = code === 'CONNECTION_LOST' ? 'unknown' : 'no';
  }
}

export interface LinkOptions {
  readonly url: URL;
  readonly password: string | undefined;
  readonly ca: string | Buffer | undefined;
  readonly connectTimeoutMs: number;
  readonly warn: (text: string) => void;
  /** For a guest: calls go to the owner's socket in this data directory, instead of the URL's host. */
  readonly owner?: {
    readonly dataDir: string;
    readonly socketPath: string;
    /** Called after a failure to connect. */
    restorePath(): void;
  };
}

interface SendOptions {
  readonly signal?: AbortSignal | undefined;
  /** The body to send after a lost connection. It must take effect only if the first one has not. Default: no repeat. */
  readonly repeat?: (() => string) | undefined;
  /** Whether an attempt outside this link may have changed something. */
  readonly isRepeated?: boolean;
  /** Called if the change is stored, and its response only waits for the backup. */
  readonly onStored?: (() => void) | undefined;
}

interface CallOptions extends SendOptions {
  /** It waits for work, as a request does. */
  readonly isLong?: boolean | undefined;
}

/** A call, and how far it has come. */
interface LinkCall {
  readonly name: string;
  body: string;
  readonly repeat: SendOptions['repeat'];
  readonly onStored: SendOptions['onStored'];
  /** Whether the process may have its current attempt. */
  isSent: boolean;
  /** Whether an earlier attempt may have changed something. */
  isRepeated: boolean;
  /** Why its last attempt did not reach the process. */
  away: unknown;
}

export interface StreamSubscription<Piece> {
  /** Called for each attempt. */
  readonly params: () => object;
  readonly onPiece: (piece: Piece) => void;
  /** An attempt has failed, or the stream has ended. */
  readonly onBreak: () => void;
  /** Whether a refusal ends with a takeover. The stream then waits for that. */
  readonly isEarly?: (() => Promise<boolean>) | undefined;
  /** Names the stream in the log. */
  readonly subject: string;
  readonly signal: AbortSignal;
}

/** The API of a runtime in this thread. Bodies, responses and lines are JSON. */
export interface DirectCalls {
  readonly isOpen: boolean;
  call(name: string, body: string, signal: AbortSignal, onStored?: () => void): Promise<string>;
  /** Resolves when the stream ends. */
  read(name: string, body: string, onLine: (line: string) => void, signal: AbortSignal): Promise<void>;
}

interface PageRequest {
  readonly method: string;
  readonly path: string;
  /** Those of the browser's headers that the API reads. */
  readonly passed: Readonly<Record<string, string>>;
  readonly body: Uint8Array;
  readonly signal: AbortSignal;
}

export class HttpLink {
  /** Replaces HTTP while it is open, which is while this process is the owner. */
  direct: DirectCalls | null = null;
  /** @internal Gives the port that replaces HTTP while another thread of this process is the owner. */
  ownersPort: () => PortClient | null = () => null;
  /** How many calls wait for a response. The owner's transport counts its calls here too. */
  pending = 0;
  /** @internal Set if an owner in this process can die alone. The next owner must then not end this link's sessions (dead-sessions.ts). */
  outlivesOwner = false;
  readonly #options: LinkOptions;
  readonly #http: typeof http | typeof https;
  readonly #agents: Readonly<Record<keyof typeof SOCKETS | 'streams', http.Agent>>;
  readonly #closing = sharedAbort();
  /** Whether the other side answers `expect`, as reads find out. Some proxies ignore the header, and some refuse it. */
  #expect: 'unknown' | 'answered' | 'refused' = 'unknown';
  #probe: Promise<boolean> | null = null;
  /** Names the process in errors. */
  readonly #origin: string;
  /** Ends the pauses between attempts. */
  #retrying = sharedAbort();
  /** How many responses of the small pool wait for the backup. */
  #awaitingBackup = 0;
  /** Only for guests: a proxy could hold a reply back until the slowest of its batch has come. */
  readonly #batches = new Map<string, RequestBatches>();

  constructor(options: LinkOptions) {
    this.#options = options;
    this.#http = options.url.protocol === 'https:' ? https : http;
    const agent = (maxSockets: number) => new this.#http.Agent({ keepAlive: true, maxSockets, timeout: IDLE_MS });
    this.#agents = { calls: agent(SOCKETS.calls), requests: agent(SOCKETS.requests), streams: new this.#http.Agent() };
    this.#origin = options.owner === undefined ? options.url.origin : `data directory ${options.owner.dataDir}`;
    if (options.owner !== undefined) this.#expect = 'answered';
  }

  /** Whether it leads to the owner of a data directory. */
  get isJoined(): boolean {
    return this.#options.owner !== undefined;
  }

  /** The data directory whose owner it leads to, or null. */
  get dataDir(): string | null {
    return this.#options.owner?.dataDir ?? null;
  }

  /** Makes the calls and streams that wait for the process try again at once. */
  retryNow(): void {
    this.#retrying.abort();
    this.#retrying = sharedAbort();
  }

  get connectTimeoutMs(): number {
    return this.#options.connectTimeoutMs;
  }

  /**
   * Waits as long as the process works on the call, such as for room in a topic, and gives up if the process is frozen.
   * @param body  JSON
   * @throws RuntimeConnectionError; TypeError if the process rejects the parameters
   */
  async call<Answer>(name: string, body: string, options: CallOptions = {}): Promise<Answer> {
    const { signal, isLong } = options;
    const call = callOf(name, body, options);
    const frozenMs = Math.min(TIMEOUT_MAX_MS, Math.max(FROZEN_MIN_MS, this.connectTimeoutMs));
    return await withAnySignal([this.#closing.signal, signal], async (until, abort) => {
      const watch = setInterval(async () => {
        if (this.direct?.isOpen !== true && !(await this.#responds(frozenMs / 2))) abort(FROZEN);
      }, frozenMs / 2);
      const agent = isLong === true ? this.#agents.requests : this.#agents.calls;
      try {
        return await this.#send<Answer>(call, agent, until);
      } catch (error) {
        if (error !== FROZEN) throw error;
        const code = (call.isSent || call.isRepeated) && !READS.has(name) ? 'CONNECTION_LOST' : 'UNREACHABLE';
        throw new RuntimeConnectionError(code, `the process at ${this.#origin} does not respond`);
      } finally {
        clearInterval(watch);
      }
    });
  }

  /** Like `call`, but it ends at its own timeout. @throws RequestError too */
  async request(body: string, options: SendOptions & RequestLimits): Promise<Outcome> {
    const { calledMs, timeoutMs, signal, after } = options;
    const call = callOf('runtime.request', body, options);
    return await withAnySignal([this.#closing.signal, signal], async (until, abort) => {
      const timeOut = (): void => {
        const isSent = call.isSent || call.isRepeated;
        const fate = isSent ? 'it may still handle the event' : 'the request was not sent';
        const message = `the process at ${this.#origin} did not reply within ${timeoutMs} ms; ${fate}`;
        abort((isSent ? null : call.away) ?? new RequestError('timeout', message));
      };
      const leftMs = Math.max(0, Math.ceil(calledMs + timeoutMs - monotonicMs()));
      const timer = setTimeout(timeOut, Math.min(TIMEOUT_MAX_MS, leftMs + TIMEOUT_GRACE_MS));
      try {
        if (after !== null) await raceAbort(after, until);
        const outcome = await this.#send<Outcome>(call, this.#agents.requests, until);
        if (call.isRepeated && 'failure' in outcome) this.#checkRepeated(errorOf(outcome.failure));
        return outcome;
      } finally {
        clearTimeout(timer);
      }
    });
  }

  /** A refusal, as on a full disk, says only that the second attempt is not stored. @throws RuntimeConnectionError for one */
  #checkRepeated(error: Error): void {
    // After a rename, the caller tries the pipeline's other name.
    if (error instanceof RequestError || unknownPipelineIn(error) !== undefined) return;
    const message = `the request to ${this.#origin} may still be handled, although the next process has refused to take it again: ${error.message}`;
    throw new RuntimeConnectionError('CONNECTION_LOST', message, { cause: error });
  }

  /**
   * Reads a stream until the signal is aborted or the link closes.
   * @throws any error response before the first chunk, unless the process is just unreachable. Later errors may come
   * from a restart, so they are retried.
   */
  async follow<Piece>(name: string, following: StreamSubscription<Piece>): Promise<void> {
    await withAnySignal([this.#closing.signal, following.signal], async (signal) => {
      let hasBegun = false;
      let warned: string | null = null;
      for (let attempt = 0; !signal.aborted; attempt += 1) {
        const onPiece = (piece: Piece): void => {
          [hasBegun, warned, attempt] = [true, null, 0];
          following.onPiece(piece);
        };
        try {
          await this.#read(name, JSON.stringify(following.params()), { signal, onPiece });
        } catch (error) {
          if (signal.aborted) return;
          const isAway = error instanceof RuntimeConnectionError && error.code !== 'REFUSED';
          const isEarly = !hasBegun && !isAway && (await following.isEarly?.()) === true;
          if (signal.aborted) return;
          if (!hasBegun && !isAway && !isEarly) throw error;
          const cause = isEarly ? LACKS_TOPIC : `${messageOf(error)}; reconnecting`;
          // A guest logs the change of owner once, not for each stream.
          const isHandover = this.isJoined && isAway;
          if (cause !== warned && !isHandover) this.#options.warn(`${following.subject}: ${cause}`);
          warned = cause;
        }
        following.onBreak();
        await this.#backOff(attempt, signal);
      }
    });
  }

  /** Reads a stream without parameters over one connection. Rejects when it ends. */
  readOnce<Piece>(
    name: string,
    { onPiece, signal }: Pick<StreamSubscription<Piece>, 'onPiece' | 'signal'>,
  ): Promise<never> {
    return withAnySignal([this.#closing.signal, signal], (until) => this.#read(name, '{}', { onPiece, signal: until }));
  }

  /** Passes a request of `app.page` to the owner or the worker, once there is one. It is never repeated once a process may have it. */
  async forward(request: PageRequest): Promise<http.IncomingMessage> {
    const { signal } = request;
    const startedMs = monotonicMs();
    for (let attempt = 0; ; attempt += 1) {
      await this.call(routeOf('hello'), '{}', { signal });
      try {
        return await this.#forwardOnce(request);
      } catch (error) {
        // The process may have begun to stop since the hello.
        const isAway = error instanceof RuntimeConnectionError && error.code === 'UNREACHABLE';
        if (!isAway || monotonicMs() - startedMs >= this.connectTimeoutMs) throw error;
      }
      await this.#backOff(attempt, signal);
    }
  }

  async #forwardOnce({ passed, body, path, ...options }: PageRequest): Promise<http.IncomingMessage> {
    const { url, owner } = this.#options;
    // Without a body, the head is already the whole request.
    const expects = this.isJoined && body.length > 0;
    const headers = {
      ...passed,
      'content-type': 'application/json',
      'content-length': body.length,
      [JOIN_HEADER]: JOIN_PROTOCOL,
      [CALLER_HEADER]: MOUNTED_PAGE,
      ...(expects && { expect: '100-continue' }),
    };
    // The owner's own hello has not used the socket.
    owner?.restorePath();
    const connection = { ...this.#access, path: url.pathname + path.slice(1), agent: this.#agents.streams };
    const request = this.#http.request(url, { ...options, ...connection, headers });
    request.on('error', () => {}); // later errors also end the response
    const send = (): void => void request.end(body);
    if (expects) request.once('continue', send);
    else onceConnected(request, url, send);
    const [response] = await once(request, 'response').catch((error: unknown) =>
      request.writableEnded ? this.#lost(error) : this.#unreachable(error),
    );
    return response;
  }

  close(why = 'the connection to the runtime is closed'): void {
    this.#closing.abort(new RuntimeConnectionError('CLOSED', why));
    for (const agent of Object.values(this.#agents)) agent.destroy();
  }

  async #send<Answer>(call: LinkCall, agent: http.Agent, signal: AbortSignal): Promise<Answer> {
    this.pending += 1;
    try {
      return await this.#untilAccepted(call, agent, signal);
    } catch (error) {
      const isUnsure =
        call.isRepeated && !READS.has(call.name) && error instanceof RuntimeConnectionError && error.applied === 'no';
      throw isUnsure ? this.#lost(error) : error;
    } finally {
      this.pending -= 1;
    }
  }

  async #untilAccepted<Answer>(call: LinkCall, agent: http.Agent, signal: AbortSignal): Promise<Answer> {
    let startedMs = monotonicMs();
    for (let attempt = 0; ; attempt += 1) {
      signal.throwIfAborted();
      try {
        const answer = this.#unlessAway<Answer>(await this.#attempt(call, agent, signal));
        // A request that a stop has left in the backlog gets its reply from the next process.
        const isLeft = call.repeat !== undefined && propertiesOf(propertiesOf(answer).failure).reason === 'closed';
        return isLeft ? this.#lost('it stopped before it replied') : answer;
      } catch (error) {
        if (signal.aborted && !this.#closing.signal.aborted) throw signal.reason;
        const code = error instanceof RuntimeConnectionError ? error.code : null;
        const repeated = code === 'CONNECTION_LOST' ? call.repeat?.() : undefined;
        if (repeated !== undefined) [call.body, call.isRepeated, startedMs] = [repeated, true, monotonicMs()];
        const isAway = code === 'UNREACHABLE' || (code === 'CONNECTION_LOST' && READS.has(call.name));
        if (!(isAway || repeated !== undefined) || monotonicMs() - startedMs >= this.connectTimeoutMs) throw error;
        [call.isSent, call.away] = [false, error];
      }
      await this.#backOff(attempt, signal);
    }
  }

  async #attempt(call: LinkCall, agent: http.Agent, signal: AbortSignal): Promise<unknown> {
    if (this.direct?.isOpen === true)
      return await this.#responseTo(
        call,
        this.direct.call(call.name, call.body, signal, call.onStored).then(JSON.parse),
      );
    const port = this.ownersPort();
    if (port !== null) {
      // A request must not overtake the publishes of its turn, which are still being gathered.
      if (call.name === 'runtime.request') await nextTurn();
      return this.#valueFromPort(call, await port.call(call, signal));
    }
    const batches = this.#batchesOf(call.name);
    if (batches === undefined) return await this.#attemptAlone(call, agent, signal);
    return await this.#responseTo(call, batches.send(call.body, signal));
  }

  async #attemptAlone(call: LinkCall, agent: http.Agent, signal: AbortSignal): Promise<unknown> {
    // Each wait opens a connection, and thousands may begin at once.
    if (call.name === 'runtime.peekUntil') await takeTurn();
    const response = await this.#post(call, { agent, signal });
    if (response.headers[STORED_HEADER] !== undefined) {
      call.onStored?.();
      if (agent === this.#agents.calls) this.#keepPoolFree(response);
    }
    return JSON.parse(await text(response).catch((error: unknown) => this.#lost(error)));
  }

  /** @throws what the same attempt would throw over HTTP */
  #valueFromPort(call: PortCall, response: PortResponse | null): unknown {
    if (response === null) {
      const cause = this.#closing.signal.reason ?? "the app's thread no longer responds";
      return call.isSent ? this.#lost(cause) : this.#unreachable(cause);
    }
    const value: unknown = JSON.parse(response.body);
    if (response.status !== 200) throw this.#refusalOf(response.status, value);
    return value;
  }

  /** For a call that has no connection of its own, and counts as sent at once. */
  #responseTo(call: LinkCall, response: Promise<unknown>): Promise<unknown> {
    call.isSent = true;
    return response.catch((error: unknown) => {
      throw error === this.#closing.signal.reason ? this.#lost(error) : error;
    });
  }

  #batchesOf(name: string): RequestBatches | undefined {
    const route = this.isJoined ? BATCH_ROUTES.get(name) : undefined;
    if (route !== undefined && !this.#batches.has(name)) {
      const connection = { agent: this.#agents.requests };
      const batches = new RequestBatches((body, onPiece, signal) =>
        this.#read(route, body, { onPiece, signal }, connection),
      );
      this.#batches.set(name, batches);
    }
    return this.#batches.get(name);
  }

  /**
   * Responses that wait for the backup may fill half of the small pool. Further ones take their connections out of it, so that later
   * calls don't wait for them, until there are as many as the large pool allows.
   */
  #keepPoolFree(response: http.IncomingMessage): void {
    const { socket } = response;
    const leavesPool = this.#awaitingBackup >= SOCKETS.calls / 2 && this.#awaitingBackup < SOCKETS.requests;
    this.#awaitingBackup += 1;
    if (leavesPool) socket.emit('agentRemove');
    response.once('close', () => {
      this.#awaitingBackup -= 1;
      if (leavesPool) socket.destroy();
    });
  }

  /** Ends early when the signal is aborted. */
  async #backOff(attempt: number, signal: AbortSignal): Promise<void> {
    const ms = backoffMs(BACKOFF, attempt + 1);
    await withAnySignal([signal, this.#retrying.signal], (until) => pause(ms, null, { signal: until })).catch(() => {});
  }

  /** False if the process takes connections and stays silent. One that refuses them is not frozen: the calls find that out. */
  #responds(withinMs: number): Promise<boolean> {
    this.#probe ??= (this.ownersPort()?.responds(withinMs) ?? this.#respondsToHead(withinMs)).finally(() => {
      this.#probe = null;
    });
    return this.#probe;
  }

  #respondsToHead(withinMs: number): Promise<boolean> {
    const { url, ca, owner } = this.#options;
    return new Promise<boolean>((resolve) => {
      const options = { method: 'HEAD', agent: this.#agents.streams, timeout: withinMs, socketPath: owner?.socketPath };
      const probe = this.#http.request(url, { ...options, ...(ca === undefined ? {} : { ca }) });
      const end = (responds: boolean) => (): void => {
        resolve(responds);
        probe.destroy();
      };
      // If this thread was blocked, the response may be waiting: the event loop reads it before the immediate runs.
      probe.on('timeout', () => setImmediate(end(false)));
      probe.on('response', end(true)).on('error', end(true)).end();
    });
  }

  async #read<Piece>(
    name: string,
    body: string,
    { signal, onPiece }: Pick<StreamSubscription<Piece>, 'signal' | 'onPiece'>,
    connection: http.RequestOptions = { agent: this.#agents.streams, timeout: SILENCE_MS },
  ): Promise<never> {
    const onLine = (line: string): void => {
      const message = this.#unlessAway<StreamPiece<Piece>>(JSON.parse(line));
      if ('failure' in message) throw errorOf(message.failure);
      if (message.piece !== undefined && !signal.aborted) onPiece(withPosition(message.piece, message));
    };
    // A batch may have been opened just before the takeover.
    if (this.direct?.isOpen === true && !isBatchRoute(name)) {
      await this.direct.read(name, body, onLine, signal);
      return this.#lost('the stream ended');
    }
    const call = callOf(name, body);
    const port = isBatchRoute(name) ? null : this.ownersPort();
    if (port !== null) {
      this.#valueFromPort(call, await port.read(call, signal, { onLine, silenceMs: SILENCE_MS }));
      return this.#lost('the stream ended');
    }
    const response = await this.#post(call, { ...connection, signal });
    try {
      // Not readline: it would also return the start of a line that the connection cut off.
      let rest = '';
      for await (const chunk of this.#chunksOf(response)) {
        const lines = chunk.split('\n');
        lines[0] = rest + lines[0];
        rest = lines.pop() ?? '';
        for (const line of lines) onLine(line);
      }
      return this.#lost('the stream ended');
    } finally {
      response.destroy();
    }
  }

  #unlessAway<Message>(parsed: unknown): Message {
    if (!isRecord(parsed) || parsed.isStarting !== true) return parsed as Message;
    if (parsed.hasNoWorker === true)
      throw new RuntimeConnectionError('UNREACHABLE', `no process runs pipelines at ${this.#origin}: start the worker`);
    const why = parsed.isStopping === true ? 'are stopping' : 'have not started yet';
    throw new RuntimeConnectionError('UNREACHABLE', `the pipelines at ${this.#origin} ${why}`);
  }

  async *#chunksOf(response: http.IncomingMessage): AsyncGenerator<string> {
    try {
      yield* response.setEncoding('utf8');
    } catch (error) {
      this.#lost(error);
    }
  }

  get #access(): https.RequestOptions {
    const { password, ca, owner } = this.#options;
    return {
      ...(password !== undefined && { auth: `:${password}` }),
      ...(ca !== undefined && { ca }),
      socketPath: owner?.socketPath,
    };
  }

  async #post(call: LinkCall, options: http.RequestOptions): Promise<http.IncomingMessage> {
    const { url, owner } = this.#options;
    const isRead = READS.has(call.name);
    const expects = this.#expect === (isRead ? 'unknown' : 'answered');
    const caller = this.outlivesOwner && call.name === 'runtime.connect' ? 'guest' : THIS_PROCESS;
    const request = this.#http.request(new URL(`api/${call.name}`, url), {
      ...options,
      ...this.#access,
      method: 'POST',
      headers: {
        'content-type': 'application/json',
        'content-length': Buffer.byteLength(call.body),
        ...(owner === undefined ? {} : { [JOIN_HEADER]: JOIN_PROTOCOL, [CALLER_HEADER]: caller }),
        [STORED_HEADER]: 'tell',
        ...(expects ? { expect: '100-continue' } : {}),
      },
    });
    request.once('socket', ownHandle);
    request.on('error', () => {}); // later errors also end the response
    if (options.timeout !== undefined) request.on('timeout', () => request.destroy(new Error('no heartbeat')));
    const send = (): void => {
      [call.isSent, call.away] = [true, null];
      request.end(call.body);
    };
    if (expects && isRead) request.once('continue', () => (this.#expect = 'answered'));
    if (expects && !isRead) request.once('continue', send);
    else onceConnected(request, url, send);
    const [response]: http.IncomingMessage[] = await once(request, 'response').catch((error: unknown) =>
      call.isSent ? this.#lost(error) : this.#unreachable(error),
    );
    if (response === undefined) return this.#lost('no response');
    if (response.statusCode === 200) return response;
    const refusal = await this.#refusalIn(response);
    if (!request.writableEnded) request.destroy();
    if (!expects || response.statusCode !== 417) throw refusal;
    [this.#expect, call.isSent] = ['refused', false];
    return await this.#post(call, options);
  }

  async #refusalIn(response: http.IncomingMessage): Promise<Error> {
    const problem: unknown = await text(response)
      .then(JSON.parse)
      .catch(() => null);
    return this.#refusalOf(response.statusCode ?? 0, problem);
  }

  #refusalOf(statusCode: number, problem: unknown): Error {
    const { error = `status ${statusCode}`, code } = propertiesOf(problem);
    const reason = String(error);
    const cause = statusCode === 400 ? new TypeError(reason) : new Error(reason);
    if (typeof code === 'string') Object.assign(cause, { code });
    if (statusCode === 400 || statusCode === 500) return cause;
    const origin = this.#origin;
    // A proxy responds like this while the process is unreachable, and may have forwarded the call.
    if (statusCode > 500) return new RuntimeConnectionError('CONNECTION_LOST', `${origin} answers with ${reason}`);
    return new RuntimeConnectionError('REFUSED', `${origin} refuses: ${reason}`, { cause });
  }

  #unreachable(error: unknown): never {
    const { owner } = this.#options;
    owner?.restorePath();
    const cause = messageOf(error) || propertiesOf(error).code;
    const hint = owner === undefined ? 'is ensemble.ui set there?' : 'no process has taken it over: see the log';
    throw new RuntimeConnectionError('UNREACHABLE', `cannot reach ${this.#origin} (${hint}): ${cause}`);
  }

  #lost(cause: unknown): never {
    throw new RuntimeConnectionError('CONNECTION_LOST', `lost the connection to ${this.#origin}: ${messageOf(cause)}`);
  }
}

function onceConnected(request: http.ClientRequest, { protocol }: URL, act: () => void): void {
  request.once('socket', (socket) => {
    if (socket.connecting) socket.once(protocol === 'https:' ? 'secureConnect' : 'connect', act);
    else act();
  });
}

function callOf(name: string, body: string, { repeat, onStored, isRepeated = false }: SendOptions = {}): LinkCall {
  return { name, body, repeat, onStored, isSent: false, isRepeated, away: null };
}

interface OwnerLinkOptions {
  readonly dataDir: string;
  readonly log: Log;
  readonly connectTimeoutMs?: number | undefined;
}

/** The link to the process that owns a data directory, over its socket. */
export function linkToOwner(
  folder: JoinFolder,
  { dataDir, log, connectTimeoutMs = 30_000 }: OwnerLinkOptions,
): HttpLink {
  const owner = { dataDir, socketPath: folder.ownerSocket, restorePath: (): void => void folder.ensureShortPath() };
  const warn = (text: string): void => log('warn', text);
  return new HttpLink({
    url: new URL('http://localhost/'),
    password: undefined,
    ca: undefined,
    connectTimeoutMs,
    warn,
    owner,
  });
}
