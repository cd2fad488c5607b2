/**
 * Entries as notes of the store of keys (E173).
 *
 *     e/<JSON key>/<generation>/<name>     the value's JSON
 *     x/<JSON key>/                        the generation that counts, while others are still stored
 *
 * No transaction can delete any number of records. So `entries: null` only starts a new generation, and later commits remove the old
 * one, and then the note `x`. Without that note, all entries of a key have one generation.
 */

import type { KeyStore } from '../state/key-store.ts';
import { keyInNoteName, keyNoteRange, NEVER, type StoreRecord } from '../state/record-format.ts';
import { pageRange } from '../store/ordered-store.ts';
import type { EntriesOptions, Entry, EntryChanges } from './entries.ts';

/** A page ends before it has more characters than this, but it always has one entry. */
const PAGE_CHARS_MAX = 1 << 19;
const GENERATION_NOTES = { from: 'x/', before: 'x0' };
/** Among so many keys, a process looks for its own. */
const SWEEP_KEYS_MAX = 1024;

export interface EntryPage<Value> {
  readonly entries: readonly Entry<Value>[];
  /** The `after` of the next page. Null at the end. */
  readonly next: string | null;
}

export interface EntriesRange extends EntriesOptions {
  /** The lowest name, and a name above all. */
  readonly from?: string | undefined;
  readonly before?: string | undefined;
}

/** One key's entries, for one step. */
export class StoredEntries {
  readonly records: KeyStore;
  readonly #key: string;
  readonly #stem: string;
  /** Null while the key has no entry. */
  #generation: number | null;
  readonly #uncommitted: readonly EntryChanges[];
  /** Whether an uncommitted result has deleted all that is stored. */
  readonly #isCleared: boolean;

  /** @param uncommitted  the oldest first. The store may have the first of them already */
  constructor(records: KeyStore, key: string, uncommitted: readonly EntryChanges[] = []) {
    const clear = uncommitted.findLastIndex(({ texts }) => texts === null);
    this.records = records;
    this.#key = key;
    this.#stem = keyNoteRange('e', key).from;
    this.#generation = records.generationOf(key);
    this.#uncommitted = uncommitted.slice(clear + 1);
    this.#isCleared = clear >= 0;
  }

  /** The value's JSON, or null. */
  text(name: string): string | null {
    const changed = this.#uncommitted.findLast(({ texts }) => texts?.has(name));
    if (changed !== undefined || this.#isCleared) return changed?.texts?.get(name) ?? null;
    return this.records.note(this.#prefix + name)?.text ?? null;
  }

  names({ limit = Infinity, from: low = '', before: high, ...options }: EntriesRange): string[] {
    const { reverse, ...page } = pageRange({ ...options, limit });
    const [from, before] = [
      low > page.from ? low : page.from,
      high !== undefined && high < page.before ? high : page.before,
    ];
    if (from >= before) return [];
    const exists = new Map<string, boolean>();
    for (const { texts } of this.#uncommitted)
      for (const [name, text] of texts ?? []) if (name >= from && name < before) exists.set(name, text !== null);
    const prefix = this.#prefix;
    const range = { from: prefix + from, before: prefix + before, reverse, limit: limit + exists.size };
    const stored = this.#isCleared ? [] : this.records.noteNames(range).map((name) => name.slice(prefix.length));
    if (exists.size === 0) return stored;
    const names = [...new Set([...stored, ...exists.keys()])].filter((name) => exists.get(name) !== false).sort();
    return (reverse ? names.reverse() : names).slice(0, limit);
  }

  /** The values are JSON. */
  page(options: EntriesRange & { readonly limit: number }): EntryPage<string> {
    const names = this.names(options);
    const entries: Entry<string>[] = [];
    let chars = 0;
    for (const name of names) {
      const value = this.text(name) ?? 'null';
      chars += name.length + value.length;
      if (chars <= PAGE_CHARS_MAX || entries.length === 0) entries.push({ name, value });
      if (chars > PAGE_CHARS_MAX) break;
    }
    const isLast = entries.length === names.length && names.length < options.limit;
    return { entries, next: isLast ? null : (entries.at(-1)?.name ?? null) };
  }

  /** The records for the key's next result in one transaction. It reads nothing. */
  recordsOf({ texts }: Pick<EntryChanges, 'texts'>, partition: number): StoreRecord[] {
    if (texts !== null) {
      this.#generation ??= 0;
      return Array.from(texts, ([name, text]) => this.recordOf(name, text, partition));
    }
    if (this.#generation === null) return [];
    this.#generation += 1;
    return [noteOf(partition, keyNoteRange('x', this.#key).from, String(this.#generation))];
  }

  /** The same for one entry. */
  recordOf(name: string, text: string | null, partition: number): Extract<StoreRecord, { type: 'note' }> {
    this.#generation ??= 0;
    return { type: 'note', partition, name: this.#prefix + name, text, expiresMs: NEVER, ofKey: this.#key };
  }

  get #prefix(): string {
    return `${this.#stem}${this.#generation ?? 0}/`;
  }
}

/** The key whose entries a record changes; null for any other record. */
export function keyOfEntryRecord(record: StoreRecord): string | null {
  if (record.type !== 'note') return null;
  const { name, ofKey } = record;
  return name.startsWith('e/') || name.startsWith('x/') ? (ofKey ?? keyInNoteName(name)) : null;
}

export function startsGeneration(record: StoreRecord): boolean {
  return record.type === 'note' && record.text !== null && record.name.startsWith(GENERATION_NOTES.from);
}

/** The next tombstones for old generations. Call it between commits. */
export function oldEntriesIn(records: KeyStore, isOwn: (partition: number) => boolean, max: number): StoreRecord[] {
  const found: StoreRecord[] = [];
  for (const { name, text, partition } of records.notes({ ...GENERATION_NOTES, limit: SWEEP_KEYS_MAX })) {
    if (!isOwn(partition)) continue;
    const { from, before } = keyNoteRange('e', keyInNoteName(name) ?? '');
    const limit = max - found.length;
    const lower = records.noteNames({ from, before: `${from}${text}/`, limit });
    const higher = records.noteNames({ from: `${from}${text}0`, before, limit });
    for (const old of [...lower, ...higher, name].slice(0, limit)) found.push(noteOf(partition, old, null));
    if (found.length === max) break;
  }
  return found;
}

function noteOf(partition: number, name: string, text: string | null): StoreRecord {
  return { type: 'note', partition, name, text, expiresMs: NEVER };
}
