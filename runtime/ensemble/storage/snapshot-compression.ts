/**
 * Compresses and decompresses snapshots in ZooKeeper's formats (`snapshot.compression.method`). The whole file is one
 * stream, and the checksums inside are those of the uncompressed bytes.
 *
 *     .gz      gzip members, one for each slice
 *     .snappy  "\x82SNAPPY\0" · int version 1 · int lowest compatible version 1 · { int length · snappy block } …
 *
 * Source: SnapStream; SnappyOutputStream of snappy-java.
 */

import { constants, gunzipSync, gzipSync } from 'node:zlib';
import { messageOf } from '../../../core/kit/errors.ts';
import { type Compression, SNAPSHOT_MAGIC } from './file-names.ts';
import { decodeBlock, encodeBlock, SnappyError } from './snappy-block.ts';

const SNAPPY_HEADER_SIZE = 16;
const SNAPPY_VERSION = 1;
/** The default of snappy-java. */
const BLOCK_SIZE = 32 << 10;
/** Larger than any block that snappy-java can be configured to write. */
const BLOCK_SIZE_MAX = 1 << 26;

export class SnapshotCompressor {
  readonly #compression: Compression;
  #hasBegun = false;

  constructor(compression: Compression) {
    this.#compression = compression;
  }

  /** @returns the bytes to append to the file */
  compress(slice: Uint8Array): Uint8Array {
    if (this.#compression === 'none') return slice;
    // This blocks the replica, so speed matters more than size.
    if (this.#compression === 'gz') return gzipSync(slice, { level: constants.Z_BEST_SPEED });
    const parts: Buffer[] = [];
    if (!this.#hasBegun) parts.push(snappyHeader());
    this.#hasBegun = true;
    for (let at = 0; at < slice.length; at += BLOCK_SIZE) {
      const end = Math.min(at + BLOCK_SIZE, slice.length);
      const block = encodeBlock(Buffer.from(slice.buffer, slice.byteOffset + at, end - at));
      const length = Buffer.allocUnsafe(4);
      length.writeInt32BE(block.length);
      parts.push(length, block);
    }
    return Buffer.concat(parts);
  }
}

export class CompressionError extends Error {
  constructor(what: string, options?: ErrorOptions) {
    super(`the compressed snapshot is damaged: ${what}`, options);
    this.name = 'CompressionError';
  }
}

/**
 * Decompresses a file in pieces; with gzip all at once at the end, because Node.js has no synchronous stream for it.
 * @throws CompressionError from `push` and `finish`
 */
export class SnapshotDecompressor {
  readonly #compression: Compression;
  readonly #onBytes: (bytes: Buffer) => void;
  #pending: Buffer[] = [];
  #pendingBytes = 0;
  /** Bytes needed for the next step. */
  #wanted = SNAPPY_HEADER_SIZE;
  #hasHeader = false;

  constructor(compression: Compression, onBytes: (bytes: Buffer) => void) {
    this.#compression = compression;
    this.#onBytes = onBytes;
  }

  /** Does not keep the chunk. */
  push(chunk: Buffer): void {
    if (this.#compression === 'none') return this.#onBytes(chunk);
    this.#pending.push(Buffer.from(chunk));
    this.#pendingBytes += chunk.length;
    if (this.#compression === 'snappy' && this.#pendingBytes >= this.#wanted) this.#takeBlocks();
  }

  finish(): void {
    if (this.#compression === 'gz') this.#onBytes(this.#gunzip());
    else if (this.#pendingBytes > 0) throw new CompressionError('it ends within a block');
  }

  #gunzip(): Buffer {
    try {
      return gunzipSync(Buffer.concat(this.#pending));
    } catch (cause) {
      throw new CompressionError(messageOf(cause), { cause });
    }
  }

  #takeBlocks(): void {
    const bytes = Buffer.concat(this.#pending);
    let at = this.#hasHeader ? 0 : checkSnappyHeader(bytes);
    this.#hasHeader = true;
    for (;;) {
      this.#wanted = 4;
      if (bytes.length - at < 4) break;
      const length = bytes.readInt32BE(at);
      if (length <= 0 || length > BLOCK_SIZE_MAX) throw new CompressionError(`a block of ${length} bytes`);
      this.#wanted = 4 + length;
      if (bytes.length - at < this.#wanted) break;
      this.#onBytes(decode(bytes.subarray(at + 4, at + this.#wanted)));
      at += this.#wanted;
    }
    this.#pending = [bytes.subarray(at)];
    this.#pendingBytes = bytes.length - at;
  }
}

function decode(block: Buffer): Buffer {
  try {
    return decodeBlock(block);
  } catch (error) {
    if (error instanceof SnappyError) throw new CompressionError(error.message, { cause: error });
    throw error;
  }
}

function snappyHeader(): Buffer {
  const header = Buffer.alloc(SNAPPY_HEADER_SIZE);
  header.write(SNAPSHOT_MAGIC.snappy, 'latin1');
  header.writeInt32BE(SNAPPY_VERSION, 8);
  header.writeInt32BE(SNAPPY_VERSION, 12);
  return header;
}

function checkSnappyHeader(bytes: Buffer): number {
  if (bytes.toString('latin1', 0, 8) !== SNAPSHOT_MAGIC.snappy)
    throw new CompressionError('it has no header of snappy-java');
  const lowest = bytes.readInt32BE(12);
  if (lowest > SNAPPY_VERSION) throw new CompressionError(`it needs version ${lowest} of the format`);
  return SNAPPY_HEADER_SIZE;
}
