/**
 * Decides whether a store of keys is still a copy of its topic, or has to be rebuilt (E160).
 *
 * A store is saved with an anchor, the last record that it has read. Offsets alone prove nothing, because an old copy of the data
 * directory and `fsync: false` reuse them. `CASES` lists every reason to distrust a store.
 */

/** Compaction keeps tombstones for a day, here and by Kafka's default. A store that is further behind accepts no gaps. */
const TOMBSTONES_SAFE_MS = 12 * 3_600_000;
/** A process that is the only writer finds its anchor among so many offsets at the end. */
export const TAIL_OFFSETS = 16;

export interface Anchor {
  readonly offset: number;
  readonly id: string;
}

/** What a store knows of its topic. It is saved with the store. */
export interface StorePosition {
  readonly anchor: Anchor | null;
  /** The offset after all that was read, and the wall time of that read. */
  readonly next: number;
  readonly atMs: number;
  /** The last event of the last commit, if that is after the anchor. */
  readonly unreadId: string | null;
  /** What the topic had lost when the store was loaded. */
  readonly losses: string;
}

export const NEW_STORE: StorePosition = { anchor: null, next: 0, atMs: 0, unreadId: null, losses: '' };

/** One read of the topic, up to its end. */
export interface TopicRead {
  /**
   * - `load`: the store has just been opened.
   * - `follow`: other processes may have written records.
   * - `rescan`: like `follow`, for a propagator without offsets. Compaction moves its records.
   * - `anchor`: this process has applied every record itself, and only needs a new anchor.
   */
  readonly purpose: 'load' | 'follow' | 'rescan' | 'anchor';
  readonly from: StorePosition;
  /** Where a load without an anchor begins. Default 0. */
  readonly firstOffset?: number;
  readonly nowMs: number;
  /** Whether the read before it has failed, as it does until a loss is accepted. */
  readonly isRetry: boolean;
}

/** What a read has found so far. */
export interface TopicFindings {
  readonly first: Anchor | null;
  /** The offset at which the topic ends. */
  readonly end: number;
  readonly losses: string;
  /** Whether the topic still has every record from the read's start on. */
  readonly isGapless: boolean;
  /** Whether records are known to be missing. Only the event log can tell, and only there does an erase remove deletions. */
  readonly hasRemovals?: boolean;
  readonly hasLastCommit: boolean;
  readonly isComplete: boolean;
}

export const NO_FINDINGS: TopicFindings = {
  first: null,
  end: 0,
  losses: '',
  isGapless: true,
  hasLastCommit: false,
  isComplete: false,
};

/** What `findingsAfter` needs of a chunk of the topic. */
interface ReadChunk {
  readonly events: readonly ReadEvent[];
  readonly end: number;
  readonly losses?: string;
  readonly isGapless?: boolean;
}

interface ReadEvent {
  readonly offset: number;
  readonly event: { readonly id: string };
}

export function anchorOf(one: ReadEvent | undefined): Anchor | null {
  return one === undefined ? null : { offset: one.offset, id: one.event.id };
}

export function findingsAfter(found: TopicFindings, { events, end, losses = '', isGapless }: ReadChunk): TopicFindings {
  const first = found.first ?? anchorOf(events[0]);
  return { ...found, first, end, losses, isGapless: isGapless === true, hasRemovals: isGapless === false };
}

const NO_LAST_COMMIT = 'the topic does not have its last commit, as after a restore, a move or an erase';

const CASES: readonly { readonly reason: string; applies(read: TopicRead, found: TopicFindings): boolean }[] = [
  {
    reason: 'the topic has lost records',
    // A running pipeline keeps its sound store, unless it has had to wait for the loss to be accepted.
    applies: ({ purpose, isRetry, from }, { losses }) =>
      (purpose === 'load' || isRetry) && from.anchor !== null && losses !== '' && losses !== from.losses,
  },
  {
    reason: 'compaction may have removed deletions since it last read the topic',
    applies: (read, { end, isGapless }) => isFarBehind(read) && end > read.from.next && !isGapless,
  },
  {
    reason: NO_LAST_COMMIT,
    applies(read, { first, isComplete }) {
      const anchor = expectedBy(read);
      if (anchor === null) return false;
      return first === null ? isComplete : first.offset !== anchor.offset || first.id !== anchor.id;
    },
  },
  {
    reason: NO_LAST_COMMIT,
    applies: ({ purpose }, { isComplete, hasLastCommit }) => purpose === 'load' && isComplete && !hasLastCommit,
  },
  {
    reason: 'it has read beyond the end of the topic, as before a restore',
    applies: ({ purpose, from }, { isComplete, end }) => purpose === 'load' && isComplete && end < from.next,
  },
  {
    reason: 'records that it has not read are gone, as after an erase or a restore',
    applies: ({ purpose, from }, { end, hasRemovals }) =>
      purpose === 'load' && (from.next > 0 || from.unreadId !== null) && end > from.next && hasRemovals === true,
  },
];

/** Ask before each chunk is applied, and at the end. @returns why the store has to be rebuilt; null if it is trusted so far */
export function reasonToRebuild(read: TopicRead, found: TopicFindings): string | null {
  return CASES.find(({ applies }) => applies(read, found))?.reason ?? null;
}

/** A negative offset counts from the topic's end. */
export function startOffsetOf(read: TopicRead): number {
  const { purpose, from } = read;
  if (purpose === 'anchor') return -TAIL_OFFSETS;
  // A load reads at least one offset again, to learn where the topic ends.
  return expectedBy(read)?.offset ?? (purpose === 'load' ? Math.max(0, firstUnreadOf(read) - 1) : from.next);
}

/**
 * The first offset whose record the store may lack. A load trusts only the anchor, which it has checked. A move drops the markers of
 * transactions, so the next record may now be before `next`. Applying a record again does no harm, because all later ones follow.
 */
export function firstUnreadOf(read: TopicRead): number {
  const anchor = expectedBy(read);
  if (anchor !== null) return anchor.offset + 1;
  return read.purpose === 'load' ? (read.firstOffset ?? 0) : read.from.next;
}

/** How the position changes with a chunk. It stays until the read has found the old anchor. */
export function progressOf(
  read: TopicRead,
  { first }: TopicFindings,
  { last, next }: { readonly last: Anchor | null; readonly next: number },
): Partial<StorePosition> {
  if (first === null && expectedBy(read) !== null) return {};
  // If this read is interrupted, the next one has to check the rest for gaps.
  const atMs = isFarBehind(read) ? read.from.atMs : read.nowMs;
  return last === null ? { next, atMs } : { anchor: last, next, atMs };
}

/** The record that the read has to begin with. */
function expectedBy({ purpose, from }: TopicRead): Anchor | null {
  return purpose === 'load' || purpose === 'rescan' ? from.anchor : null;
}

function isFarBehind({ purpose, from, nowMs }: TopicRead): boolean {
  return purpose !== 'anchor' && (from.next > 0 || from.unreadId !== null) && nowMs - from.atMs > TOMBSTONES_SAFE_MS;
}
