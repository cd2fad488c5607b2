/**
 * A session's requests in order: first those in flight, then those waiting to be sent.
 *
 * A request is encoded once, into the outbox, when it is made. Everything from one turn of the event loop is sent as
 * one buffer. Frames stay in the outbox while disconnected, which is safe because their bytes don't depend on the
 * connection. A request that is in flight when a connection ends cannot be resent, because it may have been applied.
 *
 * At most `requestsMax` requests and `bytesMax` bytes can be pending. At the limit, `hasRoom` is false and the session
 * rejects new requests.
 */

import { JUTE_MAX_BUFFER } from '../../../core/ensemble/jute/frame.ts';
import { Fifo } from '../../../core/kit/fifo.ts';
import { JuteError, type JuteReader } from '../../../core/kit/jute-reader.ts';
import { JuteWriter } from '../../../core/kit/jute-writer.ts';
import { FRAME_PREFIX_SIZE, type RequestFrame, writeFrame } from '../connection/frame-writer.ts';
import type { ClientFailure, PendingRequest } from './pending-request.ts';

export interface QueueBounds {
  readonly requestsMax: number;
  readonly bytesMax: number;
}

interface Failure {
  readonly code: ClientFailure;
  readonly detail: string | null;
}

const FIRST_XID = 1;
const LAST_XID = 0x7fffffff;
const OUTBOX_BYTES = 16_384;
const OUTBOX_BYTES_MAX = 65_536;
/** Up to this size, copying the outbox is cheaper than giving its memory away. */
const COPY_BYTES_MAX = 4096;

export class RequestQueue {
  readonly #bounds: QueueBounds;
  readonly #outbox = new JuteWriter(OUTBOX_BYTES);
  readonly #sent = new Fifo<PendingRequest>();
  readonly #waiting = new Fifo<PendingRequest>();
  #pendingBytes = 0;
  #nextXid = FIRST_XID;
  #lastXidSent = 0;
  /** Size of the large request over which a connection has ended. */
  #suspectBytes = Number.POSITIVE_INFINITY;

  constructor(bounds: QueueBounds) {
    this.#bounds = bounds;
  }

  get hasRoom(): boolean {
    const count = this.#sent.size + this.#waiting.size;
    return count < this.#bounds.requestsMax && this.#pendingBytes < this.#bounds.bytesMax;
  }

  /** Whether nothing is in flight or waiting to be sent. */
  get isEmpty(): boolean {
    return this.#sent.size + this.#waiting.size === 0;
  }

  /** Whether any request is in flight. */
  get hasSent(): boolean {
    return this.#sent.size > 0;
  }

  /** Bytes that wait to be sent. */
  get outboxBytes(): number {
    return this.#outbox.length;
  }

  /** The xid of the last request sent, or 0 before the first. */
  get lastXidSent(): number {
    return this.#lastXidSent;
  }

  takeXid(): number {
    const xid = this.#nextXid;
    this.#nextXid = xid === LAST_XID ? FIRST_XID : xid + 1;
    return xid;
  }

  /**
   * Encodes a request at the end of the outbox. Call `push` or `takeBack` before you encode another.
   * @returns the size of the frame, prefix included
   * @throws if a value in the body has the wrong type. The outbox is left unchanged.
   */
  encode<Body>(frame: RequestFrame<Body>): number {
    const { length } = this.#outbox;
    try {
      return writeFrame(this.#outbox, frame);
    } catch (error) {
      this.#outbox.length = length;
      throw error;
    }
  }

  takeBack(frameBytes: number): void {
    this.#outbox.length -= frameBytes;
  }

  /** Adds the request whose frame was just encoded. */
  push(request: PendingRequest): void {
    this.#waiting.push(request);
    this.#pendingBytes += request.frameBytes;
  }

  /** Adds a request whose frame the caller sends, ahead of everything that waits. */
  pushSent(request: PendingRequest): void {
    this.#sent.push(request);
    this.#pendingBytes += request.frameBytes;
  }

  /**
   * Takes all waiting frames as one buffer that the caller owns, or returns null if no frame waits. Their requests now
   * count as sent.
   */
  takeOutbox(): Uint8Array | null {
    const last = this.#sift(this.#sent);
    const size = this.#outbox.length;
    if (size === 0) return null;
    this.#lastXidSent = last?.xid ?? this.#lastXidSent;
    if (size > COPY_BYTES_MAX) return this.#outbox.detach(Math.min(size, OUTBOX_BYTES_MAX));
    const bytes = Buffer.from(this.#outbox.view());
    this.#outbox.reset();
    return bytes;
  }

  /** Settles the oldest request on the wire. @throws JuteError if the reply is out of order or does not decode */
  onReply(xid: number, error: number, reader: JuteReader): void {
    this.#takeSent(xid).onReply(reader, error);
  }

  /** Fails the oldest request on the wire, whose reply is unusable. @throws JuteError if the reply is out of order */
  failReply(xid: number, code: ClientFailure, detail: string): void {
    this.#takeSent(xid).fail(code, detail);
  }

  #takeSent(xid: number): PendingRequest {
    const request = this.#sent.peek();
    if (request === undefined || request.xid !== xid) {
      throw new JuteError(`expected a reply with xid ${request?.xid ?? 'none'}, found ${xid}`);
    }
    this.#sent.shift();
    this.#pendingBytes -= request.frameBytes;
    if (request.frameBytes > JUTE_MAX_BUFFER) this.#suspectBytes = Number.POSITIVE_INFINITY;
    return request;
  }

  /**
   * A connection has ended. A server closes the connection without a response if a request is too large, by default if
   * it has more than `JUTE_MAX_BUFFER` bytes. So if a longer request was the oldest one when this connection and one
   * before it ended, it fails permanently, because it would end every connection.
   */
  blameOldest(): void {
    const oldest = this.#sent.peek();
    const bytes = (oldest?.frameBytes ?? 0) - FRAME_PREFIX_SIZE;
    if (oldest === undefined || bytes <= JUTE_MAX_BUFFER) return;
    const detail = `the server closed the connection over a request of ${bytes} bytes: does its jute.maxbuffer allow that?`;
    oldest.fail(bytes >= this.#suspectBytes ? 'BAD_ARGUMENTS' : 'CONNECTION_LOSS', detail, 'unknown');
    this.#suspectBytes = bytes;
  }

  /** Fails all requests in flight. */
  failSent(code: ClientFailure, detail: string | null): void {
    for (const request of this.#sent.drain()) {
      this.#pendingBytes -= request.frameBytes;
      request.fail(code, detail);
    }
  }

  /** Fails the requests queued at or before `queuedAtMs`, and drops aborted ones. */
  failWaitingSince(queuedAtMs: number, code: ClientFailure, detail: string | null): void {
    this.#failWaiting((request) => (request.queuedAtMs <= queuedAtMs ? { code, detail } : null));
  }

  /**
   * Fails waiting requests that are too large.
   * @param refuse  returns why a payload of this size cannot be sent, or null
   */
  failWaitingBySize(refuse: (payloadBytes: number) => string | null): void {
    this.#failWaiting(({ frameBytes }) => {
      const detail = refuse(frameBytes - FRAME_PREFIX_SIZE);
      return detail === null ? null : { code: 'BAD_ARGUMENTS', detail };
    });
  }

  #failWaiting(judge: (request: PendingRequest) => Failure | null): void {
    const failed: (readonly [PendingRequest, Failure])[] = [];
    for (const request of this.#waiting.items()) {
      const failure = judge(request);
      if (failure !== null) failed.push([request, failure]);
    }
    for (const [request, { code, detail }] of failed) request.fail(code, detail, 'no');
    this.#sift(this.#waiting);
  }

  /**
   * Moves what waits to `target` in its order, and takes the frames of settled requests out of the outbox.
   * @returns the last that was moved
   */
  #sift(target: Fifo<PendingRequest>): PendingRequest | null {
    const bytes = this.#outbox.view();
    let from = 0;
    let to = 0;
    let last: PendingRequest | null = null;
    for (let left = this.#waiting.size; left > 0; left--) {
      const request = this.#waiting.shift();
      if (request === undefined) break;
      const end = from + request.frameBytes;
      if (request.isSettled) {
        this.#pendingBytes -= request.frameBytes;
      } else {
        if (to < from) bytes.copyWithin(to, from, end);
        to += request.frameBytes;
        target.push(request);
        last = request;
      }
      from = end;
    }
    this.#outbox.length = to;
    return last;
  }
}
