/** How an operator takes over the entries of another partition when its topic grows. growth-plan.ts says which entries go where. */

import { CLOCK_ENTRY, laterClock } from './event-clock.ts';
import type { StateStore } from './state-table.ts';

export interface MovedEntry {
  readonly name: string;
  readonly value: unknown;
  /** An entry without a key is a copy. It may arrive twice, and from several partitions. */
  readonly hasKey: boolean;
  /** Where it comes from. Add both to the ids that a partition has counted up by itself. Each growth has a higher number. */
  readonly growth: number;
  readonly partition: number;
  /** That of the operator's clock, if a hold can keep it back. */
  readonly outOfOrderMs: number;
  /** @internal All partitions become one, so the table may have another part of the same entry. */
  readonly isJoin?: boolean;
  /** @internal The table that it comes from. */
  readonly source?: Pick<StateStore, 'get'>;
}

export interface EntryMoves {
  /** In place of `adoptEntry`. */
  adopt(entry: MovedEntry, state: StateStore): void;
  /**
   * Called before an entry without a key is copied to partitions that get keys from several old ones. It may change or delete that entry.
   * @returns the names of further entries that it has written, which are copied too
   */
  beforeJoining?(entry: Pick<MovedEntry, 'name' | 'growth' | 'partition'>, state: StateStore): readonly string[];
  /** Called before an entry with a key is deleted from its old partition. */
  onLeaving?(name: string, state: StateStore): void;
  /** Whether the entry says how to read the others. Partitions can join their keys only if they agree on it. */
  isLayout?(name: string): boolean;
}

/** Of two entries without a key, the partition's own one stays. Of two clocks, the higher watermark counts. */
export function adoptEntry({ name, value, hasKey, outOfOrderMs }: MovedEntry, state: StateStore): void {
  const own = hasKey ? undefined : state.get(name);
  if (own === undefined) state.put(name, value);
  else if (name.endsWith(CLOCK_ENTRY)) state.put(name, laterClock(own, value, outOfOrderMs));
}
