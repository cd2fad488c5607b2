/** What callers can ask about the entries that operators have for a key. */

import type { InspectedItem } from '../../../core/hooks/operator.ts';

/** The `keyOfEntry` of each operator with state, by its name in the change log. Null if it has none. */
export type EntryKeyFinders = ReadonlyMap<string, ((name: string) => string | null) | null>;

export interface InspectRequest {
  readonly key: string;
  /** The maximum number of rows, and the length of their JSON. */
  readonly limit: number;
  readonly charsMax: number;
  /** How many entries of users' operators to search. Null: all. */
  readonly searchMax: number | null;
}

export interface InspectedRow extends InspectedItem {
  /** Its name in the change log, such as `window#2`. */
  readonly operator: string;
  readonly partition: number;
}

export interface InspectedState {
  readonly rows: readonly InspectedRow[];
  /** Why the rows may be incomplete. */
  readonly notes: readonly string[];
}
