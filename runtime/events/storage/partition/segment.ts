/**
 * One segment file: facts about it, its index, and while it grows, its descriptor. It knows neither epochs nor other segments.
 */

import { type BatchHeader, nextOffsetOf } from '../../../../core/events/batch-bytes/batch-header.ts';
import { type OffsetFileKind, offsetFileName } from '../../../../core/events/log/partition/file-names.ts';
import {
  checksumOfFiles,
  NO_TIME_MS,
  type SegmentFacts,
} from '../../../../core/events/log/partition/segment-checkpoint.ts';
import { latestTimeIn, SegmentIndex } from '../../../../core/events/log/partition/segment-index.ts';
import { Preallocation } from '../../../ensemble/storage/preallocation.ts';
import { readFully, writeFully } from '../../../kit/files/file-system.ts';
import { BatchScan, type ScanOptions } from './batch-scan.ts';
import { type PartitionFiles, quietly } from './partition-files.ts';

export interface SegmentOptions {
  readonly files: PartitionFiles;
  readonly indexIntervalBytes: number;
  /** The most bytes that are reserved after the end of a growing segment. */
  readonly preallocateBytes: number;
}

/** Bytes read at once to rebuild an index. */
const SCAN_CHUNK_BYTES = 256 << 10;
/** Space is reserved only if fewer bytes than this are appended between two syncs. */
const RESERVE_BELOW_BYTES = 32 << 10;

export class Segment {
  readonly path: string;
  readonly #place: SegmentOptions;
  #facts: SegmentFacts;
  #index: SegmentIndex | null;
  #growth: { readonly fd: number; readonly preallocation: Preallocation; reservedFrom: number } | null = null;

  /** @param index  null: it is read, or rebuilt, when it is needed */
  constructor(place: SegmentOptions, facts: SegmentFacts, index: SegmentIndex | null = null) {
    this.#place = place;
    this.#facts = facts;
    this.#index = index;
    this.path = place.files.pathOf(facts.baseOffset, 'log');
  }

  /**
   * Creates an empty file and opens it. Replaces a file of the same name: a replaced owner has left it, and its writes do not
   * count. Neither content nor name are durable yet. @throws a system error
   */
  static create(place: SegmentOptions, baseOffset: number, nowMs: number): Segment {
    const facts = { baseOffset, endOffset: baseOffset, bytes: 0, maxTimeMs: NO_TIME_MS, atMs: nowMs, cleanTo: -1 };
    const segment = new Segment(place, facts, new SegmentIndex(baseOffset, place.indexIntervalBytes));
    const { files } = place.files;
    const temporary = place.files.temporaryOf(segment.path);
    files.remove(temporary);
    const fd = files.open(temporary, 'create');
    try {
      files.rename(temporary, segment.path);
    } catch (error) {
      files.close(fd);
      throw error;
    }
    segment.#grow(fd);
    return segment;
  }

  get facts(): SegmentFacts {
    return this.#facts;
  }

  get baseOffset(): number {
    return this.#facts.baseOffset;
  }

  get endOffset(): number {
    return this.#facts.endOffset;
  }

  get bytes(): number {
    return this.#facts.bytes;
  }

  /** Latest time of a record, or when the segment was sealed if that is earlier: times in the future must not prevent removal. */
  get lastTimeMs(): number {
    const { maxTimeMs, atMs } = this.#facts;
    return maxTimeMs === NO_TIME_MS ? atMs : Math.min(maxTimeMs, atMs);
  }

  /** Opens it, to continue at its end. @throws a system error */
  open(): void {
    if (this.#growth === null) this.#grow(this.#place.files.files.open(this.path, 'update'));
  }

  /** The descriptor of a growing segment. */
  get fd(): number {
    if (this.#growth === null) throw new Error(`${this.path} is not open`);
    return this.#growth.fd;
  }

  /** Appends a stamped batch. @throws a system error; the segment then ends where it did before */
  append(header: BatchHeader, bytes: Buffer, nowMs: number): void {
    const { baseOffset, bytes: position, maxTimeMs, atMs } = this.#facts;
    try {
      writeFully(this.#place.files.files, this.fd, bytes, position);
    } catch (error) {
      // Removes the part that was written. If that fails too, the next batch overwrites it.
      this.#cutQuietly();
      throw error;
    }
    this.index().note(header, position);
    this.#facts = {
      baseOffset,
      endOffset: nextOffsetOf(header),
      bytes: position + bytes.length,
      maxTimeMs: Math.max(maxTimeMs, latestTimeIn(header)),
      atMs: position === 0 ? nowMs : atMs,
      cleanTo: -1,
    };
  }

  /** Fills the target from a growing segment. @throws a system error */
  read(position: number, target: Buffer): void {
    const { length } = readFully(this.#place.files.files, this.fd, position, target.length, target);
    if (length < target.length) throw new Error(`${this.path} ends before byte ${position + target.length}`);
  }

  /**
   * Reserves space by writing zeros, so that the next syncs need no metadata. Useful for a log that grows little between two syncs; one
   * that grows fast would only write everything twice.
   */
  reserve(): void {
    if (this.#growth === null) return;
    const { bytes } = this.#facts;
    const grownBytes = bytes - this.#growth.reservedFrom;
    this.#growth.reservedFrom = bytes;
    if (grownBytes > RESERVE_BELOW_BYTES) return;
    this.#growth.preallocation.growFor(this.#place.files.files, this.#growth.fd, bytes);
  }

  /** The segment is complete: cuts off reserved space, and writes the index files. @throws a system error */
  finish(): void {
    if (this.#growth !== null && this.#growth.preallocation.size > this.#facts.bytes) this.#cutQuietly();
    this.writeIndex();
  }

  /** Not synced: damaged files are rebuilt. A small segment has none, because it is read just as fast. @throws a system error */
  writeIndex(): void {
    const { files } = this.#place;
    const offsets = this.index().encodeOffsets();
    if (offsets.length === 0) return;
    const times = this.index().encodeTimes();
    this.#facts = { ...this.#facts, indexChecksum: checksumOfFiles(offsets, times) };
    files.writeSelfChecked(this.#nameOf('index'), offsets);
    files.writeSelfChecked(this.#nameOf('timeindex'), times);
  }

  /** Its age counts from now on. */
  markSealed(nowMs: number): void {
    this.#facts = { ...this.#facts, atMs: nowMs };
  }

  /** Its `.txnindex` has these bytes. */
  markAborted(bytes: Buffer): void {
    this.#facts = { ...this.#facts, abortedChecksum: checksumOfFiles(bytes) };
  }

  /** Everything below this offset was compacted. */
  markClean(cleanTo: number): void {
    this.#facts = { ...this.#facts, cleanTo };
  }

  /** Reads its batches one after the other; close it. @throws a system error */
  scan(position: number, chunkBytes: number, more: Pick<ScanOptions, 'memory' | 'firstEnd'> = {}): BatchScan {
    const { baseOffset, endOffset, bytes } = this.#facts;
    const { files } = this.#place.files;
    return new BatchScan({ files, path: this.path, position, end: bytes, baseOffset, endOffset, chunkBytes, ...more });
  }

  index(): SegmentIndex {
    this.#index ??= this.#readIndex();
    if (this.#index !== null) return this.#index;
    this.#index = this.#makeIndex();
    // Otherwise each reader that comes to the segment would have it read as a whole.
    quietly(() => this.writeIndex());
    return this.#index;
  }

  /** Closes its descriptor, if it is open. */
  close(): void {
    if (this.#growth !== null) this.#place.files.files.close(this.#growth.fd);
    this.#growth = null;
  }

  /** Frees the index's memory: it is in files. Not for a growing segment. */
  forget(): void {
    this.#index = null;
  }

  remove(): void {
    this.close();
    this.#place.files.removeSegment(this.baseOffset);
  }

  #grow(fd: number): void {
    const preallocation = new Preallocation(this.#place.preallocateBytes);
    this.#growth = { fd, preallocation, reservedFrom: this.#facts.bytes };
  }

  #nameOf(kind: OffsetFileKind): string {
    return offsetFileName(this.baseOffset, kind);
  }

  /** Null for missing or damaged files. A small segment has none, and needs none. */
  #readIndex(): SegmentIndex | null {
    const { files, indexIntervalBytes: intervalBytes } = this.#place;
    const offsets = files.read(this.#nameOf('index'));
    const times = files.read(this.#nameOf('timeindex'));
    if (offsets === null || times === null) return null;
    const { indexChecksum } = this.#facts;
    if (indexChecksum !== undefined && indexChecksum !== checksumOfFiles(offsets, times)) return null;
    return SegmentIndex.decode({ offsets, times }, { ...this.#facts, intervalBytes });
  }

  #makeIndex(): SegmentIndex {
    const index = new SegmentIndex(this.baseOffset, this.#place.indexIntervalBytes);
    if (this.bytes === 0) return index;
    const scan = this.scan(0, SCAN_CHUNK_BYTES);
    try {
      for (let found = scan.next(); found !== null; found = scan.next()) {
        if (found.type === 'batch') index.note(found.header, found.position);
      }
    } finally {
      scan.close();
    }
    return index;
  }

  #cutQuietly(): void {
    if (this.#growth === null) return;
    const { bytes } = this.#facts;
    try {
      this.#growth.preallocation.forget(bytes);
      this.#place.files.files.truncate(this.#growth.fd, bytes);
    } catch {
      // The caller gets the error of the write, which says more.
    }
  }
}
