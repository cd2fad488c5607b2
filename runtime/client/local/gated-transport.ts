/**
 * Delays a replica's replies and events until the tree in the calling thread has the same commits. So local reads are
 * never older than what the client already knows: they show its own writes, and the changes that events report.
 *
 * A chunk holds whole frames (a bus frame is what a replica wrote in one turn); the first of a connection is the answer
 * to the handshake, every other one begins with a header that names a zxid. Chunks are delivered in order. Limit:
 * `HELD_BYTES_MAX` bytes of waiting chunks; above it the connection is closed, like that of a client that does not read.
 */

import type { OpenTransport, Transport, TransportListener } from '../connection/transport.ts';

/** What says how far the local tree has come. */
interface LocalTreeProgress {
  hasShown(zxid: number): boolean;
  whenShown(zxid: number, proceed: () => void): void;
}

const HELD_BYTES_MAX = 64 << 20;
const LENGTH_SIZE = 4;
/** The zxid's offset in a ReplyHeader: int xid; long zxid. */
const ZXID_AT = LENGTH_SIZE + 4;
const HEADER_SIZE = ZXID_AT + 8;

export function gatedTransport(open: OpenTransport, gate: LocalTreeProgress): OpenTransport {
  return (server, listener) => new GatedTransport(gate, listener).start((inner) => open(server, inner));
}

class GatedTransport implements Transport {
  readonly #gate: LocalTreeProgress;
  readonly #listener: TransportListener;
  #inner: Transport | null = null;
  readonly #held: Uint8Array[] = [];
  #heldBytes = 0;
  #closedBy: Error | null = null;
  #isGreeted = false;
  #isClosed = false;

  constructor(gate: LocalTreeProgress, listener: TransportListener) {
    this.#gate = gate;
    this.#listener = listener;
  }

  get tellsEnd(): boolean {
    return this.#inner?.tellsEnd === true;
  }

  start(open: (listener: TransportListener) => Transport): this {
    this.#inner = open({
      onOpen: () => this.#listener.onOpen(),
      onChunk: (chunk) => this.#onChunk(chunk),
      onClose: (cause) => this.#onClose(cause),
    });
    return this;
  }

  write(bytes: Uint8Array): void {
    this.#inner?.write(bytes);
  }

  close(): void {
    this.#isClosed = true;
    this.#held.length = 0;
    this.#inner?.close();
  }

  #onChunk(chunk: Uint8Array): void {
    this.#held.push(chunk);
    this.#heldBytes += chunk.length;
    if (this.#held.length === 1) this.#pass();
    if (this.#heldBytes <= HELD_BYTES_MAX || this.#isClosed) return;
    this.close();
    this.#listener.onClose(new Error('the observer of this thread falls behind'));
  }

  // The end is reported after the waiting chunks.
  #onClose(cause: Error): void {
    this.#closedBy = cause;
    if (this.#held.length === 0) this.#listener.onClose(cause);
  }

  readonly #pass = (): void => {
    for (let chunk = this.#held[0]; chunk !== undefined && !this.#isClosed; chunk = this.#held[0]) {
      const zxid = highestZxid(chunk, this.#isGreeted ? 0 : frameEnd(chunk, 0));
      if (!this.#gate.hasShown(zxid)) return this.#gate.whenShown(zxid, this.#pass);
      this.#isGreeted = true;
      this.#held.shift();
      this.#heldBytes -= chunk.length;
      this.#listener.onChunk(chunk);
    }
    if (this.#closedBy !== null && !this.#isClosed) this.#listener.onClose(this.#closedBy);
  };
}

/** In the headers of the frames from `start` on; 0 where none names one. */
function highestZxid(chunk: Uint8Array, start: number): number {
  const view = new DataView(chunk.buffer, chunk.byteOffset, chunk.byteLength);
  let highest = 0;
  for (let at = start; at + HEADER_SIZE <= chunk.length; at = frameEnd(chunk, at)) {
    const zxid = view.getInt32(at + ZXID_AT) * 2 ** 32 + view.getUint32(at + ZXID_AT + 4);
    if (zxid > highest) highest = zxid;
  }
  return highest;
}

function frameEnd(chunk: Uint8Array, at: number): number {
  const length = new DataView(chunk.buffer, chunk.byteOffset, chunk.byteLength).getInt32(at);
  return at + LENGTH_SIZE + Math.max(length, 0);
}
