/**
 * Calls the HTTP API of a running process. A call waits while the process is unreachable. A change is never sent twice,
 * because it may already have been executed. A stream reconnects until its reader leaves.
 */

import { once } from 'node:events';
import http from 'node:http';
import https from 'node:https';
import { text } from 'node:stream/consumers';
import { setTimeout as pause } from 'node:timers/promises';
import { messageOf } from '../../../core/kit/errors.ts';
import { monotonicMs } from '../../kit/clock.ts';
import { sharedAbort, withAnySignal } from '../../kit/shared-abort.ts';
import { errorOf, HEARTBEAT_MS, type StreamPiece } from './messages.ts';

const PAUSE_MS = { first: 50, max: 1000 };
const SILENCE_MS = 4 * HEARTBEAT_MS;
/** Shorter than the server's 5 s idle timeout, so that no call races with it. */
const IDLE_MS = 3000;
/** Connection pool sizes. Requests wait for handlers, so they get a separate pool and don't block other calls. */
const SOCKETS = { calls: 32, requests: 256 };
/** These change nothing, so they are sent again if the connection breaks. */
const READS: ReadonlySet<string> = new Set(['runtime.hello', 'runtime.stateOf']);

/** The process is unreachable or rejects this client. */
export class RuntimeConnectionError extends Error {
  readonly code: 'UNREACHABLE' | 'CONNECTION_LOST' | 'REFUSED' | 'CLOSED';
  /** `unknown` means that the process may have executed the call. */
  readonly applied: 'no' | 'unknown';

  constructor(code: RuntimeConnectionError['code'], message: string) {
    super(message);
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
}

interface SendOptions {
  readonly lane?: keyof typeof SOCKETS;
  readonly signal?: AbortSignal | undefined;
}

export interface StreamSubscription<Piece> {
  /** Called for each attempt. */
  readonly params: () => object;
  readonly onPiece: (piece: Piece) => void;
  /** An attempt has failed, or the stream has ended. */
  readonly onBreak: () => void;
  /** Names the stream in the log. */
  readonly subject: string;
  readonly signal: AbortSignal;
}

export class HttpLink {
  readonly #options: LinkOptions;
  readonly #http: typeof http | typeof https;
  readonly #agents: Readonly<Record<keyof typeof SOCKETS | 'streams', http.Agent>>;
  readonly #closing = sharedAbort();

  constructor(options: LinkOptions) {
    this.#options = options;
    this.#http = options.url.protocol === 'https:' ? https : http;
    const agent = (maxSockets: number) => new this.#http.Agent({ keepAlive: true, maxSockets, timeout: IDLE_MS });
    this.#agents = { calls: agent(SOCKETS.calls), requests: agent(SOCKETS.requests), streams: new this.#http.Agent() };
  }

  /**
   * @param body  JSON
   * @throws RuntimeConnectionError; TypeError if the process rejects the parameters
   */
  async call<Answer>(name: string, body: string, { lane = 'calls', signal }: SendOptions = {}): Promise<Answer> {
    const startedMs = monotonicMs();
    return await withAnySignal([this.#closing.signal, ...(signal === undefined ? [] : [signal])], async (until) => {
      for (let attempt = 0; ; attempt += 1) {
        until.throwIfAborted();
        try {
          const response = await this.#post(name, body, { agent: this.#agents[lane], signal: until });
          return this.#parse(await text(response).catch((error: unknown) => this.#lost(error)));
        } catch (error) {
          signal?.throwIfAborted();
          const code = error instanceof RuntimeConnectionError ? error.code : null;
          const isAway = code === 'UNREACHABLE' || (code === 'CONNECTION_LOST' && READS.has(name));
          if (!isAway || monotonicMs() - startedMs >= this.#options.connectTimeoutMs) throw error;
        }
        await backOff(attempt, until);
      }
    });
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
          if (!hasBegun && !(error instanceof RuntimeConnectionError && error.code !== 'REFUSED')) throw error;
          const cause = messageOf(error);
          if (cause !== warned) this.#options.warn(`${following.subject}: ${cause}; reconnecting`);
          warned = cause;
        }
        following.onBreak();
        await backOff(attempt, signal);
      }
    });
  }

  close(): void {
    this.#closing.abort(new RuntimeConnectionError('CLOSED', 'the connection to the runtime is closed'));
    for (const agent of Object.values(this.#agents)) agent.destroy();
  }

  async #read<Piece>(
    name: string,
    body: string,
    { signal, onPiece }: Pick<StreamSubscription<Piece>, 'signal' | 'onPiece'>,
  ): Promise<never> {
    const response = await this.#post(name, body, { agent: this.#agents.streams, signal, timeout: SILENCE_MS });
    try {
      // Not readline: it would also return the start of a line that the connection cut off.
      let rest = '';
      for await (const chunk of this.#chunksOf(response)) {
        const lines = chunk.split('\n');
        lines[0] = rest + lines[0];
        rest = lines.pop() ?? '';
        for (const line of lines) {
          const message: StreamPiece<Piece> = this.#parse(line);
          if ('failure' in message) throw errorOf(message.failure);
          if (message.piece !== undefined && !signal.aborted) onPiece(message.piece);
        }
      }
      return this.#lost('the stream ended');
    } finally {
      response.destroy();
    }
  }

  #parse<Message>(json: string): Message {
    const message = JSON.parse(json);
    if (message?.isStarting !== true) return message;
    throw new RuntimeConnectionError(
      'UNREACHABLE',
      `the pipelines at ${this.#options.url.origin} have not started yet`,
    );
  }

  async *#chunksOf(response: http.IncomingMessage): AsyncGenerator<string> {
    try {
      yield* response.setEncoding('utf8');
    } catch (error) {
      this.#lost(error);
    }
  }

  async #post(name: string, body: string, options: http.RequestOptions): Promise<http.IncomingMessage> {
    const { url, password, ca } = this.#options;
    const request = this.#http.request(new URL(`api/${name}`, url), {
      ...options,
      ...(password === undefined ? {} : { auth: `:${password}` }),
      ...(ca === undefined ? {} : { ca }),
      method: 'POST',
      headers: { 'content-type': 'application/json' },
    });
    request.on('error', () => {}); // later errors also end the response
    if (options.timeout !== undefined) request.on('timeout', () => request.destroy(new Error('no heartbeat')));
    let isConnected = false;
    request.once('socket', (socket) => {
      isConnected = !socket.connecting;
      if (socket.connecting)
        socket.once(url.protocol === 'https:' ? 'secureConnect' : 'connect', () => (isConnected = true));
    });
    const [response]: http.IncomingMessage[] = await once(request.end(body), 'response').catch((error: unknown) => {
      if (isConnected) this.#lost(error);
      const cause = messageOf(error) || Object(error).code;
      throw new RuntimeConnectionError(
        'UNREACHABLE',
        `cannot reach ${url.origin} (is ensemble.ui set there?): ${cause}`,
      );
    });
    if (response === undefined) return this.#lost('no response');
    if (response.statusCode !== 200) throw await this.#refusalIn(response);
    return response;
  }

  async #refusalIn(response: http.IncomingMessage): Promise<Error> {
    const { statusCode = 0 } = response;
    const reason = await text(response)
      .then((body) => String(JSON.parse(body).error))
      .catch(() => `status ${statusCode}`);
    if (statusCode === 400) return new TypeError(reason);
    if (statusCode === 500) return new Error(reason);
    const { origin } = this.#options.url;
    // A proxy responds like this while the process is unreachable, and may have forwarded the call.
    if (statusCode > 500) return new RuntimeConnectionError('CONNECTION_LOST', `${origin} answers with ${reason}`);
    return new RuntimeConnectionError('REFUSED', `${origin} refuses: ${reason}`);
  }

  #lost(cause: unknown): never {
    throw new RuntimeConnectionError(
      'CONNECTION_LOST',
      `lost the connection to ${this.#options.url.origin}: ${messageOf(cause)}`,
    );
  }
}

/** Ends early when the signal is aborted. */
async function backOff(attempt: number, signal: AbortSignal): Promise<void> {
  await pause(Math.min(PAUSE_MS.max, PAUSE_MS.first * 2 ** attempt), null, { signal }).catch(() => {});
}
