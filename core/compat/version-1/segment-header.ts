/**
 * What a segment file of version 1 is called, and what its first bytes say.
 *
 *     name   = <first offset, 20 digits>-<epoch>.log            and the same with .index next to it
 *     header =  0 magic        4  "TKS" and the version of the format, 1
 *               4 checksum     4  CRC-32 of bytes 8 to 55
 *               8 firstOffset  8
 *              16 endOffset    8  -1: up to where the next segment begins; else compacted, and it stands for all below
 *              24 bytes        8  of the whole file when compacted; -1 otherwise
 *              32 createdAtMs  8
 *              40 epoch        4  of the owner that made the file; the name's is that of the last owner that took it over
 *              44 reserved     4  0
 *              48 cleanTo      8
 *     file   = header { batch }                                 offsets ascend
 */

import { readLong } from '../../events/batch-bytes/batch-header.ts';
import { checksum } from './batch-header.ts';

export const SEGMENT_HEADER_SIZE = 56;
const MAGIC = 0x544b5301;
const CHECKED_FROM = 8;
const NAME = /^(\d{20})-(\d{1,10})\.log$/;
const OURS = /^\d{20}-\d{1,10}\.(?:log|index)(?:\.tmp)?$/;

interface SegmentName {
  readonly firstOffset: number;
  readonly epoch: number;
}

export function segmentFileName({ firstOffset, epoch }: SegmentName): string {
  return `${String(firstOffset).padStart(20, '0')}-${epoch}.log`;
}

/** Null for every other name. */
export function parseSegmentName(name: string): SegmentName | null {
  const match = NAME.exec(name);
  return match === null ? null : { firstOffset: Number(match[1]), epoch: Number(match[2]) };
}

/** Segment files, and the files that belong to them. */
export function isOfVersion1(name: string): boolean {
  return OURS.test(name);
}

/** Null for an invalid header: cut off, damaged, or of another program. */
export function readSegmentHeader(bytes: Buffer) {
  if (bytes.length < SEGMENT_HEADER_SIZE || bytes.readUInt32BE(0) !== MAGIC) return null;
  if (bytes.readUInt32BE(4) !== checksum(bytes, CHECKED_FROM, SEGMENT_HEADER_SIZE)) return null;
  const endOffset = readLong(bytes, 16);
  const madeIn = bytes.readUInt32BE(40);
  return endOffset < 0 ? { madeIn } : { madeIn, compactedTo: endOffset, bytes: readLong(bytes, 24) };
}

export interface FoundSegment extends SegmentName {
  /** Epoch of the owner that made the file; null when the header is damaged. */
  readonly madeIn: number | null;
  /** The end of the range that a compacted file covers. Null for other files. */
  readonly compactedTo: number | null;
}

/**
 * Which segment files make up a partition: ascending, without overlap. Each counts up to its `endOffset`; what the file has after that is
 * ignored.
 *
 * A replaced owner may have kept writing. The new owner renamed all files to its own epoch before it created its first
 * file. The header records the epoch in which a file was created. So if a file was created in epoch e, files with a
 * lower epoch in their names are stale, and anything that the old owner appended to a renamed file lies past the offset
 * at which the next file begins.
 * @param highWater  what was committed ends here
 */
export function segmentsThatCount<Found extends FoundSegment>(
  found: readonly Found[],
  highWater: number,
): (Found & { readonly endOffset: number })[] {
  const since = found.reduce((most, { madeIn }) => Math.max(most, madeIn ?? 0), 0);
  const kept = successors(found, since).filter(({ firstOffset }) => firstOffset < highWater);
  return kept.map((segment, index) => ({
    ...segment,
    endOffset: Math.min(segment.compactedTo ?? highWater, kept[index + 1]?.firstOffset ?? highWater),
  }));
}

function successors<Found extends FoundSegment>(found: readonly Found[], since: number): Found[] {
  const kept: Found[] = [];
  const ascending = found
    .filter(({ epoch }) => epoch >= since)
    .sort((a, b) => a.firstOffset - b.firstOffset || b.epoch - a.epoch);
  for (const segment of ascending) {
    const last = kept.at(-1);
    // If two segments have the same first offset, the later owner's comes first. An earlier owner's after a later
    // owner's is stale too.
    const isStale = last !== undefined && (segment.firstOffset === last.firstOffset || segment.epoch < last.epoch);
    // A crash came between the birth of a compacted file and the end of those that it replaces.
    const isReplaced = last !== undefined && last.compactedTo !== null && segment.firstOffset < last.compactedTo;
    if (!isStale && !isReplaced) kept.push(segment);
  }
  return kept;
}
