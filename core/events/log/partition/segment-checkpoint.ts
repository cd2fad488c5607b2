/**
 * Facts about the sealed segments, so that opening a partition does not read them. Two files that Kafka does not have:
 *
 *     segment-checkpoint   all sealed segments, written once they are durable
 *     clean-shutdown       the last segment, while the partition is closed
 *
 * A segment in neither file was left by a crash, and is read. Kafka keeps a recovery point for the same purpose.
 *
 *     file    = "0" start count { segment } checksum           one a line; the checksum is CRC-32C of all before it
 *     start   = startOffset seenTo seenAtMs
 *     segment = baseOffset endOffset bytes maxTimeMs sealedAtMs cleanTo [ abortedChecksum [ indexChecksum ] ]
 *
 * Kafka's index files have no checksums, so theirs are here. For a line without them, see `mayHaveExpired`.
 */

import { crc32c } from '../../../kit/crc32.ts';

/** The time of records that have none. */
export const NO_TIME_MS = -1;

export interface SegmentFacts {
  readonly baseOffset: number;
  /** After its last offset. */
  readonly endOffset: number;
  /** The valid part of the file. */
  readonly bytes: number;
  /** Latest time of a record; -1 when none has any. */
  readonly maxTimeMs: number;
  /** When it was sealed; while it grows, when its first batch came. */
  readonly atMs: number;
  /** Everything below this offset was compacted; -1: never. */
  readonly cleanTo: number;
  /** The checksum of its `.txnindex`, which counts as empty if it is missing. Absent if unknown. */
  readonly abortedChecksum?: number;
  /** The checksum of its `.index` and `.timeindex`. Absent if unknown. */
  readonly indexChecksum?: number;
}

export interface SegmentCheckpoint {
  /** Events below were deleted, although they may still be in a file. */
  readonly startOffset: number;
  /** Readers could see tombstones up to `seenTo` since `seenAtMs`; compaction waits for that. */
  readonly seen: { readonly offset: number; readonly sinceMs: number };
  /** Ascending. */
  readonly segments: readonly SegmentFacts[];
}

export function encodeCheckpoint({ startOffset, seen, segments }: SegmentCheckpoint): Buffer {
  const lines = segments.map(lineOf);
  const start = [startOffset, seen.offset, seen.sinceMs].join(' ');
  const text = ['0', start, segments.length, ...lines, ''].join('\n');
  return Buffer.from(`${text}${checksumOf(text)}\n`);
}

/** Null for bytes of another file, and for damaged ones. */
export function decodeCheckpoint(bytes: Buffer): SegmentCheckpoint | null {
  const text = bytes.toString('latin1');
  const end = text.lastIndexOf('\n', text.length - 2) + 1;
  if (end === 0 || text.slice(end) !== `${checksumOf(text.slice(0, end))}\n`) return null;
  const [version, start = '', , ...lines] = text.slice(0, end - 1).split('\n');
  if (version !== '0') return null;
  const [startOffset = 0, offset = 0, sinceMs = 0] = start.split(' ').map(Number);
  return { startOffset, seen: { offset, sinceMs }, segments: lines.map(segmentIn) };
}

export function checksumOfFiles(...files: readonly Buffer[]): number {
  const bytes = Buffer.concat(files);
  return crc32c(bytes, 0, bytes.length) >>> 0;
}

function lineOf(facts: SegmentFacts): string {
  const { baseOffset, endOffset, bytes, maxTimeMs, atMs, cleanTo, abortedChecksum, indexChecksum } = facts;
  const checksums = abortedChecksum === undefined ? [] : [abortedChecksum, indexChecksum ?? []].flat();
  return [baseOffset, endOffset, bytes, maxTimeMs, atMs, cleanTo, ...checksums].join(' ');
}

function segmentIn(line: string): SegmentFacts {
  const numbers = line.split(' ').map(Number);
  const [baseOffset = 0, endOffset = 0, bytes = 0, maxTimeMs = 0, atMs = 0, cleanTo = 0] = numbers;
  const [abortedChecksum, indexChecksum] = numbers.slice(6);
  return {
    ...{ baseOffset, endOffset, bytes, maxTimeMs, atMs, cleanTo },
    ...(abortedChecksum === undefined ? {} : { abortedChecksum }),
    ...(indexChecksum === undefined ? {} : { indexChecksum }),
  };
}

function checksumOf(text: string): string {
  const bytes = Buffer.from(text, 'latin1');
  return (crc32c(bytes, 0, bytes.length) >>> 0).toString(16);
}
