/**
 * One client of a running process: reads its requests, and writes each reply as soon as it is ready.
 *
 * While the client does not read, streams pause and no further requests are read. The limits are those of
 * admin-protocol.ts. A line that is too long or not UTF-8 ends the connection with an error reply; any other bad
 * request only gets one. When the client disconnects, the `signal` of its requests is aborted.
 */

import type { Socket } from 'node:net';
import { hasCode, isError, messageOf } from '../../../core/kit/errors.ts';
import {
  ADMIN_LINE_MAX,
  ADMIN_REQUESTS_MAX,
  type AdminReply,
  parseAdminRequest,
} from '../../kit/admin/admin-protocol.ts';
import type { AdminRequests } from '../../kit/admin/admin-requests.ts';
import { LineSplitter } from '../../kit/admin/line-splitter.ts';
import { sharedAbort } from '../../kit/shared-abort.ts';

interface AdminBackend<Host> {
  readonly requests: AdminRequests<Host>;
  readonly host: Host;
}

/** Resolves when the process is ready to answer this request. */
export type GetBackend<Host> = (request: string) => Promise<AdminBackend<Host>>;

export function serveAdmin<Host>(socket: Socket, getBackend: GetBackend<Host>): void {
  new AdminConnection(socket, getBackend).begin();
}

class AdminConnection<Host> {
  readonly #socket: Socket;
  readonly #getBackend: GetBackend<Host>;
  readonly #lines = new LineSplitter(ADMIN_LINE_MAX);
  readonly #disconnected = sharedAbort();
  #running = 0;
  #discardedBytes = 0;

  constructor(socket: Socket, getBackend: GetBackend<Host>) {
    this.#socket = socket;
    this.#getBackend = getBackend;
  }

  begin(): void {
    const disconnect = (): void => this.#disconnected.abort(new Error('the client has disconnected'));
    this.#socket.once('end', disconnect).once('close', disconnect);
    this.#socket.on('drain', () => this.#socket.resume());
    this.#socket.on('data', (chunk: Buffer) => this.#take(chunk));
  }

  #take(chunk: Buffer): void {
    if (this.#disconnected.signal.aborted) return this.#discard(chunk);
    try {
      for (const line of this.#lines.push(chunk)) this.#start(line);
    } catch (error) {
      const problem = hasCode(error, 'ERR_ENCODING_INVALID_ENCODED_DATA')
        ? 'the line is not valid UTF-8'
        : shortMessageOf(error);
      this.#write({ id: null, ok: false, error: problem, ...codeOf(error) });
      this.#socket.end();
      this.#disconnected.abort(error);
    }
  }

  /**
   * After an error that ends the connection: keeps reading for a while, because closing with unread data would discard
   * the reply.
   */
  #discard(chunk: Buffer): void {
    this.#discardedBytes += chunk.length;
    if (this.#discardedBytes > ADMIN_LINE_MAX) this.#socket.destroy();
  }

  #start(line: string): void {
    let id: number | null = null;
    try {
      const { request, params, ...rest } = parseAdminRequest(line);
      id = rest.id;
      if (this.#running >= ADMIN_REQUESTS_MAX)
        throw new Error(`too many requests at once, at most ${ADMIN_REQUESTS_MAX}`);
      void this.#answer(id, request, params);
    } catch (error) {
      this.#write({ id, ok: false, error: shortMessageOf(error) });
    }
  }

  /** Never rejects. */
  async #answer(id: number, name: string, params: Readonly<Record<string, unknown>>): Promise<void> {
    this.#running += 1;
    try {
      const { requests, host } = await this.#getBackend(name);
      const answer = requests.answer(name, params, { host, signal: this.#disconnected.signal });
      if (answer.type === 'stream') await this.#stream(id, answer.pieces);
      this.#write({ id, ok: true, result: answer.type === 'value' ? ((await answer.value) ?? null) : null });
    } catch (error) {
      this.#write({ id, ok: false, error: shortMessageOf(error), ...codeOf(error) });
    } finally {
      this.#running -= 1;
    }
  }

  async #stream(id: number, pieces: AsyncIterable<unknown>): Promise<void> {
    for await (const piece of pieces) {
      this.#disconnected.signal.throwIfAborted();
      this.#write({ id, piece });
      if (this.#socket.writableNeedDrain) await this.#untilTaken();
    }
  }

  /** Resolves when the client has read what was written; rejects when it disconnects. */
  #untilTaken(): Promise<void> {
    const { signal } = this.#disconnected;
    return new Promise((resolve, reject) => {
      const onDrain = (): void => {
        signal.removeEventListener('abort', onDisconnect);
        resolve();
      };
      const onDisconnect = (): void => {
        this.#socket.off('drain', onDrain);
        reject(signal.reason);
      };
      this.#socket.once('drain', onDrain);
      signal.addEventListener('abort', onDisconnect, { once: true });
    });
  }

  #write(reply: AdminReply): void {
    if (!this.#socket.writable) return;
    // An answer that is too long, or that JSON.stringify rejects, throws here and becomes an error reply.
    const line = Buffer.from(`${JSON.stringify(reply)}\n`);
    if (line.length > ADMIN_LINE_MAX)
      throw new Error(`the answer has ${line.length} bytes, more than ${ADMIN_LINE_MAX}: ask for less`);
    if (!this.#socket.write(line)) this.#socket.pause();
  }
}

function shortMessageOf(error: unknown): string {
  return messageOf(error).slice(0, 10_000);
}

function codeOf(error: unknown): { readonly code?: string } {
  return isError(error) && 'code' in error && typeof error.code === 'string' ? { code: error.code } : {};
}
