/** The internal interface between a reprocess and a propagator. */

import type { Delivery } from '../events/contracts.ts';
import { carriedBy } from '../events/envelope/carried-record.ts';
import type { ZnodeOp } from '../events/results/znode-op.ts';
import type { TopicPlace } from './topic-access.ts';

export interface GroupMove {
  readonly group: string;
  /** By partition. */
  readonly offsets: readonly number[];
  /** Where several processes may move the group, the move takes effect only together with this check. */
  readonly fence: ZnodeOp;
}

export interface StoredEvent {
  readonly partition: number;
  readonly offset: number;
  /** The timestamp of its record. */
  readonly timeMs?: number | undefined;
}

export interface TopicCleanup {
  readonly policy: 'delete' | 'compact' | 'both';
  readonly retentionMs: number | null;
  /** Whether it has a retention by size. */
  readonly hasSizeLimit: boolean;
}

export interface TopicRewind {
  /** When the topic stored the event; null if that is unknown. @param isForeign  another program wrote it, and chose its timestamp */
  storedMsOf(stored: StoredEvent, isForeign: boolean): number | null;
  /** Whether the topic replaces each record's timestamp, as with `LogAppendTime`. */
  stampsRecords(): Promise<boolean>;
  /** How it removes events. Null if its broker does not say. If absent, it removes none. */
  cleanup?(): Promise<TopicCleanup | null>;
  /** By partition. */
  offsetsAt(place: TopicPlace, signal: AbortSignal): Promise<readonly number[]>;
  /** Sets a group's offsets without joining it. Its members can no longer commit what they have read. */
  moveGroup(move: GroupMove, signal: AbortSignal): Promise<'committed' | 'conflict'>;
  /** By partition, the first offset that a group has not settled. Empty if it has no offsets. */
  offsetsOf?(group: string, signal: AbortSignal): Promise<readonly number[]>;
  /** The groups whose offsets the ensemble has. */
  groups(signal: AbortSignal): Promise<readonly string[]>;
}

/** Null if it is unknown. A `merge` stores its events again in each round, and notes the first time in them. */
export function firstStoredMs(
  stored: StoredEvent & Pick<Delivery, 'event' | 'origin'>,
  rewind: Pick<TopicRewind, 'storedMsOf'> | undefined,
): number | null {
  if (stored.origin !== undefined) return stored.origin.storedMs ?? null;
  const { firststored, reprocessround } = stored.event;
  const notedMs =
    reprocessround !== undefined && typeof firststored === 'string' ? Date.parse(firststored) : Number.NaN;
  return Number.isNaN(notedMs) ? (rewind?.storedMsOf(stored, carriedBy(stored.event) !== undefined) ?? null) : notedMs;
}
