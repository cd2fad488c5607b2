/**
 * Reads a txn log file: passes on every complete entry in order, and tells an unfinished last write, which a crash
 * leaves, from damage to acknowledged records. Never changes the file.
 */

import { isLogHeader, LOG_HEADER_SIZE } from '../../../core/ensemble/jute/log-header.ts';
import { judgeTail, LogScanner, lengthWithoutZeros, type ScanStop } from '../../../core/ensemble/jute/txn-log.ts';
import { toZxid, type Zxid } from '../../../core/kit/zxid.ts';
import { type FileSystem, readFully } from '../../kit/files/file-system.ts';
import { ForeignFileError, LogCorruptionError } from '../../kit/files/storage-errors.ts';

const CHUNK_SIZE = 1 << 20;

/**
 * The largest write to a log, unless a single record is larger. It limits how much a crash can leave incomplete: the
 * writer observes it, and the reader relies on it.
 */
export const LOG_BATCH_BYTES_MAX = 4 << 20;

/** @param entry  valid during the call only  @param end  the offset in the file after this entry's record */
type EntryListener = (entry: Buffer, zxid: Zxid, end: number) => void;

interface LogReading {
  /** The zxid of the last complete record; null: no record is complete. */
  readonly lastZxid: Zxid | null;
  /** The offset after the last complete record. */
  readonly end: number;
  /** Bytes of an unfinished write after it, which was never acknowledged. Trailing zeros do not count. */
  readonly tornBytes: number;
}

interface LogReadingOptions {
  /** Stop after the first record with this zxid or a later one, without checking the rest. Default: read everything. */
  readonly upTo?: number;
}

/** An empty file is normal: a crash has interrupted its creation. It has no records, and `end` is 0. */
export function readLog(
  fileSystem: FileSystem,
  path: string,
  onEntry: EntryListener,
  { upTo = Number.POSITIVE_INFINITY }: LogReadingOptions = {},
): LogReading {
  const fd = fileSystem.open(path, 'read');
  try {
    return readOpenLog({ fileSystem, fd, path, upTo }, onEntry);
  } finally {
    fileSystem.close(fd);
  }
}

interface OpenLog {
  readonly fileSystem: FileSystem;
  readonly fd: number;
  readonly path: string;
  readonly upTo: number;
}

function readOpenLog({ fileSystem, fd, path, upTo }: OpenLog, onEntry: EntryListener): LogReading {
  const size = fileSystem.size(fd);
  const header = readFully(fileSystem, fd, 0, LOG_HEADER_SIZE);
  if (!isLogHeader(header)) {
    // The header is part of the file's first write: after a crash it can be missing, cut off, or all zeros.
    if (isPartOfHeader(fileSystem, fd, header, size)) return { lastZxid: null, end: 0, tornBytes: 0 };
    throw new ForeignFileError(path, 'it does not begin with the header of a txn log');
  }
  const scanner = new LogScanner(size);
  let position = LOG_HEADER_SIZE;
  for (;;) {
    const entry = scanner.next();
    if (entry !== null) {
      const zxid = toZxid(scanner.lastZxid);
      onEntry(entry, zxid, scanner.offset);
      if (zxid >= upTo) return { lastZxid: zxid, end: scanner.offset, tornBytes: 0 };
      continue;
    }
    if (scanner.stop !== null) break;
    const bytes = readFully(fileSystem, fd, position, Math.max(CHUNK_SIZE, scanner.needed));
    if (bytes.length === 0) break;
    position += bytes.length;
    scanner.push(bytes);
  }
  const end = scanner.offset;
  const tail = readTail(fileSystem, fd, end, size);
  const stop: ScanStop = scanner.stop ?? 'short';
  const { lastZxid } = scanner;
  const verdict = judgeTail({ stop, offset: end, bytes: tail, lastZxid, batchBytesMax: LOG_BATCH_BYTES_MAX });
  if (verdict === 'corrupt') throw new LogCorruptionError(path, end, REASONS[stop]);
  return { lastZxid: lastZxid < 0 ? null : toZxid(lastZxid), end, tornBytes: tail.length };
}

const REASONS: Record<ScanStop, string> = {
  end: 'records follow a gap of zeros',
  short: 'the last record is incomplete',
  length: 'a record has an impossible length',
  endByte: 'a record does not end where its length says',
  checksum: 'the checksum of a record is wrong',
  zxid: 'a record has no zxid, or one that does not ascend',
};

/** The bytes after `end` without trailing zeros. Does not hold the zeros of a preallocated file in memory. */
function readTail(fileSystem: FileSystem, fd: number, end: number, size: number): Buffer {
  let length = 0;
  for (let position = end; position < size; position += CHUNK_SIZE) {
    const chunk = readFully(fileSystem, fd, position, Math.min(CHUNK_SIZE, size - position));
    const used = chunk.equals(ZEROS) ? 0 : lengthWithoutZeros(chunk);
    if (used > 0) length = position - end + used;
  }
  return length === 0 ? Buffer.alloc(0) : readFully(fileSystem, fd, end, length);
}

function isPartOfHeader(fileSystem: FileSystem, fd: number, header: Buffer, size: number): boolean {
  const used = lengthWithoutZeros(header);
  if (used > 0) return size < LOG_HEADER_SIZE && header.subarray(0, 4).equals(MAGIC.subarray(0, header.length));
  return readTail(fileSystem, fd, 0, size).length === 0;
}

const ZEROS = Buffer.alloc(CHUNK_SIZE);
const MAGIC = Buffer.from('ZKLG', 'latin1');
