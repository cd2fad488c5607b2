/**
 * Reads jute's binary archive: big-endian, no tags, no padding (zookeeper.jute; org.apache.jute.BinaryInputArchive).
 *
 * One reader is reused for many frames (`reset`). Buffers are returned as views of the frame, so copy
 * those that you keep longer than the frame. Invalid bytes always cause a `JuteError`.
 */

import { makeSessionId, type SessionId } from './ids.ts';

/** The bytes do not decode as the record that was asked for. */
export class JuteError extends Error {
  constructor(message: string) {
    super(message);
    this.name = 'JuteError';
  }
}

// Looked up once: the global is a getter.
const Bytes = Buffer;
const EMPTY = Bytes.alloc(0);
const NO_WORDS: DataView = new DataView(EMPTY.buffer);

export class JuteReader {
  position = 0;
  end = 0;
  #bytes: Buffer = EMPTY;
  #words = NO_WORDS;
  /** Cached, because reading `bytes.buffer` is slower than creating a view. */
  #memory: ArrayBufferLike = EMPTY.buffer;
  #memoryOffset = 0;

  constructor(bytes: Uint8Array = EMPTY, start = 0, end = bytes.length) {
    this.reset(bytes, start, end);
  }

  reset(bytes: Uint8Array, start = 0, end = bytes.length): this {
    if (bytes !== this.#bytes) this.#use(bytes);
    this.position = start;
    this.end = end;
    return this;
  }

  get bytes(): Uint8Array {
    return this.#bytes;
  }

  get remaining(): number {
    return this.end - this.position;
  }

  readByte(): number {
    return this.#bytes[this.#take(1)] as number;
  }

  readBoolean(): boolean {
    return this.#bytes[this.#take(1)] !== 0;
  }

  readInt(): number {
    return this.#words.getInt32(this.#take(4));
  }

  /** Returns the next int without consuming it. */
  peekInt(): number {
    const value = this.readInt();
    this.position -= 4;
    return value;
  }

  /** Reads a long as a Number. @throws JuteError outside ±2^53, which no valid zxid, time or count reaches */
  readLong(): number {
    const at = this.#take(8);
    const value = this.#words.getInt32(at) * 0x100000000 + this.#words.getUint32(at + 4);
    if (!Number.isSafeInteger(value)) throw longTooLarge(at);
    return value;
  }

  /** Reads a long that uses all 64 bits: a session id or an ephemeral owner. */
  readSessionId(): SessionId {
    const at = this.#take(8);
    return makeSessionId(this.#words.getInt32(at), this.#words.getInt32(at + 4));
  }

  readString(): string | null {
    const length = this.#length('string');
    if (length < 0) return null;
    const at = this.#take(length);
    return this.#bytes.toString('utf8', at, at + length);
  }

  /** Returns a view into the frame, or null. Null and empty stay distinct. */
  readBuffer(): Uint8Array | null {
    const length = this.#length('buffer');
    return length < 0 ? null : this.readBytes(length);
  }

  /** Returns a view of the next bytes, which have no length prefix. */
  readBytes(length: number): Uint8Array {
    const at = this.#take(length);
    return Bytes.from(this.#memory, this.#memoryOffset + at, length);
  }

  /**
   * Reads an element count. Null (-1) and other negative counts mean no elements. Each element takes at least one byte.
   */
  readCount(): number {
    const count = this.readInt();
    if (count > this.remaining) throw new JuteError(`a vector claims ${count} elements in ${this.remaining} bytes`);
    return Math.max(count, 0);
  }

  skip(length: number): void {
    this.#take(length);
  }

  /** Skips the next bytes if they equal `expected`. @returns whether it did */
  skipIf(expected: Uint8Array): boolean {
    const { length } = expected;
    const at = this.position;
    if (length > this.end - at) return false;
    const bytes = this.#bytes;
    for (let index = 0; index < length; index++) if (bytes[at + index] !== expected[index]) return false;
    this.position = at + length;
    return true;
  }

  #use(bytes: Uint8Array): void {
    const { buffer, byteOffset, length } = bytes;
    this.#bytes = Bytes.isBuffer(bytes) ? bytes : Bytes.from(buffer, byteOffset, length);
    this.#words = new DataView(buffer, byteOffset, length);
    this.#memory = buffer;
    this.#memoryOffset = byteOffset;
  }

  #length(what: string): number {
    const length = this.readInt();
    if (length < -1) throw new JuteError(`a ${what} claims a length of ${length}`);
    return length;
  }

  #take(length: number): number {
    const at = this.position;
    if (length > this.end - at) throw tooShort(this, length);
    this.position = at + length;
    return at;
  }
}

// Messages are built here, which keeps the readers small enough for V8 to inline them.
function tooShort({ position, remaining }: JuteReader, length: number): JuteError {
  return new JuteError(`${length} bytes wanted at offset ${position}, ${remaining} left`);
}

function longTooLarge(at: number): JuteError {
  return new JuteError(`a long at offset ${at} exceeds 2^53`);
}
