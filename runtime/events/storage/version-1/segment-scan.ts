/**
 * Reads the batches of a segment file of version 1, and checks each.
 *
 * A valid header shows where its batch ends, so a damaged body loses only that batch. After a damaged header, the next one is
 * searched for: bytes that begin like a header, which no body does, with a valid checksum and an offset that may follow.
 */

import {
  BATCH_HEADER_SIZE,
  type BatchHeader,
  bodyFault,
  headerFault,
  MAGIC_BYTES,
  readBatchHeader,
} from '../../../../core/compat/version-1/batch-header.ts';
import type { FileSystem } from '../../../kit/files/file-system.ts';
import { PAGE_BYTES, UNREADABLE } from '../partition/batch-scan.ts';
import { ChunkReader } from '../segments/chunk-reader.ts';

export type Scanned =
  | { readonly type: 'batch'; readonly header: BatchHeader; readonly bytes: Buffer }
  | { readonly type: 'damage'; readonly reason: string };

const CHUNK_BYTES = 1 << 20;

export class SegmentScan {
  readonly #chunk: ChunkReader;
  readonly #end: number;
  #nextOffset = 0;
  position: number;

  /** @param end  the end of the valid part of the file */
  constructor({ files, fd, position, end }: { files: FileSystem; fd: number; position: number; end: number }) {
    this.#chunk = new ChunkReader({ files, fd, end, chunkBytes: CHUNK_BYTES });
    this.#end = end;
    this.position = position;
  }

  /** The next batch or damage; null at the end. */
  next(): Scanned | null {
    const { position } = this;
    if (position >= this.#end) return null;
    const header = this.#headerAt(position);
    if (typeof header === 'string') {
      this.position = this.#search(position + 1);
      return { type: 'damage', reason: header };
    }
    const size = BATCH_HEADER_SIZE + header.bodyBytes;
    this.position = position + size;
    this.#nextOffset = header.firstOffset + header.lastOffsetDelta + 1;
    const at = this.#chunk.load(position, size);
    if (at === null) return { type: 'damage', reason: UNREADABLE };
    const { bytes } = this.#chunk;
    const reason = header.isVoid ? null : bodyFault(bytes, header, at);
    return reason === null
      ? { type: 'batch', header, bytes: bytes.subarray(at, at + size) }
      : { type: 'damage', reason };
  }

  /** The header at a position, or why it cannot be read. */
  #headerAt(position: number): BatchHeader | string {
    const at = this.#chunk.load(position, BATCH_HEADER_SIZE);
    if (at === null) return UNREADABLE;
    const fault = headerFault(this.#chunk.bytes, at);
    if (fault !== null) return fault;
    const header = readBatchHeader(this.#chunk.bytes, at);
    return header.firstOffset >= this.#nextOffset
      ? header
      : `offset ${header.firstOffset} stands behind ${this.#nextOffset}`;
  }

  /** Where the next batch begins, or the end. */
  #search(from: number): number {
    for (let position = from; position + BATCH_HEADER_SIZE <= this.#end;) {
      const at = this.#chunk.load(position, BATCH_HEADER_SIZE);
      if (at === null) {
        position = (Math.floor(position / PAGE_BYTES) + 1) * PAGE_BYTES;
        continue;
      }
      const { bytes, at: chunkAt } = this.#chunk;
      const found = bytes.indexOf(MAGIC_BYTES, at);
      // The magic may cross the border of two chunks.
      position = found < 0 ? Math.max(position, chunkAt + bytes.length - MAGIC_BYTES.length) + 1 : chunkAt + found;
      if (found < 0) continue;
      if (typeof this.#headerAt(position) !== 'string') return position;
      position += 1;
    }
    return this.#end;
  }
}
