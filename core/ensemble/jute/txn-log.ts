/**
 * The format of a txn log file, and where a log that was written before a crash really ends.
 *
 *     file    "ZKLG" · int version 2 · long dbid 0 · record … · zero bytes up to the preallocated size
 *     record  long Adler-32 of the entry · int length (> 0) · entry · byte 0x42 'B'
 *
 * In: bytes. Out: entries with their offsets, and a verdict on the bytes after the last complete record. Source:
 * ZooKeeper FileTxnLog. The verdict is stricter than ZooKeeper's: see `judgeTail`.
 */

import { type JuteWriter, wordsOf } from '../../kit/jute-writer.ts';
import { adler32, adler32In } from './adler32.ts';
import { LOG_HEADER_SIZE } from './log-header.ts';
import { TXN_HEADER_SIZE } from './txn.ts';

/** Bytes of a record around its entry: checksum, length, end byte. */
export const RECORD_OVERHEAD = 13;

/** Where its entry starts in a record. */
export const ENTRY_OFFSET = 12;

const END_BYTE = 0x42;
const LENGTH_OFFSET = 8;
const ZXID_IN_ENTRY = 12;

export function appendRecord(writer: JuteWriter, entry: Uint8Array): void {
  const start = beginRecord(writer);
  writer.writeBytes(entry);
  endRecord(writer, start);
}

/** The record's entry is what you write before `endRecord`. @returns where the record starts */
export function beginRecord(writer: JuteWriter): number {
  return writer.reserve(ENTRY_OFFSET);
}

export function endRecord(writer: JuteWriter, start: number): void {
  const { words, length: end } = writer;
  words.setInt32(start, 0);
  words.setUint32(start + 4, adler32In(words, start + ENTRY_OFFSET, end));
  words.setInt32(start + LENGTH_OFFSET, end - start - ENTRY_OFFSET);
  writer.writeByte(END_BYTE);
}

/** The length of the entry in the record at `start`. */
export function entryLengthAt(words: DataView, start: number): number {
  return words.getInt32(start + LENGTH_OFFSET);
}

/** Whether a whole record with the right checksum is at `start`, and ends at or before `end`. */
export function isRecordAt(words: DataView, start: number, end: number): boolean {
  if (start + RECORD_OVERHEAD > end) return false;
  const length = entryLengthAt(words, start);
  const entryEnd = start + ENTRY_OFFSET + length;
  if (length < 0 || entryEnd >= end || words.getUint8(entryEnd) !== END_BYTE) return false;
  return words.getInt32(start) === 0 && words.getUint32(start + 4) === adler32In(words, start + ENTRY_OFFSET, entryEnd);
}

/**
 * Why a scan stopped. `end`: a length of 0, or no bytes left. `short`: fewer bytes left than the smallest record has.
 * `length`: the length is negative or points beyond the file. `endByte`: no 'B' where the length says. `checksum`: a
 * complete record with a wrong checksum. `zxid`: a complete record whose zxid does not ascend, or that is not a txn.
 */
export type ScanStop = 'end' | 'short' | 'length' | 'endByte' | 'checksum' | 'zxid';

/**
 * Scans a log file that arrives in chunks. Push bytes, then call `next` until it returns null; then either `stop` says
 * why the scan has ended, or at least `needed` more bytes must be pushed.
 */
export class LogScanner {
  /** Offset in the file after the last complete record. */
  offset = LOG_HEADER_SIZE;
  lastZxid = -1;
  stop: ScanStop | null = null;
  /** How many more bytes the next record needs, if `next` returned null without a `stop`. */
  needed = ENTRY_OFFSET;
  readonly #fileSize: number;
  #bytes: Buffer = Buffer.alloc(0);
  #words = wordsOf(this.#bytes);
  #at = 0;

  /** @param fileSize  size of the whole file; push bytes from after the header on */
  constructor(fileSize: number) {
    this.#fileSize = fileSize;
  }

  push(bytes: Buffer): void {
    this.#bytes = this.#at === this.#bytes.length ? bytes : Buffer.concat([this.#bytes.subarray(this.#at), bytes]);
    this.#words = wordsOf(this.#bytes);
    this.#at = 0;
  }

  /** The next entry, as a view of the pushed bytes, or null. */
  next(): Buffer | null {
    if (this.stop !== null) return null;
    const left = this.#fileSize - this.offset;
    if (left < RECORD_OVERHEAD) return this.#end(left <= 0 ? 'end' : 'short');
    const bytes = this.#bytes;
    const at = this.#at;
    const available = bytes.length - at;
    if (available < ENTRY_OFFSET) return this.#need(ENTRY_OFFSET - available);
    const length = bytes.readInt32BE(at + LENGTH_OFFSET);
    if (length === 0) return this.#end('end');
    if (length < 0 || length > left - RECORD_OVERHEAD) return this.#end('length');
    if (available < length + RECORD_OVERHEAD) return this.#need(length + RECORD_OVERHEAD - available);
    const entryAt = at + ENTRY_OFFSET;
    if (bytes[entryAt + length] !== END_BYTE) return this.#end('endByte');
    if (!hasChecksum(bytes, at, adler32In(this.#words, entryAt, entryAt + length))) return this.#end('checksum');
    const zxid = zxidAt(bytes, entryAt, length);
    if (!(zxid > this.lastZxid)) return this.#end('zxid');
    this.lastZxid = zxid;
    this.#at = entryAt + length + 1;
    this.offset += length + RECORD_OVERHEAD;
    return bytes.subarray(entryAt, entryAt + length);
  }

  #need(count: number): null {
    this.needed = count;
    return null;
  }

  #end(stop: ScanStop): null {
    this.stop = stop;
    return null;
  }
}

interface Tail {
  /** Why the scan stopped at `offset`. */
  readonly stop: ScanStop;
  /** Offset in the file of `bytes`, where the incomplete record begins. */
  readonly offset: number;
  /** From there to the last byte of the file that is not 0; may be empty. */
  readonly bytes: Buffer;
  /** Zxid of the last complete record; -1: no record is complete. */
  readonly lastZxid: number;
  /** The largest batch that is written at once: bytes beyond it belong to writes that were acknowledged. */
  readonly batchBytesMax: number;
}

export type TailVerdict = 'clean' | 'torn' | 'corrupt';

/**
 * Decides what follows the last complete record: nothing (`clean`), the remains of a write that was never acknowledged
 * and may be cut (`torn`), or acknowledged records that are damaged (`corrupt`: never cut them).
 *
 * What a crash can leave: batch n+1 is written only after batch n is on disk, into a file that held zeros there. So the
 * remains lie within one batch, and each sector of them holds either its new bytes or zeros, in any pattern: a later
 * record of the batch may be complete while an earlier one is not. Damage, on the other hand, changes bytes without
 * zeroing a sector. Hence:
 * - a wrong checksum on a complete record is a torn write only if a sector of that record was never written (is all
 *   zeros);
 * - a record that is complete except for its length or its end byte was written, and changed later: corrupt;
 * - anything else without a complete record after it is torn, as in ZooKeeper (length 0, end of file, end byte
 *   missing);
 * - with a complete record after it, it is torn only if a sector before that record was never written;
 * - more bytes than one batch can hold are corrupt, unless the first record alone claims them all.
 *
 * ZooKeeper cuts at the first missing end byte, even if records follow, and refuses every wrong checksum.
 */
export function judgeTail(tail: Tail): TailVerdict {
  const { bytes, stop } = tail;
  if (bytes.length === 0) return 'clean';
  if (stop === 'zxid') return 'corrupt';
  const claimed = bytes.length >= ENTRY_OFFSET ? bytes.readInt32BE(LENGTH_OFFSET) + RECORD_OVERHEAD : 0;
  if (bytes.length > Math.max(tail.batchBytesMax, claimed)) return 'corrupt';
  if (stop === 'checksum') return hasEmptySector(tail, claimed) ? 'torn' : 'corrupt';
  if (hasOnlyFramingDamage(bytes)) return 'corrupt';
  const next = findCompleteRecord(bytes, tail.lastZxid);
  return next < 0 || hasEmptySector(tail, next) ? 'torn' : 'corrupt';
}

/** The smallest unit that a disk writes atomically. */
const SECTOR_SIZE = 512;

/** Whether a sector within the first `end` bytes of the tail was never written, that is, holds only zeros. */
function hasEmptySector(tail: Tail, end: number): boolean {
  let from = 0;
  while (from < end) {
    const to = from + SECTOR_SIZE - ((tail.offset + from) % SECTOR_SIZE);
    // The first four bytes of a record are always zero (the upper half of the checksum), so on their own they prove
    // nothing.
    if ((from > 0 || to > 4) && isZero(tail.bytes, from, to)) return true;
    from = to;
  }
  return false;
}

function isZero(bytes: Buffer, from: number, to: number): boolean {
  const end = Math.min(to, bytes.length);
  for (let index = from; index < end; index++) if (bytes[index] !== 0) return false;
  return true;
}

/** Whether the checksum is right for some other length: then all bytes had been written once. */
function hasOnlyFramingDamage(bytes: Buffer): boolean {
  if (bytes.length <= ENTRY_OFFSET + TXN_HEADER_SIZE) return false;
  const length = bytes.readInt32BE(LENGTH_OFFSET);
  const entryEnd = ENTRY_OFFSET + length;
  // A zero instead of 'B' may be an unwritten sector; any other byte is damage.
  if (length > 0 && entryEnd < bytes.length && bytes[entryEnd] !== 0) {
    if (hasChecksum(bytes, 0, adler32(bytes, ENTRY_OFFSET, entryEnd))) return true;
  }
  let end = ENTRY_OFFSET + TXN_HEADER_SIZE;
  let sum = adler32(bytes, ENTRY_OFFSET, end);
  for (const words = wordsOf(bytes); end < bytes.length; end++) {
    if (bytes[end] === END_BYTE && hasChecksum(bytes, 0, sum)) return true;
    sum = adler32In(words, end, end + 1, sum);
  }
  return false;
}

/** Position of the first complete record after the first byte whose zxid ascends; -1 if not found. */
function findCompleteRecord(bytes: Buffer, lastZxid: number): number {
  const last = bytes.length - RECORD_OVERHEAD - TXN_HEADER_SIZE;
  for (let at = 1; at <= last; at++) {
    if (bytes.readUInt32BE(at) !== 0) continue;
    const length = bytes.readInt32BE(at + LENGTH_OFFSET);
    if (length < TXN_HEADER_SIZE || length > bytes.length - at - RECORD_OVERHEAD) continue;
    const entryAt = at + ENTRY_OFFSET;
    if (bytes[entryAt + length] !== END_BYTE || !(zxidAt(bytes, entryAt, length) > lastZxid)) continue;
    if (hasChecksum(bytes, at, adler32(bytes, entryAt, entryAt + length))) return at;
  }
  return -1;
}

function hasChecksum(bytes: Buffer, at: number, sum: number): boolean {
  return bytes.readUInt32BE(at) === 0 && bytes.readUInt32BE(at + 4) === sum;
}

/** NaN if the entry is too short for a txn, or its zxid is beyond 2^53. */
function zxidAt(bytes: Buffer, entryAt: number, length: number): number {
  if (length < TXN_HEADER_SIZE) return Number.NaN;
  const zxid =
    bytes.readInt32BE(entryAt + ZXID_IN_ENTRY) * 0x100000000 + bytes.readUInt32BE(entryAt + ZXID_IN_ENTRY + 4);
  return Number.isSafeInteger(zxid) ? zxid : Number.NaN;
}

/** The length of `bytes` without trailing zeros, at least `from`. */
export function lengthWithoutZeros(bytes: Buffer, from = 0): number {
  let length = bytes.length;
  while (length > from && bytes[length - 1] === 0) length -= 1;
  return length;
}
