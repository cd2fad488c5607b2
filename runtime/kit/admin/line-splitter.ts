/**
 * Splits a stream of bytes into lines of UTF-8, without their line ends (`\n` or `\r\n`). Empty lines count. A line of
 * more than `bytesMax` bytes or with invalid UTF-8 is an error, after which the splitter cannot be used any more.
 */

const NEWLINE = 0x0a;
const RETURN = 0x0d;

export class LineTooLongError extends Error {
  readonly code = 'LINE_TOO_LONG';

  constructor(bytesMax: number) {
    super(`the line is longer than ${bytesMax} bytes`);
    this.name = 'LineTooLongError';
  }
}

export class LineSplitter {
  readonly #bytesMax: number;
  readonly #decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
  #held: Uint8Array[] = [];
  #heldBytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /**
   * Yields the lines that this chunk completes. @throws LineTooLongError, TypeError for invalid UTF-8; after the valid
   * lines before it
   */
  *push(chunk: Uint8Array): Generator<string> {
    let from = 0;
    for (let at = chunk.indexOf(NEWLINE); at >= 0; at = chunk.indexOf(NEWLINE, from)) {
      this.#hold(chunk.subarray(from, at));
      from = at + 1;
      yield this.#take();
    }
    this.#hold(chunk.subarray(from));
  }

  #hold(piece: Uint8Array): void {
    this.#heldBytes += piece.length;
    if (this.#heldBytes > this.#bytesMax) {
      this.#held = [];
      throw new LineTooLongError(this.#bytesMax);
    }
    if (piece.length > 0) this.#held.push(piece);
  }

  #take(): string {
    const [only = new Uint8Array(0), ...more] = this.#held;
    const line = more.length === 0 ? only : Buffer.concat(this.#held, this.#heldBytes);
    this.#held = [];
    this.#heldBytes = 0;
    return this.#decoder.decode(line.at(-1) === RETURN ? line.subarray(0, -1) : line);
  }
}
