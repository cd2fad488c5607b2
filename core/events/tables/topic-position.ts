/** Where a table is in its topic, what it reads next, and which topics it cannot follow. */

import { PARTITIONS_MAX } from './schema-sql.ts';
import type { TableSpec } from './spec.ts';

/** The lists are by partition. A missing offset is 0. */
export interface TopicPosition {
  /** Rows from a topic with another identity are outdated: it was restored, moved or created again, or has another schema. */
  readonly identity: string;
  readonly offsets: readonly number[];
  /** No row is from before these offsets. */
  readonly starts: readonly number[];
  /** For a topic at a broker: the version of its list of erases that the rows follow. */
  readonly erases: number | null;
}

export interface TopicFacts {
  readonly identity: string;
  readonly ends: readonly number[];
  /** Where its partitions ended each time that it grew, oldest first. */
  readonly growths: readonly (readonly number[])[];
  readonly isCompacted: boolean;
  readonly hasRetention: boolean;
}

export function firstPosition(identity: string): TopicPosition {
  return { identity, offsets: [], starts: [], erases: null };
}

/** A topic that ends before the position has lost events that the table has. */
export function canContinue({ identity, offsets }: TopicPosition, topic: TopicFacts): boolean {
  return identity === topic.identity && offsets.every((offset, partition) => offset <= (topic.ends[partition] ?? 0));
}

/**
 * The partitions to read now, and where to stop in each. A growth moves keys, so all that came before it is read first, and a key's
 * later event wins. Empty at the end.
 */
export function nextReads({ offsets }: TopicPosition, { ends, growths }: TopicFacts) {
  for (const stage of [...growths, ends]) {
    const reads = stage
      .map((end, partition) => ({ partition, from: offsets[partition] ?? 0, end: Math.min(end, ends[partition] ?? 0) }))
      .filter(({ from, end }) => from < end);
    if (reads.length > 0) return reads;
  }
  return [];
}

export function movedTo(position: TopicPosition, partition: number, offset: number): TopicPosition {
  const length = Math.max(position.offsets.length, partition + 1);
  const offsets = Array.from({ length }, (_, at) => (at === partition ? offset : (position.offsets[at] ?? 0)));
  return { ...position, offsets };
}

/** @param restoredFrom  the offset to which a restore has jumped. What a partition has before it counts as nothing */
export function lagOf(offsets: readonly number[], ends: readonly number[], restoredFrom = Infinity): number {
  const lags = ends.map((end, at) => end - Math.max(offsets[at] ?? 0, end >= restoredFrom ? restoredFrom : 0));
  return lags.reduce((sum, lag) => sum + Math.max(0, lag), 0);
}

export function needsAllKeys(topic: string): string {
  return `a topic that keeps each key's last event: remove its retention, and to save space, set topics.${topic}.cleanup to "compact"`;
}

export const COMPACTED_GROWTH =
  "compaction could drop a key's tombstone, and keep its older value in another partition";

/** Why the table cannot equal this topic, or null. */
export function refusalOf({ kind, source }: TableSpec, topic: TopicFacts): string | null {
  const partitions = topic.ends.length;
  if (partitions > PARTITIONS_MAX) return `topic ${source} has more than ${PARTITIONS_MAX} partitions`;
  if (kind !== 'latest') return null;
  if (topic.hasRetention) return `topic ${source} deletes old events, and rows: "latest" needs ${needsAllKeys(source)}`;
  if (!topic.isCompacted || topic.growths.every(({ length }) => length >= partitions)) return null;
  return `topic ${source} is compacted and has grown, so ${COMPACTED_GROWTH}: publish its rows to a new topic`;
}
