/**
 * Writes one Kafka frame after the other into memory that it keeps. Record batches are only noted while a message is written, and
 * copied once at most, into the finished frame.
 *
 * A value that its type cannot hold is our bug, and throws a RangeError.
 */
import { INT64_MAX, type SizePrefix, STRING_BYTES_MAX } from './frame-reader.ts';

const CAPACITY = 4096;
/** What one large frame needed is given back. */
const KEPT_CAPACITY_MAX = 1 << 20;
/** Up to here a loop beats the runtime's encoder and its copy. */
const SHORT = 64;

export class FrameWriter {
  position = 0;
  #bytes = Buffer.allocUnsafeSlow(CAPACITY);
  readonly #views: { readonly at: number; readonly bytes: Uint8Array }[] = [];
  #viewBytes = 0;

  /** Discards what was written, in case an earlier user stopped halfway. */
  reset(): this {
    this.position = 0;
    this.#views.length = 0;
    this.#viewBytes = 0;
    if (this.#bytes.length > KEPT_CAPACITY_MAX) this.#bytes = Buffer.allocUnsafeSlow(CAPACITY);
    return this;
  }

  /**
   * Returns what was written, in a new buffer. Also resets the writer, which would otherwise keep the record batches in
   * memory.
   */
  finish(): Buffer {
    const frame = Buffer.allocUnsafe(this.position + this.#viewBytes);
    let from = 0;
    let to = 0;
    for (const { at, bytes } of this.#views) {
      to = this.#copy(from, at, frame, to);
      frame.set(bytes, to);
      to += bytes.length;
      from = at;
    }
    this.#copy(from, this.position, frame, to);
    this.reset();
    return frame;
  }

  /** Like `finish`, but returns the record batches as separate parts, to avoid copying large frames. */
  finishParts(): readonly Buffer[] {
    const written = Buffer.from(this.#bytes.subarray(0, this.position));
    const parts: Buffer[] = [];
    let from = 0;
    for (const { at, bytes } of this.#views) {
      if (at > from) parts.push(written.subarray(from, at));
      parts.push(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length));
      from = at;
    }
    if (from < written.length) parts.push(written.subarray(from));
    this.reset();
    return parts;
  }

  int8(value: number): void {
    if ((value << 24) >> 24 !== value) throw outOfRange(value, 'int8');
    const at = this.#grow(1);
    this.#bytes[at] = value;
  }

  int16(value: number): void {
    if ((value << 16) >> 16 !== value) throw outOfRange(value, 'int16');
    const at = this.#grow(2);
    this.#bytes[at] = value >>> 8;
    this.#bytes[at + 1] = value;
  }

  int32(value: number): void {
    if ((value | 0) !== value) throw outOfRange(value, 'int32');
    this.#word(value);
  }

  int64(value: number): void {
    if (value === INT64_MAX) {
      this.#word(0x7fffffff);
      this.#word(-1);
      return;
    }
    if (!Number.isSafeInteger(value)) throw outOfRange(value, 'int64');
    this.#word(Math.floor(value / 0x100000000));
    this.#word(value);
  }

  /** Unsigned, of up to 32 bits. */
  varint(value: number): void {
    const at = this.#grow(varintSize(value));
    this.#putVarint(at, value);
  }

  /** A length or count, with -1 for null. */
  size(size: number, prefix: SizePrefix): void {
    if (prefix === 'compact') this.varint(size + 1);
    else if (prefix === 'int16') this.int16(size);
    else this.int32(size);
  }

  /** @param size  from `stringSize` */
  string(value: string, size: number): void {
    const at = this.#grow(size);
    if (size !== value.length || size > SHORT) this.#bytes.write(value, at, 'utf8');
    else for (let index = 0; index < size; index++) this.#bytes[at + index] = value.charCodeAt(index);
  }

  uuid(value: string): void {
    const at = this.#grow(16);
    if (value.length !== 22 || this.#bytes.write(value, at, 16, 'base64url') !== 16) {
      throw new RangeError(`${JSON.stringify(value)} is not a Kafka uuid (22 characters of base64url)`);
    }
  }

  bytes(value: Uint8Array): void {
    const at = this.#grow(value.length);
    this.#bytes.set(value, at);
  }

  /** Adds bytes that are not copied until `finish`. */
  view(bytes: Uint8Array): void {
    this.#views.push({ at: this.position, bytes });
    this.#viewBytes += bytes.length;
  }

  /** Overwrites the byte at a position. */
  patch(at: number, byte: number): void {
    this.#bytes[at] = byte;
  }

  /** Puts the length of what was written since `start` in front of it, as a varint. */
  prefixSize(start: number): void {
    const size = this.position - start;
    const width = varintSize(size);
    this.#grow(width);
    this.#bytes.copyWithin(start + width, start, start + size);
    this.#putVarint(start, size);
  }

  /** Whether exactly these bytes were written since `start`. */
  isSince(start: number, bytes: Uint8Array): boolean {
    return (
      this.position - start === bytes.length && this.#bytes.compare(bytes, 0, bytes.length, start, this.position) === 0
    );
  }

  /** @returns where the copy ends in `frame` */
  #copy(from: number, end: number, frame: Buffer, to: number): number {
    if (end - from > SHORT) return to + this.#bytes.copy(frame, to, from, end);
    let at = to;
    for (let index = from; index < end; index++) frame[at++] = this.#bytes[index] as number;
    return at;
  }

  #word(value: number): void {
    const at = this.#grow(4);
    const bytes = this.#bytes;
    bytes[at] = value >>> 24;
    bytes[at + 1] = value >>> 16;
    bytes[at + 2] = value >>> 8;
    bytes[at + 3] = value;
  }

  #putVarint(start: number, value: number): void {
    let at = start;
    let rest = value;
    for (; rest > 0x7f; rest >>>= 7) this.#bytes[at++] = (rest & 0x7f) | 0x80;
    this.#bytes[at] = rest;
  }

  #grow(size: number): number {
    const at = this.position;
    const needed = at + size;
    if (needed > this.#bytes.length) {
      const larger = Buffer.allocUnsafeSlow(Math.max(needed, this.#bytes.length * 2));
      larger.set(this.#bytes.subarray(0, at));
      this.#bytes = larger;
    }
    this.position = needed;
    return at;
  }
}

/** How many bytes a string takes. @throws RangeError for more than Kafka's readers accept */
export function stringSize(value: string): number {
  const size = isShortAscii(value) ? value.length : Buffer.byteLength(value);
  if (size > STRING_BYTES_MAX) throw new RangeError(`${size} bytes are too long for a string`);
  return size;
}

function isShortAscii(value: string): boolean {
  if (value.length > SHORT) return false;
  for (let index = 0; index < value.length; index++) if (value.charCodeAt(index) > 0x7f) return false;
  return true;
}

function varintSize(value: number): number {
  let size = 1;
  for (let rest = value >>> 7; rest > 0; rest >>>= 7) size += 1;
  return size;
}

function outOfRange(value: number, type: string): RangeError {
  return new RangeError(`${value} is no ${type}`);
}
