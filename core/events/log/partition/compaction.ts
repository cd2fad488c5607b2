/**
 * What cleaning removes: old segments by retention (`countExpired`), and old records of each key by compaction.
 *
 * A compaction pass reads what was appended since the last pass (dirty) and notes the last offset of each key. Then it copies the log from
 * the beginning, without the records that a later one of the same key replaces. Offsets never change.
 *
 *     0 ........ cleanTo ............ mapTo ......... growing
 *     |  clean     |     dirty, in the map |  for the next pass
 *
 * If the dirty part has more keys than the map, the pass takes several rounds before it copies anything. Each round follows the next
 * keys through the whole log, and marks their replaced records. So the log is read once for each round, but written only once.
 *
 * A record stays if it is the last of its key, has no key, or lies at or after mapTo. A tombstone that is the last of its key goes once
 * readers have had time to see it and an earlier pass has removed everything that it deletes (E8).
 */

interface CompactableSegment {
  readonly baseOffset: number;
  readonly endOffset: number;
  readonly bytes: number;
}

/** Last offset of each key, for a bounded number of keys. */
export class LatestOffsets {
  readonly #keysMax: number;
  readonly #byKey = new Map<string, number>();

  constructor(keysMax: number) {
    this.#keysMax = keysMax;
  }

  /** Notes a record; they come in order. False for a new key at the bound. */
  put(key: string, offset: number): boolean {
    if (this.#byKey.size >= this.#keysMax && !this.#byKey.has(key)) return false;
    this.#byKey.set(key, offset);
    return true;
  }

  /** The last offset noted for a key; -1 for an unknown key. */
  of(key: string): number {
    return this.#byKey.get(key) ?? -1;
  }
}

const PAGE_OFFSETS = 4096;

/** The offsets of records that a later one replaces. Each offset takes a bit, in a bounded number of pages. */
export class ReplacedOffsets {
  /** True once it has refused an offset. */
  isFull = false;
  readonly #pagesMax: number;
  readonly #pages = new Map<number, Uint8Array>();

  /** @param pagesMax  the default takes 8 MiB, and covers 67 million offsets */
  constructor(pagesMax = 16_384) {
    this.#pagesMax = pagesMax;
  }

  add(offset: number): void {
    const [number, bit] = [Math.floor(offset / PAGE_OFFSETS), offset % PAGE_OFFSETS];
    let page = this.#pages.get(number);
    if (page === undefined) {
      this.isFull = this.#pages.size >= this.#pagesMax;
      if (this.isFull) return;
      page = new Uint8Array(PAGE_OFFSETS / 8);
      this.#pages.set(number, page);
    }
    page[bit >> 3] = (page[bit >> 3] ?? 0) | (1 << (bit & 7));
  }

  has(offset: number): boolean {
    const bit = offset % PAGE_OFFSETS;
    const byte = this.#pages.get(Math.floor(offset / PAGE_OFFSETS))?.[bit >> 3] ?? 0;
    return (byte & (1 << (bit & 7))) !== 0;
  }
}

/** Where the dirty part begins: after what earlier passes have compacted. @param segments  sealed, ascending */
export function cleanToOf(segments: readonly (CompactableSegment & { readonly cleanTo: number })[]): number {
  for (const { baseOffset, endOffset, cleanTo } of segments)
    if (cleanTo < endOffset) return Math.max(cleanTo, baseOffset);
  return segments.at(-1)?.endOffset ?? 0;
}

/** Whether enough is dirty. @param segments  sealed and decided, ascending @param cleanTo  where the last pass ended */
export function isWorthCompacting(
  segments: readonly CompactableSegment[],
  { cleanTo, dirtyRatioMin }: { readonly cleanTo: number; readonly dirtyRatioMin: number },
): boolean {
  let bytes = 0;
  let dirty = 0;
  for (const segment of segments) {
    bytes += segment.bytes;
    if (segment.endOffset > cleanTo) dirty += segment.bytes;
  }
  return dirty > 0 && dirty >= bytes * dirtyRatioMin;
}

interface CompactionLags {
  readonly cleanTo: number;
  readonly nowMs: number;
  /** Dirty records are not compacted before this age. */
  readonly lagMsMin: number;
  /** A dirty segment of this age is compacted, however little is dirty. */
  readonly overdueMs: number;
}

/** How many of the oldest segments a pass may compact, and whether it must. @param segments  sealed and decided, ascending */
export function compactionReach(
  segments: readonly { readonly endOffset: number; readonly lastTimeMs: number }[],
  { cleanTo, nowMs, lagMsMin, overdueMs }: CompactionLags,
): { readonly count: number; readonly isOverdue: boolean } {
  let isOverdue = false;
  for (const [count, { endOffset, lastTimeMs }] of segments.entries()) {
    if (endOffset <= cleanTo) continue;
    if (lagMsMin > 0 && nowMs - lastTimeMs < lagMsMin) return { count, isOverdue };
    isOverdue ||= nowMs - lastTimeMs >= overdueMs;
  }
  return { count: segments.length, isOverdue };
}

/** Several times as long as a copy of operators' tables stays unsaved. */
const TAIL_MS = 20_000;

/**
 * How many of the oldest segments end before the last seconds of writing. A copy that finds those compacted after a crash has to be
 * rebuilt. The log's own times count, because the next start may come at any time.
 */
export function segmentsBeforeTail(segments: readonly { readonly maxTimeMs: number }[]): number {
  const lastMs = segments.at(-1)?.maxTimeMs ?? 0;
  return segments.findLastIndex(({ maxTimeMs }) => Math.abs(lastMs - maxTimeMs) > TAIL_MS) + 1;
}

/** Groups neighbouring segments that fit into one file, so that many small remains become few files. Each group has at least one. */
export function groupSegments<Segment extends CompactableSegment>(
  segments: readonly Segment[],
  { bytesMax, offsetsMax }: { readonly bytesMax: number; readonly offsetsMax: number },
): Segment[][] {
  const groups: Segment[][] = [];
  let bytes = 0;
  for (const segment of segments) {
    const group = groups.at(-1);
    const baseOffset = group?.[0]?.baseOffset ?? 0;
    if (group === undefined || bytes + segment.bytes > bytesMax || segment.endOffset - baseOffset > offsetsMax) {
      groups.push([segment]);
      bytes = segment.bytes;
    } else {
      group.push(segment);
      bytes += segment.bytes;
    }
  }
  return groups;
}

export interface PassLimits {
  readonly latest: LatestOffsets;
  /** The map covers offsets below this one. */
  readonly mapTo: number;
  /** Tombstones below this offset may go. */
  readonly tombstonesTo: number;
}

/** Whether a record stays. */
export function staysInLog(
  { key, offset, isTombstone }: { readonly key: string | null; readonly offset: number; readonly isTombstone: boolean },
  { latest, mapTo, tombstonesTo }: PassLimits,
): boolean {
  if (key === null || offset >= mapTo) return true;
  return latest.of(key) <= offset && !(isTombstone && offset < tombstonesTo);
}

interface SealedSegment {
  readonly bytes: number;
  /** Latest time of its records. */
  readonly lastTimeMs: number;
}

interface RetentionLimits {
  /** Null: age removes nothing. */
  readonly retentionMs: number | null;
  /** At least this much stays, as in Kafka. Null: size removes nothing. */
  readonly retentionBytes: number | null;
  readonly nowMs: number;
  /** The size of all segments, including those that cannot be removed yet. */
  readonly totalBytes: number;
}

/**
 * How many of the oldest segments must be removed because of their age or the partition's size. Never removes a segment after one that
 * stays, so that offsets have no gap.
 * @param sealed  segments whose records are all committed, ascending
 */
export function countExpired(sealed: readonly SealedSegment[], limits: RetentionLimits): number {
  const { retentionMs, retentionBytes, nowMs } = limits;
  let bytes = limits.totalBytes;
  let count = 0;
  for (const segment of sealed) {
    const isTooOld = retentionMs !== null && nowMs - segment.lastTimeMs > retentionMs;
    const isTooMuch = retentionBytes !== null && bytes - segment.bytes >= retentionBytes;
    if (!isTooOld && !isTooMuch) break;
    bytes -= segment.bytes;
    count += 1;
  }
  return count;
}
