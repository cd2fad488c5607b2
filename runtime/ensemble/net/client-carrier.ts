/**
 * The connection under a client: a socket (client-ports.ts), or a link inside the process. The replica only sees this
 * interface.
 */

import type { Link } from '../../kit/bus/message-bus.ts';

export interface ClientCarrier {
  /** False for clients inside the process, to which the connection limits do not apply. */
  readonly isRemote: boolean;
  /** This process only passes the client's bytes on, so an open link does not show that the client is alive. */
  readonly isRelayed?: boolean;
  readonly isSecure: boolean;
  /** The client's `address:port`, for the log. */
  readonly peer: string;
  /** The address at which the client reached this process. */
  readonly localAddress: string;
  /** The client's certificate in DER, already verified; null: it has none. */
  readonly certificate: Uint8Array | null;
  /** Sends all parts at once. The carrier owns the bytes from now on. */
  send(...parts: readonly Buffer[]): void;
  /** Ends the connection after everything sent so far. */
  end(): void;
  /** Ends the connection at once. Data that was sent may be lost. */
  destroy(): void;
  /** Stops and resumes reading from the client. */
  pause(): void;
  resume(): void;
  /** Bytes that were sent and that the client has not read yet. */
  readonly queuedBytes: number;
}

/** The events of a carrier. `onClose` is the last one. */
export interface ClientSession {
  /** Bytes from the client, anywhere in the stream of frames. Their memory is not reused. */
  onChunk(chunk: Buffer): void;
  /** There is room for more output. */
  onDrain(): void;
  /** The client has closed its sending side. It may still read. */
  onEnd(): void;
  onClose(): void;
}

export type AcceptClient = (carrier: ClientCarrier, address: string) => ClientSession;

type Origin = Pick<ClientCarrier, 'isRelayed'>;

const LOCAL_ADDRESS = '127.0.0.1';

/** Serves a client inside the process: the same frames, over a link of the message bus. */
export function serveLink(link: Link, accept: AcceptClient, origin: Origin = {}): void {
  const session = accept(new LinkCarrier(link, origin), LOCAL_ADDRESS);
  link.onFrames((bytes, start, end) => session.onChunk(bytes.subarray(start, end)));
  link.onWritable(() => session.onDrain());
  link.onDown(() => session.onClose());
}

class LinkCarrier implements ClientCarrier {
  readonly isRemote = false;
  readonly isRelayed: boolean;
  readonly isSecure = false;
  readonly peer = 'a client of this process';
  readonly localAddress = LOCAL_ADDRESS;
  readonly certificate = null;
  readonly #link: Link;

  constructor(link: Link, { isRelayed = false }: Origin) {
    this.isRelayed = isRelayed;
    this.#link = link;
  }

  get queuedBytes(): number {
    return this.#link.queuedBytes;
  }

  send(...parts: readonly Buffer[]): void {
    for (const bytes of parts) this.#link.send(bytes);
    this.#link.flush();
  }

  end(): void {
    this.#link.close();
  }

  destroy(): void {
    this.#link.close();
  }

  pause(): void {
    this.#link.pause();
  }

  resume(): void {
    this.#link.resume();
  }
}
