/**
 * Extensions of the client protocol, invisible to Apache's servers and other clients. They are negotiated in the
 * handshake, after all fields of `zookeeper.jute`, where older readers stop reading:
 *
 *     ConnectRequest  { …; boolean readOnly; int marker; int frameBytesMax; }                     our client asks
 *     ConnectResponse { …; boolean readOnly; int marker; int capabilities; int frameBytesMax; }   our server answers
 *
 * `frameBytesMax` is the longest payload that this side accepts; earlier versions leave it out. A longer request is not
 * sent. A longer reply whose length only the tree bounds (a list, the results of many ops) is split into several
 * frames:
 *
 *     part*   ReplyHeader { xid -1002; zxid 0; err 0; }   as much of the body as one frame holds
 *     last    the reply's own header                      the rest of the body
 *
 * No other frame comes between the parts, and the reply shows the tree at one moment.
 *
 * A server that does not answer with the marker has no capabilities, and never gets an op code of `ExtensionOp`. If a
 * client that did not ask sends such an op, it is unknown, as in ZooKeeper.
 */

import { JuteError, JuteReader } from '../../kit/jute-reader.ts';
import type { JuteWriter } from '../../kit/jute-writer.ts';
import { writeReplyHeader } from './request.ts';

/** "tk01". */
const MARKER = 0x746b3031;

/** A server's extensions to ZooKeeper's protocol, one bit each. */
export const Capability = {
  /** Clients can follow commits without gaps, from any recent zxid (`core/ensemble/jute/follow.ts`). */
  follow: 1 << 0,
  /** Clients can read history (`core/ensemble/history/past-records.ts`), on replicas that store it on disk. */
  history: 1 << 1,
} as const;

/** The name of an extension of ZooKeeper's protocol. */
export type CapabilityName = keyof typeof Capability;

/** The capabilities of a replica. @param keepsHistory  whether its past can be read */
export function serverCapabilities(keepsHistory: boolean): number {
  return keepsHistory ? Capability.follow | Capability.history : Capability.follow;
}

/** Op codes far above ZooKeeper's: 1000 to 1009 about commits, 1010 to 1019 about the past. */
export const ExtensionOp = {
  follow: 1000,
  unfollow: 1001,
  askPast: 1010,
} as const;

const FIRST_OP = 1000;
const LAST_OP = 1099;

/** The xids of frames that answer no request. ZooKeeper's own are between -1 and -10. */
export const ExtensionXid = { followedCommit: -1000, pastAnswer: -1001, replyPart: -1002 } as const;

export function isExtensionOp(opCode: number): boolean {
  return opCode >= FIRST_OP && opCode <= LAST_OP;
}

/** Appended to a ConnectRequest. */
export function writeExtensionRequest(writer: JuteWriter): void {
  writer.writeInt(MARKER);
}

/** Call after reading a ConnectRequest. @returns whether the client asked for extensions */
export function readExtensionRequest(reader: JuteReader): boolean {
  return readMarker(reader);
}

/** Appended to a ConnectResponse if the client asked. @param capabilities  bits of `Capability` */
export function writeCapabilities(writer: JuteWriter, capabilities: number): void {
  writer.writeInt(MARKER);
  writer.writeInt(capabilities);
}

/** Call after reading a ConnectResponse. @returns bits of `Capability`; 0 from a server without extensions */
export function readCapabilities(reader: JuteReader): number {
  return readMarker(reader) && reader.remaining >= 4 ? reader.readInt() : 0;
}

/** Appended to the marker, or to the capabilities. @param bytesMax  the longest payload that this side accepts */
export function writeFrameLimit(writer: JuteWriter, bytesMax: number): void {
  writer.writeInt(bytesMax);
}

/** Call after reading the marker, or the capabilities. @returns Infinity if the other side did not say */
export function readFrameLimit(reader: JuteReader): number {
  const bytesMax = reader.remaining >= 4 ? reader.readInt() : 0;
  return bytesMax > 0 ? bytesMax : Number.POSITIVE_INFINITY;
}

// Anything else belongs to a protocol that we do not know, and is ignored.
function readMarker(reader: JuteReader): boolean {
  return reader.remaining >= 4 && reader.readInt() === MARKER;
}

const PREFIX_SIZE = 4;
const HEADER_SIZE = 16;
/** The least that any client gets in one frame: parts of a few bytes would cost the server more than the reply. */
const PART_BYTES_MIN = 1024;
/** The longest reply that a client joins. */
const JOINED_BYTES_MAX = 1 << 30;

/**
 * Splits the reply at the end of the output into frames.
 * @param start  position of its length prefix; the whole reply has been written, the prefix has not
 * @param bytesMax  the longest payload that the client accepts
 */
export function splitReply(output: JuteWriter, start: number, bytesMax: number): void {
  const partBytes = Math.max(bytesMax, PART_BYTES_MIN) - HEADER_SIZE;
  const reply = Buffer.from(output.view().subarray(start + PREFIX_SIZE));
  output.length = start;
  let at = HEADER_SIZE;
  for (; reply.length - at > partBytes; at += partBytes) {
    output.writeInt(HEADER_SIZE + partBytes);
    writeReplyHeader(output, ExtensionXid.replyPart, 0, 0);
    output.writeSlice(reply, at, at + partBytes);
  }
  output.writeInt(HEADER_SIZE + reply.length - at);
  output.writeSlice(reply, 0, HEADER_SIZE);
  output.writeSlice(reply, at, reply.length);
}

/** Joins the parts of replies on one connection. */
export class ReplyJoiner {
  #parts: Uint8Array[] = [];
  #bytes = 0;

  /**
   * @param frame  any frame, starting with its header
   * @returns a reader of the whole reply, usually `frame` itself; null until the last part
   * @throws JuteError beyond `JOINED_BYTES_MAX`
   */
  take(frame: JuteReader): JuteReader | null {
    const isPart = frame.peekInt() === ExtensionXid.replyPart;
    if (!isPart && this.#parts.length === 0) return frame;
    const { bytes, position, end } = frame;
    this.#keep(bytes.subarray(position + HEADER_SIZE, end));
    if (isPart) return null;
    const whole = Buffer.concat([bytes.subarray(position, position + HEADER_SIZE), ...this.#parts]);
    this.#parts = [];
    this.#bytes = 0;
    return new JuteReader(whole);
  }

  #keep(part: Uint8Array): void {
    this.#bytes += part.length;
    if (this.#bytes > JOINED_BYTES_MAX) throw new JuteError(`a reply in parts exceeds ${JOINED_BYTES_MAX} bytes`);
    this.#parts.push(Buffer.from(part));
  }
}
