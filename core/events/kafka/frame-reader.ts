/**
 * Reads the bytes of one Kafka frame: big-endian numbers, unsigned varints, texts, views of the frame. Invalid bytes
 * give a `KafkaFormatError`, and no memory is allocated for a length or count that the frame cannot hold.
 */

/** The bytes are not the message that was asked for. */
export class KafkaFormatError extends Error {
  constructor(message: string) {
    super(message);
    this.name = 'KafkaFormatError';
  }
}

/** Stands for the greatest int64, which messages use as "no limit". All other numbers beyond 2^53 are refused. */
export const INT64_MAX = 2 ** 63;
/** Java's readers refuse longer ones in every version (MessageDataGenerator). */
export const STRING_BYTES_MAX = 0x7fff;
/** The limit for all arrays of a frame together. An element can take one byte on the wire and a hundred in memory. */
const ELEMENTS_MAX = 1_000_000;
/** The same for what clients send. Serving an element takes about a kilobyte. */
export const REQUEST_ELEMENTS_MAX = 100_000;

/**
 * How a length or count is encoded. `compact` is an unsigned varint of the value plus one, so that 0 means null
 * (KIP-482).
 */
export type SizePrefix = 'compact' | 'int16' | 'int32';

export class FrameReader {
  position: number;
  end: number;
  readonly #bytes: Buffer;
  #elementsLeft: number;

  constructor(bytes: Buffer, start: number, end: number, elementsMax = ELEMENTS_MAX) {
    this.#bytes = bytes;
    this.#elementsLeft = elementsMax;
    this.position = start;
    this.end = end;
  }

  /** How many more array elements may be read. */
  get elementsLeft(): number {
    return this.#elementsLeft;
  }

  int8(): number {
    return this.#bytes.readInt8(this.#take(1));
  }

  int16(): number {
    return this.#bytes.readInt16BE(this.#take(2));
  }

  int32(): number {
    return this.#bytes.readInt32BE(this.#take(4));
  }

  int64(): number {
    const at = this.#take(8);
    const high = this.#bytes.readInt32BE(at);
    const low = this.#bytes.readUInt32BE(at + 4);
    const value = high * 0x100000000 + low;
    if (Number.isSafeInteger(value)) return value;
    if (high === 0x7fffffff && low === 0xffffffff) return INT64_MAX;
    throw new KafkaFormatError(`the int64 at byte ${at} exceeds 2^53`);
  }

  /** Unsigned, of up to 32 bits. */
  varint(): number {
    let value = 0;
    for (let shift = 0; shift < 35; shift += 7) {
      const byte = this.#bytes[this.#take(1)] as number;
      value |= (byte & 0x7f) << shift;
      if (byte < 0x80) return value >>> 0;
    }
    throw new KafkaFormatError(`the varint before byte ${this.position} exceeds 32 bits`);
  }

  /** A length or count, with -1 for null. */
  size(prefix: SizePrefix): number {
    if (prefix === 'compact') return this.varint() - 1;
    return prefix === 'int16' ? this.int16() : this.int32();
  }

  string(length: number): string {
    if (length > STRING_BYTES_MAX) throw new KafkaFormatError(`a string claims ${length} bytes`);
    const at = this.#take(length);
    return this.#bytes.toString('utf8', at, at + length);
  }

  /** As Kafka prints it: 16 bytes as 22 characters. */
  uuid(): string {
    const at = this.#take(16);
    return this.#bytes.toString('base64url', at, at + 16);
  }

  /** Returns a view, which keeps the whole frame in memory. */
  view(length: number): Buffer {
    const at = this.#take(length);
    return this.#bytes.subarray(at, at + length);
  }

  /** Call it before reading an array. Each element takes at least one byte. */
  expectElements(count: number): void {
    const left = Math.min(this.end - this.position, this.#elementsLeft);
    if (count > left) throw new KafkaFormatError(`an array claims ${count} elements, ${left} are possible`);
    this.#elementsLeft -= count;
  }

  /** Limits reads to the next `length` bytes. @returns the previous limit, for `leave` */
  enter(length: number): number {
    const outer = this.end;
    this.end = this.#take(length) + length;
    this.position = this.end - length;
    return outer;
  }

  /** Continues after the part that `enter` began, however much of it was read. */
  leave(outer: number): void {
    this.position = this.end;
    this.end = outer;
  }

  /** Skips tagged fields that we don't use. */
  skipTagged(): void {
    for (let count = this.varint(); count > 0; count--) {
      this.varint();
      this.#take(this.varint());
    }
  }

  #take(length: number): number {
    const at = this.position;
    if (length > this.end - at) {
      throw new KafkaFormatError(`${length} bytes wanted at byte ${at}, ${this.end - at} left`);
    }
    this.position = at + length;
    return at;
  }
}
