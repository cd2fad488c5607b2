/**
 * Cuts a stream of bytes into lines, each with the position after it.
 *
 * A line ends with a line feed. A carriage return before it is removed, and so is a byte-order mark at the beginning. A
 * line stays bytes if it is not text in the stream's encoding, or if it holds a zero, as UTF-16 does. Zeros before a
 * line are removed: a program that keeps writing at its old position in an emptied file leaves such a hole. Bound: of a
 * line longer than `lineBytesMax`, only the beginning is kept.
 */

import { openDecoder } from 'threadkeeper/plugin';

/** How much is kept of a line that is too long: enough to recognise it, and little enough for any topic. */
const EXCERPT_BYTES = 1024;
const LINE_FEED = Buffer.of(0x0a);
const LINE_FEED_16: Readonly<Record<string, Buffer>> = {
  'utf-16le': Buffer.of(0x0a, 0),
  'utf-16be': Buffer.of(0, 0x0a),
};

export type Line = (TextLine | UndecodedLine) & {
  /** Position in the stream after the line: where to continue. */
  readonly end: number;
};

interface TextLine {
  readonly text: string;
}

/** A line in another encoding, or the beginning of one that is too long. */
export interface UndecodedLine {
  readonly bytes: Buffer;
  /** The length of the whole line, if it is too long. */
  readonly excessiveBytes?: number;
  /** Position in the stream where it begins. */
  readonly start: number;
}

interface LineSplitterOptions {
  readonly lineBytesMax: number;
  /** Position in the stream of the first byte. Default 0. */
  readonly position?: number;
  /** By its name in the Encoding Standard, in lower case. Default `utf-8`. */
  readonly encoding?: string;
}

/** Whether these first bytes of a stream are enough to tell its encoding. Every byte order mark begins with 0xef or above. */
export function showsEncoding(start: Uint8Array): boolean {
  return start.length >= 3 || (start[0] ?? 0xff) < 0xef;
}

export class LineSplitter {
  readonly #lineBytesMax: number;
  readonly #newline: Buffer;
  readonly #decode: (bytes: Uint8Array) => string;
  /** The beginning of a line whose end has not arrived. */
  #rest: Buffer[] = [];
  #restBytes = 0;
  #position: number;
  /** Where that line begins. */
  #start: number;

  constructor({ lineBytesMax, position = 0, encoding = 'utf-8' }: LineSplitterOptions) {
    this.#lineBytesMax = lineBytesMax;
    this.#newline = LINE_FEED_16[encoding] ?? LINE_FEED;
    this.#decode = openDecoder(encoding, { fatal: true });
    this.#position = position;
    this.#start = position;
  }

  /** The length of each chunk must be a multiple of this. */
  get unitBytes(): number {
    return this.#newline.length;
  }

  /** Whether there are bytes after the last line feed. */
  get hasUnfinishedLine(): boolean {
    return this.#restBytes > 0;
  }

  /** @param chunk  kept until its last line is complete */
  push(chunk: Buffer): Line[] {
    const lines: Line[] = [];
    let from = 0;
    for (let at = this.#endIn(chunk, from); at !== -1; at = this.#endIn(chunk, from)) {
      const next = at + this.#newline.length;
      this.#keep(chunk.subarray(from, at));
      this.#position += next - from;
      from = next;
      lines.push(this.#finish());
    }
    this.#keep(chunk.subarray(from));
    this.#position += chunk.length - from;
    return lines;
  }

  /** What follows the last line feed at the end of a stream; null if there is nothing. */
  end(): Line | null {
    return this.hasUnfinishedLine ? this.#finish() : null;
  }

  /** Half of one unit and half of the next may look like a line feed. */
  #endIn(chunk: Buffer, from: number): number {
    let at = chunk.indexOf(this.#newline, from);
    while (at % this.#newline.length > 0) at = chunk.indexOf(this.#newline, at + 1);
    return at;
  }

  #keep(bytes: Buffer): void {
    const part = this.#restBytes === 0 && this.#newline.length === 1 ? withoutHole(bytes) : bytes;
    if (part.length === 0) return;
    if (this.#restBytes <= this.#lineBytesMax) this.#rest.push(part);
    this.#restBytes += part.length;
  }

  #finish(): Line {
    const [start, end, parts, size] = [this.#start, this.#position, this.#rest, this.#restBytes];
    this.#rest = [];
    this.#restBytes = 0;
    this.#start = end;
    if (size > this.#lineBytesMax) {
      const bytes = Buffer.concat(parts, Math.min(EXCERPT_BYTES, this.#lineBytesMax));
      return { bytes, excessiveBytes: size, start, end };
    }
    const whole = (parts.length === 1 ? parts[0] : undefined) ?? Buffer.concat(parts);
    const text = this.#textOf(whole);
    // A copy, so that a line that is kept does not hold its chunk.
    return text === null ? { bytes: Buffer.from(whole), start, end } : { text, end };
  }

  #textOf(bytes: Buffer): string | null {
    try {
      const text = this.#decode(bytes);
      if (text.includes('\0')) return null;
      return text.endsWith('\r') ? text.slice(0, -1) : text;
    } catch {
      return null;
    }
  }
}

function withoutHole(bytes: Buffer): Buffer {
  let from = 0;
  while (bytes[from] === 0) from += 1;
  return from === 0 ? bytes : bytes.subarray(from);
}
