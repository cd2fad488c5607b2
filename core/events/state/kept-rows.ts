/**
 * The rows that `keep` has written since the store's last save. A stream writes the same rows again and again, and each commit would
 * search the store's tree half a dozen times for each. Commits, reads and `states$` find them here instead.
 *
 * A row shares its texts with the commit that wrote it and with the store's unsaved changes, so a value is in memory once.
 * The store of keys tells it of every record. Bound: a save empties it, and so do `ROWS_MAX` rows.
 */

import type { Note, NoteChange } from './record-format.ts';

const ROWS_MAX = 16_384;

export interface StoredKey {
  readonly key: string;
  readonly partition: number;
  readonly text: string;
}

interface KeptRow {
  /** Null if the key has no record. */
  record: StoredKey | null;
  /** Undefined until somebody has searched for its entries. */
  history: RowHistory | undefined;
}

interface RowHistory {
  /** See stored-entries.ts. */
  readonly generation: number | null;
  /** The entry whose name sorts last, which is the newest window. Null if there is no entry. */
  last: Note | null;
}

export class KeptRows {
  readonly #rows = new Map<string, KeptRow>();

  get(key: string): KeptRow | undefined {
    return this.#rows.size === 0 ? undefined : this.#rows.get(key);
  }

  add(key: string, record: StoredKey | null): void {
    if (this.#rows.size === ROWS_MAX) this.clear();
    this.#rows.set(key, { record, history: undefined });
  }

  clear(): void {
    if (this.#rows.size > 0) this.#rows.clear();
  }

  /** What the store has under the name of this entry. Undefined if only a search can tell. */
  replacedBy({ ofKey, name }: NoteChange): Note | null | undefined {
    const last = ofKey === undefined ? undefined : this.#rows.get(ofKey)?.history?.last;
    if (last === undefined || last === null || name === last.name) return last;
    return name > last.name ? null : undefined;
  }

  /** The store has set or removed one of the key's entries. */
  onEntry(key: string, note: NoteChange): void {
    const row = this.get(key);
    if (row?.history === undefined) return;
    const { history } = row;
    if (history.last !== null && note.name < history.last.name) return;
    if (history.last === null || note.text === null) row.history = undefined;
    else history.last = note as Note;
  }
}
