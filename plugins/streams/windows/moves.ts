/** How windows move to other partitions when their topic grows. Each partition numbers its sets and series itself, so those get new ids. */

import { adoptEntry, type EntryMoves, type MovedEntry } from '../../../core/events/operators/moved-entries.ts';
import { STEP_LIST_ENTRY } from '../../../core/events/operators/state-log.ts';
import { CHANGE_ENTRY, type StoredWindow } from './changes.ts';
import { adoptNotes, LISTED_ENTRY, NOTES_ENTRY } from './closed-windows.ts';
import { movedPaneEntry } from './pane-names.ts';
import { movedPieceEntry, withMovedSets } from './pieces.ts';

export const WINDOW_MOVES: EntryMoves = {
  adopt(entry, state) {
    const { value, hasKey, growth } = entry;
    // Its own partition gives it to all heirs. Passing it on would double the copies with each partition.
    if (!hasKey && entry.name.includes(`.${growth}-`)) return;
    if (entry.name === NOTES_ENTRY) return adoptNotes(state, value);
    if (entry.name === LISTED_ENTRY) return;
    const origin = originOf(entry);
    const name = movedPaneEntry(entry.name, origin);
    adoptEntry(
      { ...entry, ...(movedPieceEntry(name, value, origin) ?? { name, value: movedWindow(value, origin) }) },
      state,
    );
  },
  isLayout: (name) => name === CHANGE_ENTRY || name === STEP_LIST_ENTRY,
};

export function originOf({ growth, partition }: MovedEntry): string {
  return `${growth}-${partition}`;
}

/** Any other value stays as it is. */
export function movedWindow(value: unknown, origin: string): unknown {
  const { sum, others } = (value ?? {}) as Partial<StoredWindow & { readonly others: readonly unknown[] }>;
  if (sum === undefined) return value;
  return {
    ...(value as object),
    sum: Object.fromEntries(Object.entries(sum).map(([name, state]) => [name, withMovedSets(state, origin)])),
    ...(others && { others: others.map((other) => movedWindow(other, origin)) }),
  };
}
