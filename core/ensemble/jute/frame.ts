/**
 * Splits a stream of bytes into frames: `int length`, then that many bytes (the framing of every client connection).
 *
 * Chunks in, frames out, in order. A frame inside one chunk is passed on as a range of that chunk, without a copy. One
 * that spans chunks is copied once, into memory that grows with the bytes received and not with the length claimed. The
 * decoder never overwrites bytes that it handed out.
 */

import { JuteError } from '../../kit/jute-reader.ts';

/** ZooKeeper's default `jute.maxbuffer`: the longest payload that a server accepts, in bytes. */
export const JUTE_MAX_BUFFER = 0xfffff;

/** Gets the payload of one frame: `bytes` from `start` (inclusive) to `end` (exclusive). It may be empty. */
export type FrameListener = (bytes: Uint8Array, start: number, end: number) => void;

/**
 * Gets the first 16 bytes, a ReplyHeader, of a frame that is longer than allowed; the rest of its `claimedBytes` is
 * skipped. Throw to refuse the frame.
 */
type LongFrameListener = (bytes: Uint8Array, start: number, end: number, claimedBytes: number) => void;

/**
 * A length prefix is negative or too large. The rest of the stream cannot be decoded, so the connection has to be
 * closed.
 */
export class FrameError extends JuteError {
  readonly claimedBytes: number;

  constructor(claimedBytes: number, maxBytes: number) {
    super(`a frame claims ${claimedBytes} bytes; allowed are 0 to ${maxBytes}`);
    this.name = 'FrameError';
    this.claimedBytes = claimedBytes;
  }
}

/** A ReplyHeader. */
const LONG_FRAME_HEAD_BYTES = 16;
/** More than any server buffers for a client (`maxUnreadBytes`): a longer "frame" means that the stream was misread. */
const LONG_FRAME_BYTES_MAX = 1 << 30;

const PREFIX_SIZE = 4;
const FIRST_CAPACITY = 256;
const NOTHING = Buffer.alloc(0);

export class FrameDecoder {
  /** If set, gets the frames that are longer than allowed; otherwise these are `FrameError`s. */
  onLongFrame: LongFrameListener | null = null;
  /** The longest payload allowed. It may change at any time, as when a client has authenticated. */
  maxBytes: number;
  /** The claimed length of the current frame if it is longer than allowed, else 0. */
  #claimedBytes = 0;
  /** Bytes of a long frame still to be skipped. */
  #bytesToSkip = 0;
  /** The start of an incomplete frame, with its prefix: the first `#partialLength` bytes of this. */
  #partial: Uint8Array = NOTHING;
  #partialLength = 0;

  /** @param maxBytes  longest payload allowed; a longer one is a `FrameError` as soon as its prefix is seen */
  constructor(maxBytes: number = JUTE_MAX_BUFFER) {
    this.maxBytes = maxBytes;
  }

  /** Bytes of the incomplete frame. */
  get bufferedBytes(): number {
    return this.#partialLength;
  }

  /**
   * Takes a chunk and passes on each frame that it completes. Must not be called from inside `onFrame`.
   * @throws FrameError for a length out of bounds, after the frames before it were passed on. After this, or after
   *   `onFrame` has thrown, the decoder must not be used again.
   */
  push(chunk: Uint8Array, onFrame: FrameListener): void {
    let at = this.#partialLength === 0 ? this.#skip(chunk, 0) : this.#resume(chunk, onFrame);
    while (chunk.length - at >= PREFIX_SIZE) {
      const end = at + PREFIX_SIZE + this.#readSize(chunk, at);
      if (end > chunk.length) break;
      at = this.#emit(chunk, at + PREFIX_SIZE, end, onFrame) ? end : this.#skip(chunk, end);
    }
    if (at < chunk.length) this.#append(chunk, at, chunk.length - at);
  }

  /** Continues the incomplete frame. @returns where in the chunk the next frame begins */
  #resume(chunk: Uint8Array, onFrame: FrameListener): number {
    const at = this.#append(chunk, 0, Math.max(0, PREFIX_SIZE - this.#partialLength));
    if (this.#partialLength < PREFIX_SIZE) return at;
    const frameLength = PREFIX_SIZE + this.#readSize(this.#partial, 0);
    const rest = this.#append(chunk, at, frameLength - this.#partialLength);
    if (this.#partialLength < frameLength) return rest;
    const frame = this.#partial;
    this.#partial = NOTHING;
    this.#partialLength = 0;
    return this.#emit(frame, PREFIX_SIZE, frameLength, onFrame) ? rest : this.#skip(chunk, rest);
  }

  /** @returns whether the frame is complete, with nothing to skip */
  #emit(bytes: Uint8Array, start: number, end: number, onFrame: FrameListener): boolean {
    const claimedBytes = this.#claimedBytes;
    if (claimedBytes === 0) {
      onFrame(bytes, start, end);
      return true;
    }
    this.#bytesToSkip = claimedBytes - LONG_FRAME_HEAD_BYTES;
    this.onLongFrame?.(bytes, start, end, claimedBytes);
    return false;
  }

  /** @returns where in the chunk the next frame begins */
  #skip(chunk: Uint8Array, at: number): number {
    const size = Math.min(this.#bytesToSkip, chunk.length - at);
    this.#bytesToSkip -= size;
    return at + size;
  }

  /** Appends up to `count` bytes of the chunk to the incomplete frame. @returns where in the chunk it stopped */
  #append(chunk: Uint8Array, at: number, count: number): number {
    const end = Math.min(chunk.length, at + count);
    const length = this.#partialLength + end - at;
    if (length > this.#partial.length) {
      const bound = PREFIX_SIZE + Math.max(this.maxBytes, LONG_FRAME_HEAD_BYTES);
      const larger = Buffer.allocUnsafe(Math.min(Math.max(length, this.#partial.length * 2, FIRST_CAPACITY), bound));
      larger.set(this.#partial.subarray(0, this.#partialLength));
      this.#partial = larger;
    }
    this.#partial.set(chunk.subarray(at, end), this.#partialLength);
    this.#partialLength = length;
    return end;
  }

  /** How many bytes of the frame to pass on. */
  #readSize(bytes: Uint8Array, at: number): number {
    const high = ((bytes[at] as number) << 24) | ((bytes[at + 1] as number) << 16);
    const size = high | ((bytes[at + 2] as number) << 8) | (bytes[at + 3] as number);
    this.#claimedBytes = 0;
    if (size >= 0 && size <= this.maxBytes) return size;
    const isLong = size >= LONG_FRAME_HEAD_BYTES && size <= LONG_FRAME_BYTES_MAX;
    if (!isLong || this.onLongFrame === null) throw new FrameError(size, this.maxBytes);
    this.#claimedBytes = size;
    return LONG_FRAME_HEAD_BYTES;
  }
}
