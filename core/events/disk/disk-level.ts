/**
 * How full the disk is, and what stops at each level (E380).
 *
 *     low        a warning
 *     full       less than the reserve is free: new events are refused
 *     tight      less than two thirds of it: tasks run one at a time
 *     critical   less than a third: no task starts, and handlers leave their backlog
 *
 * The last two exist because small accepted events can have large results. Reads, erases, expiry, retention and compaction never stop.
 * The reserve follows our own data and not the disk's size, so a large disk that is mostly full of other files stops nothing.
 */

const LEVELS = ['ok', 'low', 'full', 'tight', 'critical'] as const;
export type DiskLevel = (typeof LEVELS)[number];

const MIB = 1024 * 1024;
const RESERVE_BYTES = { min: 16 * MIB, max: 512 * MIB };
/** Above this, other programs' files cause no warning. */
const PLENTY_BYTES = 1024 * MIB;
/** A level ends only with this much more room, so that it does not flap. */
const RELIEF = 1.125;

export interface DiskSpace {
  readonly freeBytes: number;
  readonly totalBytes: number;
}

export interface DiskFacts extends DiskSpace {
  /** The size of our data on it. */
  readonly ownBytes: number;
  /** Erasing and compacting write a copy of one segment at a time. */
  readonly largestSegmentBytes: number;
}

/** What pipelines ask before they start work. */
export interface DiskGate {
  readonly freeBytes: number;
  /** Null unless the disk has reached the level. */
  problemAt(level: DiskLevel): string | null;
  /** Whether a commit fits. @param unsavedBytes  that its store has still to write */
  fits(bytes: number, unsavedBytes: number): boolean;
  /** Counts a commit as on its way, until you call the returned function. */
  claim(bytes: number): () => void;
}

/** How often a pipeline that is held looks again. */
export const DISK_HOLD_MS = 100;

export function isAtLeast(level: DiskLevel, other: DiskLevel): boolean {
  return LEVELS.indexOf(level) >= LEVELS.indexOf(other);
}

export function reserveOf({ totalBytes, ownBytes, largestSegmentBytes }: DiskFacts): number {
  const least = Math.min(RESERVE_BYTES.min, totalBytes / 4);
  return Math.floor(Math.min(RESERVE_BYTES.max, least + Math.max(ownBytes / 4, largestSegmentBytes)));
}

export function levelOf(facts: DiskFacts, before: DiskLevel = 'ok'): DiskLevel {
  const { freeBytes, totalBytes, ownBytes } = facts;
  const reserve = reserveOf(facts);
  const beginsBelow: Record<DiskLevel, number> = {
    ok: Infinity,
    low: Math.max(1.5 * reserve, ownBytes / 4, Math.min(PLENTY_BYTES, totalBytes / 10)),
    full: reserve,
    tight: (2 * reserve) / 3,
    critical: reserve / 3,
  };
  return LEVELS.findLast((level) => freeBytes < beginsBelow[level] * (isAtLeast(before, level) ? RELIEF : 1)) ?? 'ok';
}

/** The assumed size of a handler's result. */
export const SMALL_COMMIT_BYTES = 32 << 10;

/**
 * A large commit leaves room for compaction, and a small one for tombstones. Each goes to its topic, to the store's write-ahead log,
 * and to the store's file.
 */
export function commitFits(facts: DiskFacts, bytes: number, unsavedBytes: number): boolean {
  const reserve = reserveOf(facts);
  if (bytes <= SMALL_COMMIT_BYTES) return facts.freeBytes >= Math.max(reserve / 6, 2 * unsavedBytes);
  const keptBytes = Math.max(reserve / 3, Math.min(reserve / 2, facts.largestSegmentBytes));
  return facts.freeBytes - 3 * bytes - 2 * unsavedBytes >= keptBytes;
}

/** False if the level is `ok` even if all used bytes are ours. Then nobody has to measure the data directory. */
export function mayBeLow(space: DiskSpace): boolean {
  const ownBytes = space.totalBytes - space.freeBytes;
  return levelOf({ ...space, ownBytes, largestSegmentBytes: ownBytes }, 'low') !== 'ok';
}

/** What the owner of a partition needs to know to save space. */
export interface SpaceRules {
  readonly level: DiskLevel;
  /** Null: as the topic's settings say. */
  readonly segmentBytesMax: number | null;
  /** A pipeline's state is compacted by time too. */
  readonly isState: boolean;
  /** The copies of operators' tables continue from its last records. See `segmentsBeforeTail`. Default false. */
  readonly keepsTail?: boolean;
  /** Retention leaves the events from this offset on, and compaction the tombstones, for a stream. Default: they remove any. */
  readonly keptFrom?: number;
}

export const NO_SPACE_RULES: SpaceRules = Object.freeze({ level: 'ok', segmentBytesMax: null, isState: false });

/** With less free space, segments, commits and saves get smaller. */
export const SMALL_DISK_BYTES = 2048 * MIB;

/** What a pipeline may have on its way to the disk. It is written up to four times, and other pipelines write too. */
export function unwrittenBytesFor(freeBytes: number): number {
  return Math.max(MIB / 4, freeBytes / 64);
}

/** The results of running tasks must fit, and nobody knows their size. It allows 4 at 32 MiB, 256 at 256 MiB, and 4,096 at 1 GiB. */
export function runningTasksFor(freeBytes: number): number {
  return Math.max(4, Math.floor((freeBytes / (16 * MIB)) ** 2));
}

/** On a small disk, segments stay small enough for a copy to fit into the reserve. A power of two, so that it seldom changes. */
export function segmentBytesFor(freeBytes: number): number | null {
  return freeBytes >= SMALL_DISK_BYTES ? null : 2 ** Math.floor(Math.log2(Math.max(MIB, freeBytes / 32)));
}

const DAY_MS = 86_400_000;

/** The time between two compactions of a state topic that little is written to. Each reads all of it, so a large one waits longer. */
export function reclaimEveryMs(level: DiskLevel, topicBytes: number): number {
  if (isAtLeast(level, 'full')) return 2000 + (1000 * topicBytes) / (16 * MIB);
  const days = Math.min(7, Math.max(1, topicBytes / (256 * MIB)));
  return (days * DAY_MS) / (level === 'low' ? 24 : 1);
}
