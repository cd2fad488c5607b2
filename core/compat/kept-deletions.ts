/**
 * Release 0.1.2 stored the deletion of a kept key as the entry `deleted`, with a timer of that name that removed it. An export still has
 * that form, so after its import, older values stay out.
 */

import type { KeyFilter } from '../events/labels/label-index.ts';
import { deletionNameOf } from '../events/state/kept-values.ts';
import type { KeyStore } from '../events/state/key-store.ts';
import type { StateChange } from '../events/state/set-state.ts';
import { firstKeys } from '../events/store/ordered-store.ts';

const DELETED = 'deleted';

/** Selects all keys, also those that have only a deletion. */
export function withDeletedKeys(records: KeyStore): KeyFilter {
  return {
    candidates: (range) => firstKeys([...records.keyNames(range), ...records.deletedKeys(range)], range),
    matches: () => true,
  };
}

/** Null if the key has none. */
export function exportedDeletion(records: KeyStore, storedKey: string) {
  const note = records.note(deletionNameOf(storedKey));
  return note && { entry: { name: DELETED, value: note.text }, timer: { name: DELETED, atMs: note.expiresMs } };
}

/** Separates the rank of an imported deletion from the other entries. Null removes the deletion. */
export function importedEntries({
  entries,
}: StateChange): Pick<StateChange, 'entries'> & { deletedMs?: number | null } {
  const { [DELETED]: deletedMs, ...others } = entries ?? {};
  if (entries === null || deletedMs === null) return { entries, deletedMs: null };
  return typeof deletedMs === 'number' ? { entries: others, deletedMs } : { entries };
}
