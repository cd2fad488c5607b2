/** What a decompressor puts out: grows with what is really there, up to a limit, and repeats parts of itself. */

/** The code with which zlib reports too much output. */
export const TOO_LARGE = 'ERR_BUFFER_TOO_LARGE';

export function tooLarge(bytesMax: number): RangeError {
  return Object.assign(new RangeError(`more than ${bytesMax} bytes`), { code: TOO_LARGE });
}

export class UnpackedBytes {
  readonly #bytesMax: number;
  #bytes: Buffer;
  #size = 0;

  /** @param expected  a guess */
  constructor(expected: number, bytesMax: number) {
    this.#bytes = Buffer.allocUnsafeSlow(Math.min(expected, bytesMax));
    this.#bytesMax = bytesMax;
  }

  get all(): Buffer {
    return this.#bytes.subarray(0, this.#size);
  }

  /** @throws RangeError for more than the limit */
  add(source: Uint8Array, from: number, to: number): void {
    const at = this.#grow(to - from);
    const bytes = this.#bytes;
    // A loop for a few bytes, because the call costs as much as fifty.
    if (to - from > 50) bytes.set(source.subarray(from, to), at);
    else for (let index = 0; index < to - from; index++) bytes[at + index] = source[from + index] as number;
  }

  /** Repeats what begins `distance` bytes before the end. @throws RangeError, also for more than the limit */
  repeat(distance: number, length: number): void {
    if (distance <= 0 || distance > this.#size) throw new RangeError('a match begins before the content');
    const at = this.#grow(length);
    const bytes = this.#bytes;
    // Byte by byte, because a match may overlap its own output, which repeats a pattern.
    for (let index = at; index < at + length; index++) bytes[index] = bytes[index - distance] as number;
  }

  /** Returns the size so far. */
  #grow(more: number): number {
    const before = this.#size;
    const size = before + more;
    if (size > this.#bytesMax) throw tooLarge(this.#bytesMax);
    if (size > this.#bytes.length) {
      const larger = Buffer.allocUnsafeSlow(Math.min(Math.max(size, 2 * this.#bytes.length), this.#bytesMax));
      this.#bytes.copy(larger, 0, 0, before);
      this.#bytes = larger;
    }
    this.#size = size;
    return before;
  }
}
