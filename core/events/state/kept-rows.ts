/**
 * The rows that `keep` has written since the store's last save. A stream writes the same rows again and again, so this is their one
 * copy in memory: a commit replaces a text here, and commits, reads and `states$` find it here. The store gets it at the next save.
 *
 * Only what changes the store's names or indexes goes there at once: a new row or window, a deletion, a mark. So a range of names
 * never has to ask here. The store of keys tells it of every record.
 * Bound: a save empties it, and its unsaved texts count towards that. Beyond `ROWS_MAX`, further rows go straight to the store.
 */

import type { OrderedStore } from '../store/ordered-store.ts';
import type { Note, NoteChange } from './record-format.ts';

const ROWS_MAX = 16_384;
/** What an unsaved text costs beside its characters. */
const TEXT_BYTES = 64;

export interface StoredKey {
  readonly key: string;
  readonly partition: number;
  readonly text: string;
}

export interface KeptRow {
  /** Null if the key has no record. */
  record: StoredKey | null;
  /** Undefined until somebody has searched for its entries. */
  history: RowHistory | undefined;
  /** What its record adds to `unsavedBytes`. 0 if the store has that. */
  unsavedBytes: number;
}

interface RowHistory {
  /** See stored-entries.ts. */
  readonly generation: number | null;
  /** The entry whose name sorts last, which is the newest window. Null if there is no entry. */
  last: Note | null;
}

/** A key's record, as the ordered store has it. */
export function keyValueOf({ partition, text }: StoredKey): string {
  return `${partition} ${text}`;
}

export function noteValueOf({ partition, expiresMs, text }: NoteChange): string | null {
  return text === null ? null : `${partition} ${expiresMs} ${text}`;
}

export class KeptRows {
  readonly byKey = new Map<string, KeptRow>();
  /** By name, the entries whose texts the store lacks. */
  readonly unsavedEntries = new Map<string, Note>();
  unsavedBytes = 0;
  /** False for a store in memory, which has no saves. */
  readonly waitsForSaves: boolean;
  readonly #store: OrderedStore;
  /** It may have rows that are saved by now. */
  readonly #unsavedRows: KeptRow[] = [];

  constructor(store: OrderedStore) {
    this.#store = store;
    this.waitsForSaves = store.prepareSave !== undefined;
  }

  /** At least the number of texts that the store lacks. */
  get unsavedCount(): number {
    return this.#unsavedRows.length + this.unsavedEntries.size;
  }

  add(key: string, record: StoredKey | null): void {
    if (this.byKey.size < ROWS_MAX) this.byKey.set(key, { record, history: undefined, unsavedBytes: 0 });
  }

  /** The store keeps the row's earlier record until a save. */
  replaceRecord(row: KeptRow, record: StoredKey): void {
    const bytes = TEXT_BYTES + record.text.length;
    if (row.unsavedBytes === 0) this.#unsavedRows.push(row);
    this.unsavedBytes += bytes - row.unsavedBytes;
    row.unsavedBytes = bytes;
    row.record = record;
  }

  /** The store has set or removed the row's record. */
  onRecord(row: KeptRow, record: StoredKey | null): void {
    this.unsavedBytes -= row.unsavedBytes;
    row.unsavedBytes = 0;
    row.record = record;
  }

  /** What is stored under the name of this entry. Undefined if only a search can tell. */
  replacedBy({ ofKey, name }: NoteChange): Note | null | undefined {
    const last = ofKey === undefined ? undefined : this.byKey.get(ofKey)?.history?.last;
    if (last === undefined || last === null || name === last.name) return last;
    return name > last.name ? null : undefined;
  }

  /** Like `replaceRecord`, for the newest window of a row. */
  replaceEntry(key: string, note: Note): void {
    const earlier = this.unsavedEntries.get(note.name);
    this.unsavedBytes += note.text.length - (earlier?.text.length ?? -TEXT_BYTES);
    this.unsavedEntries.set(note.name, note);
    (this.byKey.get(key)?.history as RowHistory).last = note;
  }

  /** The store has set or removed one of the key's entries. */
  onEntry(key: string, note: NoteChange): void {
    this.#forgetUnsaved(note.name);
    const row = this.byKey.get(key);
    if (row?.history === undefined) return;
    const { history } = row;
    if (history.last !== null && note.name < history.last.name) return;
    if (history.last === null || note.text === null) row.history = undefined;
    else history.last = note as Note;
  }

  /** The key's entries have another generation. */
  forgetHistory(key: string): void {
    const row = this.byKey.get(key);
    if (row !== undefined) row.history = undefined;
  }

  #forgetUnsaved(name: string): void {
    const unsaved = this.unsavedEntries.get(name);
    if (unsaved === undefined) return;
    this.unsavedBytes -= TEXT_BYTES + unsaved.text.length;
    this.unsavedEntries.delete(name);
  }

  /** Gives the store up to so many texts. Without a limit, it forgets the rows too. */
  flush(limit: number): void {
    let left = limit;
    for (; left > 0 && this.#unsavedRows.length > 0; left -= 1) {
      const row = this.#unsavedRows.pop() as KeptRow;
      if (row.unsavedBytes > 0 && row.record !== null) this.#store.set(`k${row.record.key}`, keyValueOf(row.record));
      this.onRecord(row, row.record);
    }
    for (const note of this.unsavedEntries.values()) {
      if (left-- <= 0) return;
      this.#store.set(`n${note.name}`, noteValueOf(note));
      this.#forgetUnsaved(note.name);
    }
    if (limit === Infinity) this.byKey.clear();
  }
}
