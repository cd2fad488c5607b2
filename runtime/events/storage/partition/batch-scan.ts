/**
 * Reads the batches of a segment file and checks each. In: a file and a part of it. Out: whole batches, and for damage the place
 * where the next whole batch begins. Never changes the file, and holds at most one chunk or one batch of it.
 *
 * If the length of a damaged batch is right, the next one begins where it ends, and only the damaged one is lost. Otherwise the next one is
 * searched for: bytes that begin like a batch, with the right checksum and an offset that may follow.
 */

import { BATCH_BYTES_MAX } from '../../../../core/events/batch-bytes/batch-buffer.ts';
import {
  BATCH_HEADER_SIZE,
  type BatchHeader,
  batchFault,
  nextOffsetOf,
  readBatchHeader,
} from '../../../../core/events/batch-bytes/batch-header.ts';
import { FILE_MISSING, FILE_SHORT } from '../../../../core/events/records/loss.ts';
import type { FileSystem } from '../../../kit/files/file-system.ts';
import { systemCodeOf } from '../../../kit/files/storage-errors.ts';
import { ChunkReader } from '../segments/chunk-reader.ts';
import type { ReadMemory } from '../segments/read-memory.ts';

/** A whole batch: `header.bytes` bytes of `chunk` from `at` on. A view of it keeps the whole chunk in memory. */
export interface FoundBatch {
  readonly type: 'batch';
  /** In the file. */
  readonly position: number;
  readonly header: BatchHeader;
  readonly chunk: Buffer;
  readonly at: number;
}

export interface Damage {
  readonly type: 'damage';
  readonly position: number;
  readonly reason: string;
  /** The first offset of the next whole batch; null: none follows. */
  readonly nextOffset: number | null;
  /** The position of the next whole batch, or the end of the part. */
  readonly resumeAt: number;
  /** Whether a part was never written although whole batches follow, as after a crash before a sync. */
  readonly isTorn: boolean;
}

export interface ScanOptions {
  readonly files: FileSystem;
  readonly path: string;
  /** Where a batch begins. */
  readonly position: number;
  /** The end of the valid part of the file. */
  readonly end: number;
  /** Offsets begin here, */
  readonly baseOffset: number;
  /** and end here; infinite if that is not known. */
  readonly endOffset: number;
  /** The offset after the first batch, if the index knows it. */
  readonly firstEnd?: number | undefined;
  /** Nothing was compacted from this offset on, so there each batch begins where the one before it ended. */
  readonly gapsTo?: number;
  /** Bytes read at once. */
  readonly chunkBytes: number;
  /** See `ChunkOptions`. */
  readonly memory?: Pick<ReadMemory, 'take'> | undefined;
}

export const UNREADABLE = 'the disk cannot read it (EIO)';
/** The part that a disk cannot read is about so large. */
export const PAGE_BYTES = 4096;
const SECTOR_BYTES = 512;
const LENGTH_AT = 8;
const MAGIC_AT = 16;
const MAGIC = 2;

export class BatchScan {
  readonly #files: FileSystem;
  /** Null: the file is missing. */
  readonly #fd: number | null;
  #end: number;
  readonly #chunk: ChunkReader;
  readonly #endOffset: number;
  readonly #gapsTo: number;
  /** Until the first batch is read. */
  #firstEnd: number | undefined;
  #position: number;
  #nextOffset: number;

  /** Opens the file. @throws a system error */
  constructor(options: ScanOptions) {
    const { files, path, position, end, baseOffset, endOffset, chunkBytes, memory } = options;
    this.#files = files;
    this.#fd = openUnlessMissing(files, path);
    this.#end = end;
    this.#chunk = new ChunkReader({ files, fd: this.#fd ?? -1, end, chunkBytes, memory });
    this.#position = position;
    this.#nextOffset = baseOffset;
    this.#endOffset = endOffset;
    this.#gapsTo = options.gapsTo ?? endOffset;
    this.#firstEnd = options.firstEnd;
  }

  /** Bytes that are read at once from now on. */
  set chunkBytes(bytes: number) {
    this.#chunk.chunkBytes = bytes;
  }

  /** Where the next batch is expected. */
  get position(): number {
    return this.#position;
  }

  /** The offset after the last batch that was found. */
  get nextOffset(): number {
    return this.#nextOffset;
  }

  /** The size that the next batch's header claims; that of a header alone if it is not in memory yet. */
  get nextBytes(): number {
    const { bytes, at } = this.#chunk;
    return at + bytes.length > this.#position ? this.#sizeAt(this.#position) : BATCH_HEADER_SIZE;
  }

  /** The next batch or damage; null at the end. */
  next(): FoundBatch | Damage | null {
    const position = this.#position;
    if (position >= this.#end) return null;
    if (this.#fd === null) return this.#rest(position, FILE_MISSING);
    const fault = this.#faultAt(position);
    const firstEnd = this.#firstEnd;
    this.#firstEnd = undefined;
    if (fault !== null) {
      // The damaged batch had at least one offset. A batch that claims it has a damaged offset itself.
      this.#nextOffset = firstEnd ?? this.#nextOffset + 1;
      return this.#damage(this.#fd, position, fault);
    }
    const { bytes: chunk, at: chunkAt } = this.#chunk;
    const at = position - chunkAt;
    const header = readBatchHeader(chunk, at);
    this.#position = position + header.bytes;
    this.#nextOffset = nextOffsetOf(header);
    return { type: 'batch', position, header, chunk, at };
  }

  close(): void {
    if (this.#fd !== null) this.#files.close(this.#fd);
  }

  /** Why there is no valid next batch at a position; null if there is one, which is in the chunk then. */
  #faultAt(position: number): string | null {
    if (this.#chunk.load(position, BATCH_HEADER_SIZE) === null) return UNREADABLE;
    const size = this.#sizeAt(position);
    const at = this.#chunk.load(position, Math.min(size, BATCH_BYTES_MAX));
    if (at === null) return UNREADABLE;
    const { bytes } = this.#chunk;
    const fault = batchFault(bytes, at, bytes.length);
    if (fault !== null) return fault;
    const header = readBatchHeader(bytes, at);
    const { baseOffset } = header;
    if (this.#firstEnd !== undefined) {
      return nextOffsetOf(header) === this.#firstEnd ? null : `offset ${baseOffset} contradicts the index`;
    }
    if (baseOffset === this.#nextOffset) return null;
    // The checksum does not cover it. Compaction leaves gaps, but none that the next batch or the segment's end contradicts.
    const isTooLow = baseOffset < this.#nextOffset;
    const endMax = position === this.#position ? this.#gapsTo : this.#endOffset;
    if (!isTooLow && nextOffsetOf(header) <= Math.min(endMax, this.#offsetAfter(position, header.bytes))) return null;
    return `offset ${baseOffset} stands where ${this.#nextOffset}${isTooLow ? ' or more' : ''} was expected`;
  }

  /** The first offset of the batch after this one, which stays in the chunk; infinite if no batch there may follow. */
  #offsetAfter(position: number, size: number): number {
    const at = (this.#chunk.load(position, size + BATCH_HEADER_SIZE) ?? this.#chunk.load(position, size) ?? 0) + size;
    const { bytes } = this.#chunk;
    if (at + BATCH_HEADER_SIZE > bytes.length || bytes[at + MAGIC_AT] !== MAGIC) return Number.POSITIVE_INFINITY;
    const { baseOffset } = readBatchHeader(bytes, at);
    return baseOffset > this.#nextOffset ? baseOffset : Number.POSITIVE_INFINITY;
  }

  /** The size that the header in the chunk claims. */
  #sizeAt(position: number): number {
    const { bytes, at: chunkAt } = this.#chunk;
    const at = position - chunkAt;
    const isWhole = bytes.length - at >= BATCH_HEADER_SIZE;
    return isWhole ? Math.max(bytes.readInt32BE(at + LENGTH_AT) + LENGTH_AT + 4, BATCH_HEADER_SIZE) : BATCH_HEADER_SIZE;
  }

  #damage(fd: number, position: number, reason: string): Damage {
    // The file may have been cut.
    const fileSize = this.#files.size(fd);
    if (position >= fileSize) return this.#rest(position, FILE_SHORT);
    this.#end = Math.min(this.#end, fileSize);
    const size = this.#chunk.load(position, BATCH_HEADER_SIZE) === null ? 0 : this.#sizeAt(position);
    const claimedEnd = position + size;
    const isEndRight = size > BATCH_HEADER_SIZE && claimedEnd < this.#end && this.#faultAt(claimedEnd) === null;
    const resumeAt = isEndRight ? claimedEnd : this.#search(position + 1);
    if (resumeAt === null) return this.#rest(position, reason);
    const nextOffset = readBatchHeader(this.#chunk.bytes, resumeAt - this.#chunk.at).baseOffset;
    const isTorn = this.#isTorn(position, resumeAt);
    this.#position = resumeAt;
    this.#nextOffset = nextOffset;
    return { type: 'damage', position, reason, nextOffset, resumeAt, isTorn };
  }

  /** No whole batch follows. */
  #rest(position: number, reason: string): Damage {
    this.#position = this.#end;
    return { type: 'damage', position, reason, nextOffset: null, resumeAt: this.#end, isTorn: false };
  }

  /**
   * Whether a sector up to the next batch was never written: it is all zeros. The first bytes of a batch may be zeros anyway, so
   * the sector in which it begins counts only if the length or the offset is missing too.
   */
  #isTorn(position: number, end: number): boolean {
    const at = this.#chunk.load(position, end - position);
    if (at === null) return false;
    const bytes = this.#chunk.bytes.subarray(at, at + end - position);
    for (let from = 0; from < bytes.length;) {
      const to = Math.min(from + SECTOR_BYTES - ((position + from) % SECTOR_BYTES), bytes.length);
      const isMissing = bytes.subarray(from, to).every((byte) => byte === 0);
      if (isMissing && (from > 0 || to >= LENGTH_AT + 4 || !this.#mayFollow(bytes))) return true;
      from = to;
    }
    return false;
  }

  #mayFollow(batch: Buffer): boolean {
    return batch.length >= BATCH_HEADER_SIZE && readBatchHeader(batch, 0).baseOffset >= this.#nextOffset;
  }

  /** Where the next whole batch begins, which is then in the chunk; null if no whole batch follows. */
  #search(from: number): number | null {
    for (let position = from; position + BATCH_HEADER_SIZE <= this.#end;) {
      const at = this.#chunk.load(position, BATCH_HEADER_SIZE);
      if (at === null) {
        position = (Math.floor(position / PAGE_BYTES) + 1) * PAGE_BYTES;
        continue;
      }
      const { bytes, at: chunkAt } = this.#chunk;
      const magic = bytes.indexOf(MAGIC, at + MAGIC_AT);
      const candidate = magic < 0 ? chunkAt + bytes.length - MAGIC_AT : chunkAt + magic - MAGIC_AT;
      if (magic >= 0 && this.#mayBegin(candidate) && this.#faultAt(candidate) === null) return candidate;
      position = Math.max(candidate + (magic < 0 ? 0 : 1), position + 1);
    }
    return null;
  }

  /** Checks only the header, because nearly no candidate is a batch. */
  #mayBegin(position: number): boolean {
    const at = this.#chunk.load(position, BATCH_HEADER_SIZE);
    if (at === null || this.#chunk.bytes.length - at < BATCH_HEADER_SIZE) return false;
    const size = this.#chunk.bytes.readInt32BE(at + LENGTH_AT) + LENGTH_AT + 4;
    const isSafeOffset = this.#chunk.bytes.readUInt16BE(at) < 2 ** (53 - 48);
    return size >= BATCH_HEADER_SIZE && position + size <= this.#end && isSafeOffset;
  }
}

function openUnlessMissing(files: FileSystem, path: string): number | null {
  try {
    return files.open(path, 'read');
  } catch (error) {
    if (systemCodeOf(error) === 'ENOENT') return null;
    throw error;
  }
}
