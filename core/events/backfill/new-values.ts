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
    for (const name of pagesOf('', (from) => this.#table.names(from, PAGE)))
      yield name.startsWith('k') ? this.#ofKey(read, name) : this.#ofWindow(read, name);
    for (const { from: first, before } of tables.flatMap(keyRangesOf))
      for (const key of pagesOf(first, (from) => read((records) => records.keyNames({ from, before, limit: PAGE }))))
        yield* this.#leftOver(read, key, fromMs);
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

  /** Deletes what the key has stored, and the new code has not produced. */
  *#leftOver(read: ReadStore, key: string, fromMs: number | null): Generator<Difference | null> {
    const isGone =
      fromMs === null && this.#table.peek(`k${key}`) === undefined && read((records) => records.key(key)) !== null;
    yield isGone ? { key, change: { type: 'replace', text: null }, isOfValue: true } : null;
    const windowsFrom = (from: string) =>
      read((records) => new StoredEntries(records, key).names({ from, limit: PAGE }));
    // A window's name begins with its start.
    for (const name of pagesOf(fromMs === null ? '' : isoTime(fromMs), windowsFrom)) {
      const isKept = this.#table.peek(windowNameOf(key, name)) !== undefined;
      yield isKept ? null : { key, change: { type: 'window', name, text: null }, isOfValue: true };
    }
  }
}

function windowNameOf(key: string, window: string): string {
  return `w${JSON.stringify(key)}${window}`;
}

function* pagesOf(first: string, pageFrom: (from: string) => readonly string[]): Generator<string> {
  for (let from = first; ; ) {
    const names = pageFrom(from);
    yield* names;
    if (names.length < PAGE) return;
    from = `${names.at(-1)}\0`;
  }
}
