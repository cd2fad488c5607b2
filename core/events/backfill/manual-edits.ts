/**
 * What `setState` has done to a table, which a backfill that starts by itself must not undo (E796).
 *
 * A value that it sets has no rank, so the backfill can leave it alone. An imported value looks like a computed one, and a deletion
 * leaves nothing to see. So their commit also writes the note `kept-<edit>/<table>`, and the backfill of that table waits for a command.
 * The note names no key, and lasts until a reprocess deletes all values.
 */

import type { KeptChange } from '../results/kept-changes.ts';
import { placeOfKey, rankIn } from '../state/kept-values.ts';
import type { StateChange } from '../state/set-state.ts';

interface Notes {
  noteOf(name: string): object | null;
}

const LOSSES = {
  imported: 'you have imported values, and its backfill would delete those that have no events',
  deleted: 'you have deleted a key or changed a history with setState, and its backfill would undo that',
} as const;
const EDITS = ['imported', 'deleted'] as const;

function noteNameOf(edit: keyof typeof LOSSES, table: string): string {
  return `kept-${edit}/${table}`;
}

/** The name of the note that this change needs. Null if it needs none. */
export function noteOfEdit(storedKey: string, { raw, state, entries }: StateChange): string | null {
  const { table } = placeOfKey(storedKey);
  if (raw === true && state !== null) return noteNameOf('imported', table);
  return state === null || entries !== undefined ? noteNameOf('deleted', table) : null;
}

/** Why the backfill of these tables has to wait. Null if it need not. */
export function obstacleOfEdits(tables: readonly string[], notes: Notes): string | null {
  const edit = EDITS.find((one) => tables.some((table) => notes.noteOf(noteNameOf(one, table)) !== null));
  return edit === undefined ? null : LOSSES[edit];
}

/**
 * Ask this in the commit of a change, because `setState` does not wait for a backfill.
 * @param text  the key's record
 */
export function mayUndoEdit(storedKey: string, change: KeptChange, text: string | null, notes: Notes): boolean {
  if (change.type !== 'window' && text !== null && rankIn(text) === null) return true;
  return obstacleOfEdits([placeOfKey(storedKey).table], notes) !== null;
}
