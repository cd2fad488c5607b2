/**
 * The interface between the client and its transport: a TCP socket, or a message port to a replica in this process.
 *
 * A transport sends bytes, receives chunks, and reports when it opens and closes. The frames are the same on every
 * transport.
 */

import type { ServerAddress } from './connect-string.ts';

/** What a transport reports, in this order: `onOpen` at most once, `onChunk` any number of times, `onClose` exactly once. */
export interface TransportListener {
  onOpen(): void;
  /** The chunk belongs to the listener: the transport does not write to it again. */
  onChunk(chunk: Uint8Array): void;
  /** @param cause  a readable one-line reason. Also called if opening fails. */
  onClose(cause: Error): void;
}

/** A connection that carries the client's bytes to a server. */
export interface Transport {
  /**
   * True if the transport reports a dead peer immediately, so silence is harmless. Default false: only a timeout
   * detects it.
   */
  readonly tellsEnd?: boolean;
  /** Takes ownership of the bytes, so don't modify them afterwards. Bytes written after `onClose` are dropped. */
  write(bytes: Uint8Array): void;
  /** Closes the transport immediately. The listener gets no more calls, not even `onClose`. Idempotent. */
  close(): void;
}

/** Starts opening a transport. Must not call the listener synchronously. */
export type OpenTransport = (server: ServerAddress, listener: TransportListener) => Transport;
