/**
 * The values that a backfill has kept, and how they differ from the stored ones (E754). They are in a table, so they spill to disk too.
 *
 *     k<stored key>                  [the text of its record, the rank of its last deletion]
 *     w<JSON stored key><window>     the JSON of that window's result
 */

import { isoTime } from '../../kit/iso-time.ts';
import { StoredEntries } from '../entries/stored-entries.ts';
import type { StateTable } from '../operators/state-table.ts';
import { effectOf, type KeptChange, type KeptChanges } from '../results/kept-changes.ts';
import { keyRangesOf, valueTextIn } from '../state/kept-values.ts';
import type { KeyStore } from '../state/key-store.ts';

const PAGE = 256;

type KeyEntry = readonly [text: string | null, deletedMs: number | null];

export interface Difference {
  /** A stored key. */
  readonly key: string;
  readonly change: Extract<KeptChange, { readonly type: 'replace' | 'window' }>;
  /** False if only its rank or its label differs. */
  readonly isOfValue: boolean;
}

/** The store may be loaded again between two reads. */
export type ReadStore = <Result>(use: (records: KeyStore) => Result) => Result;

export class NewValues {
  readonly #table: StateTable;

  constructor(table: StateTable) {
    this.#table = table;
  }

  /** The same values win as in a store of keys. */
  add(kept: KeptChanges): void {
    for (const [key, { changes }] of kept) {
      for (const change of changes) {
        if (change.type === 'window') this.#table.put(windowNameOf(key, change.name), change.text ?? undefined);
        else this.#addToKey(key, change);
      }
    }
    this.#table.commit();
  }

  #addToKey(key: string, change: KeptChange): void {
    const [before = null, earlierMs = null] = (this.#table.get(`k${key}`) ?? []) as KeyEntry | [];
    const { text, deletedMs = earlierMs } = effectOf(change, before, () => earlierMs);
    if (text !== undefined) this.#table.put(`k${key}`, [text, deletedMs]);
  }

  /**
   * What turns the stored values of these tables into the new ones. It yields null for each value that stays, so that you can take turns.
   * @param fromMs  keys without a new value stay, and so do the windows that begin before this time
   */
  *differences(read: ReadStore, tables: readonly string[], fromMs: number | null): Generator<Difference | null> {
    for (const names of pagesOf('', (from) => this.#table.names(from, PAGE)))
      for (const name of names) yield name.startsWith('k') ? this.#ofKey(read, name) : this.#ofWindow(read, name);
    for (const { from: first, before } of tables.flatMap(keyRangesOf))
      for (const keys of pagesOf(first, (from) => read((records) => records.keyNames({ from, before, limit: PAGE })))) {
        const isKept = this.#testerFrom(`k${keys[0]}`, keys.length);
        for (const key of keys) {
          yield fromMs === null && !isKept(`k${key}`) ? this.#deletionOf(read, key) : null;
          yield* this.#leftWindows(read, key, fromMs);
        }
      }
  }

  /** Tells whether an entry exists. One page of names usually has the next ones, which saves reading their values from disk. */
  #testerFrom(first: string, count: number): (name: string) => boolean {
    const near = new Set(this.#table.names(first, count));
    return (name) => near.has(name) || this.#table.peek(name) !== undefined;
  }

  #ofKey(read: ReadStore, name: string): Difference | null {
    const [key, [text]] = [name.slice(1), this.#table.peek(name) as KeyEntry];
    const stored = read((records) => records.key(key))?.text ?? null;
    if (stored === text) return null;
    const isOfValue = stored === null || text === null || valueTextIn(stored) !== valueTextIn(text);
    return { key, change: { type: 'replace', text }, isOfValue };
  }

  #ofWindow(read: ReadStore, entry: string): Difference | null {
    const end = entry.lastIndexOf('"') + 1;
    const [key, name, text] = [JSON.parse(entry.slice(1, end)), entry.slice(end), this.#table.peek(entry) as string];
    const stored = read((records) => new StoredEntries(records, key).text(name));
    return stored === text ? null : { key, change: { type: 'window', name, text }, isOfValue: true };
  }

  #deletionOf(read: ReadStore, key: string): Difference | null {
    const isStored = read((records) => records.key(key)) !== null;
    return isStored ? { key, change: { type: 'replace', text: null }, isOfValue: true } : null;
  }

  /** Deletes the windows that the key has stored, and the new code has not produced. */
  *#leftWindows(read: ReadStore, key: string, fromMs: number | null): Generator<Difference | null> {
    const windowsFrom = (from: string) =>
      read((records) => new StoredEntries(records, key).names({ from, limit: PAGE }));
    // A window's name begins with its start.
    for (const names of pagesOf(fromMs === null ? '' : isoTime(fromMs), windowsFrom)) {
      const isKept = this.#testerFrom(windowNameOf(key, names[0] as string), names.length);
      for (const name of names) {
        const change = { type: 'window', name, text: null } as const;
        yield isKept(windowNameOf(key, name)) ? null : { key, change, isOfValue: true };
      }
    }
  }
}

function windowNameOf(key: string, window: string): string {
  return `w${JSON.stringify(key)}${window}`;
}

/** None of them is empty. */
function* pagesOf(first: string, pageFrom: (from: string) => readonly string[]): Generator<readonly string[]> {
  for (let from = first; ; ) {
    const names = pageFrom(from);
    if (names.length > 0) yield names;
    if (names.length < PAGE) return;
    from = `${names.at(-1)}\0`;
  }
}
