/** The two ends of a move, whichever log they are in. Offsets are those of each side itself. */

import type { GroupPosition } from '../../../core/events/groups/offset-tracker.ts';
import type { Deletion, RecordAtOffset } from '../../../core/events/move/moved-records.ts';

export interface MovedGroup {
  /** Default `reader`. A stream that merges has only a copy of its position there, unless it was a reader before. */
  readonly role?: 'reader' | 'merge' | 'both';
  /** Whether only Kafka has its offsets, and the ensemble has none. */
  readonly isOnlyAtBroker?: boolean;
  readonly group: string;
  /** What it has committed, by partition; null: nothing. */
  readonly positions: readonly (GroupPosition | null)[];
}

export interface MoveSide {
  /** For messages: `topic orders`, and where. */
  readonly name: string;
  /** The topic's id on this side. */
  readonly id: string;
  readonly settings: Deletion & { readonly partitions: number };
  /** Now. `settings` has the count at the start of the move. */
  countPartitions(): Promise<number>;
  /** By partition, the offset after the last record, now. */
  ends(): Promise<readonly number[]>;
  /** The offset below which it has deleted all records, now. */
  startOf(partition: number): Promise<number>;
  /** Whether a transaction is open, whose records are not before `ends` yet. */
  hasOpenTransaction(): Promise<boolean>;
  /** Pieces in the order of the offsets, from the first record at or after `from`, up to `end`. */
  scan(partition: number, from: number, end: number): AsyncIterable<readonly RecordAtOffset[]>;
  /** For an offset at which a scan found no record: whether an erase explains that. Absent: this side never erases. */
  mayHaveErased?(partition: number, offset: number): boolean;
  groups(): Promise<readonly MovedGroup[]>;
  hasMembers(group: string): Promise<boolean>;
}

/** Ends the scan. */
export async function firstOf(scan: ReturnType<MoveSide['scan']>): Promise<RecordAtOffset | undefined> {
  for await (const [first] of scan) if (first !== undefined) return first;
  return undefined;
}

/** Why a group is not changed: its members commit their own offsets. */
export const HAS_MEMBERS = 'it has members there';

export interface CopiedRecords {
  readonly partition: number;
  /** At least one. */
  readonly records: readonly RecordAtOffset[];
}

export interface MoveTarget extends MoveSide {
  /** Whether a stream that merges has a group here. */
  readonly listsMerges?: boolean;
  /** For each partition, the first source offset that has not been copied. */
  readonly places: readonly number[];
  /** The most bytes of one partition in one `append`; null: any record fits. */
  readonly batchBytesMax: number | null;
  /** At most one of each partition; all or none, also when the process ends in the middle. */
  append(copied: readonly CopiedRecords[]): Promise<void>;
  /** @returns why its offsets stay as they are; null: they were set */
  setOffsets(moved: MovedGroup): Promise<string | null>;
}
