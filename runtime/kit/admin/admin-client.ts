/**
 * Sends requests to a running process over its local socket, one at a time. A streamed answer is read only as fast as
 * it is used, and slows the process down to that speed. `close` cancels the request in progress.
 */

import net from 'node:net';
import { isError } from '../../../core/kit/errors.ts';
import { ADMIN_LINE_MAX, type AdminReply, parseAdminReply } from './admin-protocol.ts';
import { type AdminSocket, isRunning, listensOn, listSockets, mayMean, type ProcessName } from './admin-sockets.ts';
import { LineSplitter } from './line-splitter.ts';

/** This user runs no threadkeeper of that name. */
export class NotRunningError extends Error {
  readonly code = 'NOT_RUNNING';

  /** @param others  the processes that do run */
  constructor(name: ProcessName, others: readonly AdminSocket[]) {
    const advice = others.length === 0 ? '' : `; choose one that runs: ${choicesOf(others)}`;
    super(`you have no threadkeeper running ${describeName(name)}${advice}`);
    this.name = 'NotRunningError';
  }
}

/** The name fits several processes, so the command goes to none. */
export class AmbiguousProcessError extends Error {
  constructor(name: ProcessName, found: readonly AdminSocket[]) {
    super(`you have several threadkeepers running ${describeName(name)}; choose one: ${choicesOf(found)}`);
    this.name = 'AmbiguousProcessError';
  }
}

/** The running process refused the request, with this message and code. */
export class RefusedError extends Error {
  readonly code: string | null;

  constructor(message: string, code: string | null) {
    super(message);
    this.name = 'RefusedError';
    this.code = code;
  }
}

/** How many processes an error lists. */
const CHOICES_MAX = 8;

export type RequestParameters = Readonly<Record<string, unknown>>;

export class AdminClient {
  readonly #socket: net.Socket;
  readonly #chunks: AsyncIterator<Buffer>;
  readonly #splitter = new LineSplitter(ADMIN_LINE_MAX);
  #lines: Iterator<string> = [].values();
  #asked = 0;

  /** @param which  `any` if each process of that name can respond for all @throws NotRunningError, AmbiguousProcessError */
  static async connect(name: ProcessName, which: 'only' | 'any' = 'only'): Promise<AdminClient> {
    const all = listSockets();
    const live = await connectToLive(all.filter((socket) => mayMean(name, socket)));
    const exact = live.filter((one) => typeof name === 'object' && 'host' in name && listensOn(name.host, one));
    const meant = exact.length > 0 ? exact : live;
    const chosen = meant.length === 1 || which === 'any' ? meant[0] : undefined;
    for (const one of live) if (one !== chosen) one.connection.destroy();
    if (chosen !== undefined) return new AdminClient(chosen.connection);
    if (meant.length > 1) throw new AmbiguousProcessError(name, meant);
    throw new NotRunningError(name, all.filter(isRunning));
  }

  /** Connects to each runtime of a process. */
  static async connectAll(pid: number): Promise<readonly AdminClient[]> {
    const live = await connectToLive(listSockets().filter((socket) => socket.pid === pid));
    return live.map(({ connection }) => new AdminClient(connection));
  }

  /** Use `AdminClient.connect`. */
  private constructor(socket: net.Socket) {
    this.#socket = socket;
    this.#chunks = socket[Symbol.asyncIterator]();
    // The iterator reports errors, but only while somebody reads. Without a listener, any other error would end the
    // process.
    socket.on('error', () => {});
  }

  /** @throws RefusedError; Error when the runtime ends before it answers */
  async ask(request: string, params: RequestParameters = {}): Promise<unknown> {
    for await (const reply of this.#replies(request, params)) if ('ok' in reply) return reply.result;
    throw Object.assign(new Error('the runtime ended before it answered'), { code: 'CONNECTION_LOST' });
  }

  /** The pieces of a streamed answer. @throws as `ask` */
  async *stream(request: string, params: RequestParameters = {}): AsyncGenerator<unknown> {
    for await (const reply of this.#replies(request, params)) {
      if ('ok' in reply) return;
      yield reply.piece;
    }
    throw Object.assign(new Error('the runtime ended before its answer did'), { code: 'CONNECTION_LOST' });
  }

  /** Idempotent. */
  close(): void {
    this.#socket.destroy();
  }

  /** Ends after the last reply, or with the connection. */
  async *#replies(
    request: string,
    params: RequestParameters,
  ): AsyncGenerator<Exclude<AdminReply, { readonly ok: false }>> {
    this.#asked += 1;
    const id = this.#asked;
    const line = Buffer.from(`${JSON.stringify({ id, request, params })}\n`);
    if (line.length > ADMIN_LINE_MAX)
      throw new RangeError(`the request has ${line.length} bytes, more than ${ADMIN_LINE_MAX}`);
    this.#socket.write(line);
    for (let text = await this.#line(); text !== null; text = await this.#line()) {
      const reply = parseAdminReply(text);
      // It belongs to an earlier stream that was not read to its end.
      if (reply.id !== null && reply.id !== id) continue;
      if ('ok' in reply && !reply.ok) throw new RefusedError(reply.error, reply.code ?? null);
      yield reply;
      if ('ok' in reply) return;
    }
  }

  async #line(): Promise<string | null> {
    for (;;) {
      const line = this.#lines.next();
      if (line.done !== true) return line.value;
      const chunk = await this.#chunk();
      if (chunk === null) return null;
      this.#lines = this.#splitter.push(chunk);
    }
  }

  /** Null at the end. A process that is killed, or has no descriptor left for the connection, resets it. */
  async #chunk(): Promise<Buffer | null> {
    try {
      const chunk = await this.#chunks.next();
      return chunk.done === true ? null : chunk.value;
    } catch (error) {
      if (isError(error) && 'code' in error && (error.code === 'ECONNRESET' || error.code === 'EPIPE')) return null;
      throw error;
    }
  }
}

interface LiveSocket extends AdminSocket {
  readonly connection: net.Socket;
}

/** Skips the sockets that killed processes have left. */
async function connectToLive(sockets: readonly AdminSocket[]): Promise<readonly LiveSocket[]> {
  const attempts = sockets.map(
    (socket) =>
      new Promise<readonly LiveSocket[]>((resolve, reject) => {
        const connection = net.connect(socket.path, () => resolve([{ ...socket, connection }]));
        connection.on('error', (error: NodeJS.ErrnoException) => {
          if (error.code === 'ENOENT' || error.code === 'ECONNREFUSED') resolve([]);
          else reject(error);
        });
      }),
  );
  return (await Promise.all(attempts)).flat();
}

function describeName(name: ProcessName): string {
  if (typeof name === 'number') return `with client port ${name}`;
  if ('pid' in name) return `with process id ${name.pid}`;
  if ('project' in name) return `in ${name.project}`;
  if ('dataDir' in name) return `with the data directory ${name.dataDir}`;
  if ('appFolder' in name) return `as an app in ${name.appFolder}, or on the default port`;
  return 'connect' in name ? `connected to ${name.connect}` : `with client port ${name.port} on ${name.host}`;
}

function choicesOf(sockets: readonly AdminSocket[]): string {
  // A port helps you to recognize a process. One process may have several runtimes.
  const choices = [...new Set(sockets.toSorted((a, b) => Number(a.port === 0) - Number(b.port === 0)).map(choiceOf))];
  return [...choices.slice(0, CHOICES_MAX), ...(choices.length > CHOICES_MAX ? ['…'] : [])].join(', ');
}

function choiceOf({ pid, port }: AdminSocket): string {
  if (pid === null) return `--client-port ${port}`;
  return port === 0 ? `--pid ${pid}` : `--pid ${pid} (client port ${port})`;
}
