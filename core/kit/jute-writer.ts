/**
 * Writes jute's binary archive into one growing buffer (org.apache.jute.BinaryOutputArchive).
 *
 * A writer is reused: `reset` clears the content and keeps the memory. `view` is valid until then, and `copy` returns
 * bytes that you can keep.
 */

import type { SessionId } from './ids.ts';

const SHORT_STRING = 64;
// Up to here a loop beats making a view of the source and copying that.
const SHORT_SLICE = 64;
// Separate memory for a small reply costs more than the reply. Larger buffers may be transferred to another thread.
const POOLED_BYTES_MAX = 2048;
// A few fields often follow a large one, and must not double the memory.
const SPARE_BYTES = 64;

const NO_BYTES = Buffer.alloc(0);
const NO_WORDS = wordsOf(NO_BYTES);
const { set } = Uint8Array.prototype;

export class JuteWriter {
  length = 0;
  #bytes: Buffer = NO_BYTES;
  #words = NO_WORDS;
  #size = 0;
  /** The capacity for the first write. An empty writer holds no memory, because most connections are idle. */
  #capacity: number;

  constructor(capacity = 256) {
    this.#capacity = capacity;
  }

  /** The underlying memory, for filling in space from `reserve`. The next write may replace it. */
  get words(): DataView {
    return this.#words;
  }

  reset(): this {
    this.length = 0;
    return this;
  }

  /** The bytes written so far, from `start` on; valid until they are overwritten after a `reset`. */
  view(start = 0): Buffer {
    return this.#bytes.subarray(start, this.length);
  }

  /**
   * Returns a copy that you can keep. Small copies share pooled memory, because thousands of separate buffers would
   * strain the garbage collector.
   */
  copy(): Uint8Array {
    return Buffer.from(this.view());
  }

  /** Takes the bytes without copying them. The next write starts with `capacity` bytes of new memory. */
  detach(capacity = 256): Buffer {
    const bytes = this.view();
    this.#bytes = NO_BYTES;
    this.#words = NO_WORDS;
    this.#size = 0;
    this.#capacity = capacity;
    this.length = 0;
    return bytes;
  }

  writeByte(value: number): void {
    // Grow first: growing may replace the buffer that an earlier part of the expression has already read.
    const at = this.#grow(1);
    this.#bytes[at] = value;
  }

  writeBoolean(value: boolean): void {
    this.writeByte(value ? 1 : 0);
  }

  writeInt(value: number): void {
    const at = this.#grow(4);
    this.#words.setInt32(at, value);
  }

  /** Overwrites an int written earlier: for lengths and counts known only afterwards. */
  patchInt(position: number, value: number): void {
    this.#words.setInt32(position, value);
  }

  /** A Number as a long; exact within ±2^53. */
  writeLong(value: number): void {
    const at = this.#grow(8);
    putLong(this.#words, at, value);
  }

  writeSessionId(id: SessionId): void {
    this.writeLongHalves(id.hi, id.lo);
  }

  writeLongHalves(hi: number, lo: number): void {
    const at = this.#grow(8);
    this.#words.setInt32(at, hi);
    this.#words.setInt32(at + 4, lo);
  }

  writeString(value: string | null): void {
    if (value === null) {
      this.writeInt(-1);
      return;
    }
    const at = this.#grow(4 + value.length * 3);
    const written = value.length <= SHORT_STRING ? this.#writeAscii(value, at + 4) : -1;
    const size = written >= 0 ? written : this.#bytes.write(value, at + 4, 'utf8');
    this.#words.setInt32(at, size);
    this.length = at + 4 + size;
  }

  writeBuffer(value: Uint8Array | null): void {
    if (value === null) {
      this.writeInt(-1);
      return;
    }
    this.writeInt(value.length);
    this.writeBytes(value);
  }

  /** Raw bytes without a length. */
  writeBytes(value: Uint8Array): void {
    const at = this.#grow(value.length);
    copyBytes(value, this.#bytes, at);
  }

  /** Like `writeBytes` for each part, but grows the memory at most once. */
  writeParts(parts: readonly Uint8Array[]): void {
    let at = this.#grow(parts.reduce((sum, { length }) => sum + length, 0));
    for (const part of parts) {
      copyBytes(part, this.#bytes, at);
      at += part.length;
    }
  }

  /** Writes a slice of `source` without a length prefix. */
  writeSlice(source: Uint8Array, start: number, end: number): void {
    const size = end - start;
    const at = this.#grow(size);
    const bytes = this.#bytes;
    if (size > SHORT_SLICE) copyBytes(source.subarray(start, end), bytes, at);
    else for (let index = 0; index < size; index++) bytes[at + index] = source[start + index] as number;
  }

  /** Reserves `size` bytes for the caller to fill through `words`, and returns their position. */
  reserve(size: number): number {
    return this.#grow(size);
  }

  // A loop is three times as fast as the built-in encoder for the short ASCII paths in nearly every frame.
  #writeAscii(value: string, at: number): number {
    const bytes = this.#bytes;
    for (let index = 0; index < value.length; index++) {
      const unit = value.charCodeAt(index);
      if (unit > 0x7f) return -1;
      bytes[at + index] = unit;
    }
    return value.length;
  }

  #grow(size: number): number {
    const at = this.length;
    const needed = at + size;
    if (needed > this.#size) this.#enlarge(needed);
    this.length = needed;
    return at;
  }

  #enlarge(needed: number): void {
    const size = Math.max(needed + SPARE_BYTES, this.#size * 2, this.#capacity);
    const larger = size <= POOLED_BYTES_MAX ? Buffer.allocUnsafe(size) : Buffer.allocUnsafeSlow(size);
    if (this.length > 0) larger.set(this.view());
    this.#bytes = larger;
    this.#words = wordsOf(larger);
    this.#size = size;
  }
}

/** A Number as a long; exact within ±2^53. */
export function putLong(words: DataView, at: number, value: number): void {
  words.setInt32(at, Math.floor(value / 0x100000000));
  words.setInt32(at + 4, value);
}

/** `target.set(source, at)`. On a Buffer, finding that method takes as long as copying a hundred bytes. */
export function copyBytes(source: Uint8Array, target: Uint8Array, at: number): void {
  set.call(target, source, at);
}

/** The same memory, to read and write several bytes at a time. */
export function wordsOf({ buffer, byteOffset, byteLength }: Uint8Array): DataView {
  return new DataView(buffer, byteOffset, byteLength);
}
