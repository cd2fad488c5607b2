/**
 * The values that a backfill has kept, and how they differ from the stored ones (E754). They are in a table, so they spill to disk too.
 *
 *     k<stored key>                  [the text of its record, the rank of its last deletion]
 *     w<JSON stored key><window>     the JSON of that window's result
 */

import { isoTime } from '../../kit/iso-time.ts';
import { StoredEntries } from '../entries/stored-entries.ts';
import type { StateTable } from '../operators/state-table.ts';
import { effectOf, type KeptChange, type KeptChanges, markedIn } from '../results/kept-changes.ts';
import { deletionNameOf, keyRangesOf, placeOfKey, rankIn, valueTextIn } from '../state/kept-values.ts';
import type { KeyStore } from '../state/key-store.ts';
import { asPartialWindow, isPartialRecord, windowIn } from '../state/partial-mark.ts';
import { overlaps, type TimeSpan } from './losses.ts';
import type { Cutoff, TableProof } from './proof.ts';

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
  /** Set it to give each value and each window the mark. */
  arePartial = false;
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

  /** What turns the stored values of these tables into the new ones. It yields null for each value that stays, so that you can take turns. */
  *differences(read: ReadStore, tables: readonly string[], cutoff: Cutoff | null): Generator<Difference | null> {
    for (const names of pagesOf('', (from) => this.#table.names(from, PAGE)))
      for (const name of names)
        yield name.startsWith('k') ? this.#ofKey(read, name, cutoff) : this.#ofWindow(read, name, cutoff);
    for (const table of tables) {
      const proof = cutoff?.tables.get(table);
      if (proof?.deletes !== false) yield* this.#deletions(read, table, proof, cutoff?.keepsBeforeMs ?? -Infinity);
    }
  }

  /** Deletes what the new code has not produced. Without all events, a key may have had a value from those that are gone. */
  *#deletions(read: ReadStore, table: string, proof: TableProof | undefined, fromMs: number) {
    for (const { from: first, before } of keyRangesOf(table))
      for (const keys of pagesOf(first, (from) => read((records) => records.keyNames({ from, before, limit: PAGE })))) {
        const isKept = this.#testerFrom(`k${keys[0]}`, keys.length);
        for (const key of keys) {
          yield proof === undefined && !isKept(`k${key}`) ? this.#deletionOf(read, key) : null;
          yield* this.#leftWindows(read, key, proof?.lost ?? [], fromMs);
        }
      }
  }

  /** Tells whether an entry exists. One page of names usually has the next ones, which saves reading their values from disk. */
  #testerFrom(first: string, count: number): (name: string) => boolean {
    const near = new Set(this.#table.names(first, count));
    return (name) => near.has(name) || this.#table.peek(name) !== undefined;
  }

  #ofKey(read: ReadStore, name: string, cutoff: Cutoff | null): Difference | null {
    const [key, [own, deletedMs]] = [name.slice(1), this.#table.peek(name) as KeyEntry];
    const text = this.arePartial && own !== null ? (markedIn(own).text ?? own) : own;
    const stored = read((records) => records.key(key))?.text ?? null;
    if (stored === text && (text !== null || deletedMs === null)) return null;
    const note = stored === null ? read((records) => records.note(deletionNameOf(key))) : null;
    const storedMs = stored === null ? note && Number(note.text) : rankIn(stored);
    if (stored === text && storedMs === deletedMs) return null;
    const proof = cutoff?.tables.get(placeOfKey(key).table);
    if (proof !== undefined && !mayReplace([stored, storedMs], [text, deletedMs], proof)) return null;
    const isOfValue = stored === null || text === null ? stored !== text : valueTextIn(stored) !== valueTextIn(text);
    return { key, change: { type: 'replace', text, deletedMs: text === null ? deletedMs : null }, isOfValue };
  }

  #ofWindow(read: ReadStore, entry: string, cutoff: Cutoff | null): Difference | null {
    const end = entry.lastIndexOf('"') + 1;
    const [key, name, own] = [JSON.parse(entry.slice(1, end)), entry.slice(end), this.#table.peek(entry)];
    // It has expired since its page was listed.
    if (typeof own !== 'string') return null;
    const text = this.arePartial ? asPartialWindow(own) : own;
    const stored = read((records) => new StoredEntries(records, key).text(name));
    if (stored === text) return null;
    const isGuarded = cutoff?.tables.get(placeOfKey(key).table)?.isAdded === false;
    if (isGuarded && stored !== null && isPartialWindow(text) && !isPartialWindow(stored)) return null;
    return { key, change: { type: 'window', name, text }, isOfValue: true };
  }

  #deletionOf(read: ReadStore, key: string): Difference | null {
    const isStored = read((records) => records.key(key)) !== null;
    return isStored ? { key, change: { type: 'replace', text: null, deletedMs: null }, isOfValue: true } : null;
  }

  /** Deletes the windows that the key has stored, and the new code has not produced. */
  *#leftWindows(read: ReadStore, key: string, lost: readonly TimeSpan[], fromMs: number): Generator<Difference | null> {
    const windowsFrom = (from: string) =>
      read((records) => new StoredEntries(records, key).names({ from, limit: PAGE }));
    // A window's name begins with its start. It may be from a deploy with longer windows, so all of it counts.
    for (const names of pagesOf(fromMs === -Infinity ? '' : isoTime(fromMs), windowsFrom)) {
      const isKept = this.#testerFrom(windowNameOf(key, names[0] as string), names.length);
      for (const name of names) {
        const stays = isKept(windowNameOf(key, name)) || mayHaveLost(name, lost);
        yield stays ? null : { key, change: { type: 'window', name, text: null }, isOfValue: true };
      }
    }
  }
}

/**
 * For a table that lacks events. An older value wins only if no event between the two is gone.
 * @param stored  with the rank of its value, or else of its deletion
 */
function mayReplace([stored, storedMs]: KeyEntry, [text, deletedMs]: KeyEntry, proof: TableProof): boolean {
  const { lost, deletes, isAdded } = proof;
  if (text === null && !deletes) return false;
  if (!isAdded && stored !== null && isPartialRecord(text) && !isPartialRecord(stored)) return false;
  // An expiry has no rank. The stream's table still has its own times, and expires its own values.
  const rankMs = text === null ? deletedMs : rankIn(text);
  if (rankMs === null) return false;
  return storedMs === null || rankMs >= storedMs || !overlaps(lost, rankMs, storedMs);
}

function mayHaveLost(window: string, lost: readonly TimeSpan[]): boolean {
  const [startMs = 0, endMs = 0] = window.split('/').map((time) => Date.parse(time));
  return overlaps(lost, startMs, endMs - 1);
}

function isPartialWindow(text: string): boolean {
  return windowIn(JSON.parse(text)).partial === true;
}

function windowNameOf(key: string, window: string): string {
  return `w${JSON.stringify(key)}${window}`;
}

/** None of them is empty. */
function* pagesOf(first: string, pageFrom: (from: string) => readonly string[]): Generator<readonly string[]> {
  for (let from = first; ;) {
    const names = pageFrom(from);
    if (names.length > 0) yield names;
    if (names.length < PAGE) return;
    from = `${names.at(-1)}\0`;
  }
}
