/**
 * Owns one open file that others write to, and reads it line by line.
 *
 * It follows the file, not its name, so a renamed file is read to its end. Each read begins a little before the position. If the
 * bytes there have changed, the file was emptied or rewritten in place, and nothing more is read until `restart`. A byte order
 * mark at its beginning names its encoding.
 */

import { hash } from 'node:crypto';
import { type FileHandle, open } from 'node:fs/promises';
import { encodingFrom, hasCode } from 'threadkeeper/plugin';
import { type Line, LineSplitter, showsEncoding } from './line-splitter.ts';

const CHUNK_BYTES = 64 * 1024;
/** A file is recognised by this many bytes at its beginning, and this many before the position. */
const HEAD_BYTES = 256;
const TAIL_BYTES = 1024;

/** How far a file was read, with hashes of its first bytes and of the last ones before the position. */
export interface FilePosition {
  readonly position: number;
  /** Null: unknown. */
  readonly prints: { readonly head: string; readonly tail: string } | null;
  /** When a file that was read to its end and closed was last changed. */
  readonly closedAtMs?: number;
}

export const BEGINNING: FilePosition = { position: 0, prints: null };

export interface TailedFileOptions {
  readonly lineBytesMax: number;
  /** Encoding of text without a byte order mark; null: UTF-8. */
  readonly encoding: string | null;
}

export class TailedFile {
  /** See `identityOf`. */
  readonly identity: string;
  /** Its last known name. */
  name: string;
  /** Since when its name has belonged to another file; null while it is still its own. */
  replacedSinceMs: number | null = null;
  /** When new bytes were last found. */
  changedMs = 0;
  /** Bytes that were already read have changed: nothing more is read until `restart`. */
  isRewritten = false;
  readonly #handle: FileHandle;
  readonly #options: TailedFileOptions;
  /** Null before the first byte is read. */
  #splitter: LineSplitter | null = null;
  #position = 0;
  /** Its first bytes, as far as they have been read. */
  #head: Buffer = Buffer.alloc(0);
  /** The bytes before the position. */
  #recent: Buffer = Buffer.alloc(0);
  /** The last line from before the file was rewritten. */
  #leftover: Line | null = null;

  private constructor(identity: string, name: string, handle: FileHandle, options: TailedFileOptions) {
    this.identity = identity;
    this.name = name;
    this.#handle = handle;
    this.#options = options;
  }

  /** Opens a file at its beginning. @returns null if it no longer exists */
  static async open(path: string, name: string, options: TailedFileOptions): Promise<TailedFile | null> {
    let handle: FileHandle;
    try {
      handle = await open(path, 'r');
    } catch (error) {
      if (hasCode(error, 'ENOENT')) return null;
      throw error;
    }
    return new TailedFile(identityOf(await handle.stat({ bigint: true })), name, handle, options);
  }

  /** Whether there are bytes after the last line feed. */
  get hasUnfinishedLine(): boolean {
    return this.#splitter?.hasUnfinishedLine === true;
  }

  /** How far it was read. */
  get place(): FilePosition {
    return this.#placeAt(this.#position);
  }

  /** How far it was read, for a file that is complete. */
  async lastPlace(): Promise<FilePosition> {
    return { ...this.place, closedAtMs: Math.floor((await this.#handle.stat()).mtimeMs) };
  }

  /** Whether its content up to this position is what was read, from this file or from the one that it is a copy of. */
  async holds({ position, prints }: FilePosition): Promise<boolean> {
    if ((await this.#size()) < position) return false;
    if (prints === null) return true;
    const head = await this.#bytes(0, Math.min(HEAD_BYTES, position));
    const tail = await this.#bytes(Math.max(0, position - TAIL_BYTES), position);
    return printOf(head) === prints.head && printOf(tail) === prints.tail;
  }

  /** Whether this file is a copy of the other, or the beginning of one, judged by its last bytes. */
  async isPartOf(other: TailedFile): Promise<boolean> {
    const size = await this.#size();
    const from = Math.max(0, size - TAIL_BYTES);
    return (await this.#bytes(from, size)).equals(await other.#bytes(from, size));
  }

  /**
   * Whether it starts like the other file did before that was rewritten, and ends before the position reached there.
   */
  async isPartOfPast(other: TailedFile, { position, prints }: FilePosition): Promise<boolean> {
    const size = await this.#size();
    if (size === 0 || size >= position) return false;
    const head = await this.#bytes(0, Math.min(HEAD_BYTES, position));
    if (head.length === Math.min(HEAD_BYTES, position)) return printOf(head) === prints?.head;
    return head.equals(other.#head.subarray(0, head.length));
  }

  async seek(place: number | 'end'): Promise<void> {
    const position = place === 'end' ? await this.#size() : place;
    this.#position = position;
    this.#head = await this.#bytes(0, Math.min(HEAD_BYTES, position));
    this.#recent = await this.#bytes(Math.max(0, position - TAIL_BYTES), position);
  }

  async checkRewritten(): Promise<boolean> {
    const known = this.#recent.subarray(-TAIL_BYTES);
    this.isRewritten ||= !(await this.#bytes(this.#position - known.length, this.#position)).equals(known);
    return this.isRewritten;
  }

  /** The next whole lines, of at most one chunk; null when there is nothing new, or the file is rewritten. */
  async read(): Promise<readonly Line[] | null> {
    if (this.#leftover !== null) {
      const line = this.#leftover;
      this.#leftover = null;
      return [line];
    }
    const known = this.#recent.subarray(-TAIL_BYTES);
    const bytes = await this.#bytes(this.#position - known.length, this.#position + CHUNK_BYTES);
    this.isRewritten ||= !bytes.subarray(0, known.length).equals(known);
    if (this.isRewritten) return null;
    if (this.#position < HEAD_BYTES) this.#head = Buffer.from(bytes.subarray(0, HEAD_BYTES));
    if (!showsEncoding(this.#head)) return null;
    this.#splitter ??= this.#beginSplitting();
    const length = bytes.length - known.length;
    const whole = length - (length % this.#splitter.unitBytes);
    // A copy, so that an idle file does not hold a chunk.
    this.#recent = whole === 0 ? Buffer.from(known) : bytes.subarray(0, known.length + whole);
    if (whole === 0) return null;
    this.#position += whole;
    return this.#splitter.push(this.#recent.subarray(known.length));
  }

  /** The bytes after the last line feed as a line; null if no bytes follow it. */
  takeUnfinishedLine(): Line | null {
    return this.#splitter?.end() ?? null;
  }

  /** The position after a line of the last read. */
  placeAfter({ end }: Line): FilePosition {
    return this.#placeAt(end);
  }

  #placeAt(end: number): FilePosition {
    const until = this.#recent.length - (this.#position - end);
    const head = this.#head.subarray(0, Math.min(HEAD_BYTES, end));
    const tail = this.#recent.subarray(Math.max(0, until - TAIL_BYTES), until);
    return { position: end, prints: { head: printOf(head), tail: printOf(tail) } };
  }

  /** @param rest  whether the bytes after the last line feed are read from a copy, or were a line */
  restart(rest: 'is elsewhere' | 'was a line'): void {
    const line = rest === 'was a line' ? this.takeUnfinishedLine() : null;
    this.#leftover = line === null ? null : { ...line, end: 0 };
    this.#position = 0;
    this.#head = Buffer.alloc(0);
    this.#recent = Buffer.alloc(0);
    this.#splitter = null;
    this.isRewritten = false;
  }

  close(): Promise<void> {
    return this.#handle.close();
  }

  #beginSplitting(): LineSplitter {
    const { lineBytesMax, encoding } = this.#options;
    return new LineSplitter({
      lineBytesMax,
      position: this.#position,
      encoding: encodingFrom(this.#head, encoding ?? undefined),
    });
  }

  async #size(): Promise<number> {
    return (await this.#handle.stat()).size;
  }

  async #bytes(from: number, to: number): Promise<Buffer> {
    const buffer = Buffer.allocUnsafe(to - from);
    const { bytesRead } = await this.#handle.read(buffer, 0, buffer.length, from);
    return buffer.subarray(0, bytesRead);
  }
}

/** Device and inode identify a file while it exists. Not every file system records when a file was created. */
export function identityOf({ dev, ino }: { readonly dev: bigint; readonly ino: bigint }): string {
  return `${dev}:${ino}`;
}

function printOf(bytes: Buffer): string {
  return hash('sha256', bytes, 'base64url').slice(0, 8);
}
