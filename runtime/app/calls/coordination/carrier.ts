/**
 * The client's side of ZooKeeper's protocol over a runtime's API, for processes that have no port to connect to. It uses only
 * ordinary requests, so it passes the same sockets, proxies and access rules as every other call.
 *
 *     runtime.sessions    checks the caller's access, and tells the client's settings
 *     runtime.connect     a stream: the connection's id, then the server's bytes. The connection ends with it
 *     runtime.send        the client's bytes, one call at a time
 */

import { asError } from '../../../../core/kit/errors.ts';
import type { OpenTransport, Transport, TransportListener } from '../../../client/connection/transport.ts';

/** In base64, this fits into the body of a request. */
const SEND_BYTES_MAX = 4 << 20;

/** The server's name in the connect string of a carried client. No machine has it (RFC 2606). */
export const CARRIED_SERVER = 'app.invalid';

export interface SessionSettings {
  /** The path in `ensemble.connect`, or an empty string. */
  readonly chroot: string;
  readonly frameBytesMax: number;
  /** The timeout to ask an external ensemble for. Our own replicas apply the configured bounds themselves. */
  readonly sessionTimeoutMs?: number;
}

/** `data` is in base64. */
export type ConnectionPiece = { readonly connection: string } | { readonly data: string };

export interface CarrierApi {
  /** Runs `runtime.connect` until it ends, or the signal aborts. */
  connect(onPiece: (piece: ConnectionPiece) => void, signal: AbortSignal): Promise<unknown>;
  send(params: { readonly connection: string; readonly data: string }, signal: AbortSignal): Promise<unknown>;
}

export function carriedTransport(api: CarrierApi): OpenTransport {
  return (_server, listener) => new CarriedTransport(api, listener);
}

class CarriedTransport implements Transport {
  readonly #api: CarrierApi;
  readonly #listener: TransportListener;
  readonly #closing = new AbortController();
  #connection = '';
  /** The client bounds its pending requests, and so these. */
  readonly #unsent: Uint8Array[] = [];
  #isSending = false;

  constructor(api: CarrierApi, listener: TransportListener) {
    this.#api = api;
    this.#listener = listener;
    api
      .connect((piece) => this.#onPiece(piece), this.#closing.signal)
      .then(() => this.#fail(new Error('the runtime has closed the connection')), this.#fail);
  }

  write(bytes: Uint8Array): void {
    this.#unsent.push(bytes);
    if (!this.#isSending) this.#sendAll().catch(this.#fail);
  }

  close(): void {
    this.#closing.abort();
  }

  #onPiece(piece: ConnectionPiece): void {
    if (this.#closing.signal.aborted) return;
    if ('data' in piece) return this.#listener.onChunk(Buffer.from(piece.data, 'base64'));
    this.#connection = piece.connection;
    this.#listener.onOpen();
  }

  async #sendAll(): Promise<void> {
    const { signal } = this.#closing;
    this.#isSending = true;
    while (this.#unsent.length > 0 && !signal.aborted) {
      const bytes = Buffer.concat(this.#unsent.splice(0));
      if (bytes.length > SEND_BYTES_MAX) this.#unsent.push(bytes.subarray(SEND_BYTES_MAX));
      await this.#api.send({ connection: this.#connection, data: bytes.toString('base64', 0, SEND_BYTES_MAX) }, signal);
    }
    this.#isSending = false;
  }

  readonly #fail = (error: unknown): void => {
    if (this.#closing.signal.aborted) return;
    this.close();
    this.#listener.onClose(asError(error));
  };
}
