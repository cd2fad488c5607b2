/**
 * One connection to one server: opening, handshake, frames in both directions, end. A session usually has several of
 * them, one after the other.
 *
 *     opening ──onOpen──▶ handshake ──ConnectResponse──▶ established
 *        └───────────────────┴──────────────┴──▶ down (reported once, unless the session closed it)
 *
 * It records when the last byte was sent and received; the session decides what follows from that. A frame that cannot be
 * decoded ends the connection, because the following bytes could be misread too.
 */

import {
  type ConnectRequest,
  type ConnectResponse,
  readConnectResponse,
  writeConnectRequest,
} from '../../../core/ensemble/jute/connect.ts';
import {
  ReplyJoiner,
  readCapabilities,
  readFrameLimit,
  writeExtensionRequest,
  writeFrameLimit,
} from '../../../core/ensemble/jute/extensions.ts';
import { FrameDecoder } from '../../../core/ensemble/jute/frame.ts';
import { JuteError, JuteReader } from '../../../core/kit/jute-reader.ts';
import { JuteWriter } from '../../../core/kit/jute-writer.ts';
import type { SessionClock } from '../session/clock.ts';
import type { ServerAddress } from './connect-string.ts';
import { FRAME_PREFIX_SIZE } from './frame-writer.ts';
import type { OpenTransport, Transport } from './transport.ts';

interface ConnectionListener {
  onHandshake(response: ConnectResponse): void;
  /** The reader is at a ReplyHeader; it and its bytes are lent for the call. @throws JuteError to end the connection */
  onFrame(reader: JuteReader): void;
  /**
   * A reply exceeds `frameBytesMax`. The reader holds only its header, and the rest is skipped.
   * @throws JuteError to drop the connection
   */
  onLongFrame(reader: JuteReader, claimedBytes: number): void;
  onDown(cause: Error): void;
}

interface ConnectionParts {
  readonly server: ServerAddress;
  readonly openTransport: OpenTransport;
  readonly request: ConnectRequest;
  readonly frameBytesMax: number;
  readonly clock: SessionClock;
  readonly listener: ConnectionListener;
}

export class Connection {
  readonly server: ServerAddress;
  lastSentMs: number;
  /** Bits of `Capability`, as the server answered; 0 before it has. */
  capabilities = 0;
  /** Longest request that the server takes, as far as it has said so. */
  requestBytesMax = Number.POSITIVE_INFINITY;
  readonly #clock: SessionClock;
  readonly #listener: ConnectionListener;
  readonly #decoder: FrameDecoder;
  readonly #reader = new JuteReader();
  readonly #joiner = new ReplyJoiner();
  readonly #transport: Transport;
  #lastHeardMs: number;
  #isEstablished = false;
  #isDown = false;

  constructor({ server, openTransport, request, frameBytesMax, clock, listener }: ConnectionParts) {
    this.server = server;
    this.#clock = clock;
    this.#listener = listener;
    this.#decoder = new FrameDecoder(frameBytesMax);
    this.#lastHeardMs = clock.nowMs();
    this.lastSentMs = this.#lastHeardMs;
    this.#transport = openTransport(server, {
      onOpen: () => this.write(encodeHandshake(request, frameBytesMax)),
      onChunk: (chunk) => this.#onChunk(chunk),
      onClose: (cause) => this.fail(cause),
    });
  }

  /** See `Transport.tellsEnd`. */
  get tellsEnd(): boolean {
    return this.#transport.tellsEnd === true;
  }

  /** When the server was last known to be there. */
  get lastHeardMs(): number {
    return this.tellsEnd && !this.#isDown ? this.#clock.nowMs() : this.#lastHeardMs;
  }

  /** The handshake was answered, even if the connection has ended since. */
  get wasEstablished(): boolean {
    return this.#isEstablished;
  }

  get isEstablished(): boolean {
    return this.#isEstablished && !this.#isDown;
  }

  /** Takes the bytes over. */
  write(bytes: Uint8Array): void {
    if (this.#isDown) return;
    this.lastSentMs = this.#clock.nowMs();
    this.#transport.write(bytes);
  }

  /** Ends the connection from this side, and reports it. */
  fail(cause: Error): void {
    if (this.#isDown) return;
    this.close();
    this.#listener.onDown(cause);
  }

  /** Ends the connection without a report. Idempotent. */
  close(): void {
    this.#lastHeardMs = this.lastHeardMs;
    this.#isDown = true;
    this.#transport.close();
  }

  #onChunk(chunk: Uint8Array): void {
    if (this.#isDown) return;
    this.#lastHeardMs = this.#clock.nowMs();
    try {
      this.#decoder.push(chunk, this.#onFrame);
    } catch (error) {
      if (!(error instanceof JuteError)) throw error;
      this.fail(error);
    }
  }

  readonly #onFrame = (bytes: Uint8Array, start: number, end: number): void => {
    // An earlier frame of the same chunk may have ended this connection.
    if (this.#isDown) return;
    this.#reader.reset(bytes, start, end);
    if (this.#isEstablished) {
      const reply = this.#joiner.take(this.#reader);
      if (reply !== null) this.#listener.onFrame(reply);
      return;
    }
    const response = readConnectResponse(this.#reader);
    this.capabilities = readCapabilities(this.#reader);
    if (this.capabilities !== 0) this.requestBytesMax = readFrameLimit(this.#reader);
    this.#isEstablished = true;
    this.#decoder.onLongFrame = this.#onLongFrame;
    this.#listener.onHandshake(response);
  };

  readonly #onLongFrame = (bytes: Uint8Array, start: number, end: number, claimedBytes: number): void => {
    if (!this.#isDown) this.#listener.onLongFrame(this.#reader.reset(bytes, start, end), claimedBytes);
  };
}

function encodeHandshake(request: ConnectRequest, frameBytesMax: number): Uint8Array {
  const writer = new JuteWriter(64);
  const start = writer.reserve(FRAME_PREFIX_SIZE);
  writeConnectRequest(writer, request);
  writeExtensionRequest(writer);
  writeFrameLimit(writer, frameBytesMax);
  writer.patchInt(start, writer.length - start - FRAME_PREFIX_SIZE);
  return writer.copy();
}
