/**
 * What `keep` stores in its pipeline's store of keys, and the rule that says which value wins.
 *
 *     key record   <stored key>            its state is { value, rankMs }, and may have a mark (partial-mark.ts)
 *     note         d/<JSON stored key>/    the rank of the key's last deletion, for a day
 *     note         f/<JSON stored key>/…   a change that another process has forwarded to the key's home
 *     note         e/<JSON stored key>/…   the key's entries are its results of each window
 *
 * The stored key of the unnamed table is the user's key. That of a named table is `<lead><table>/<key>`, where the lead sorts after
 * every page of keys. A user's key that begins with the lead is stored as one of the table '', so no two keys collide.
 */

import { isoTime } from '../../kit/iso-time.ts';
import type { CloudEvent } from '../envelope/envelope.ts';
import type { KeyRange } from '../store/ordered-store.ts';
import { keyRecordText } from './key-record.ts';
import { PARTIAL_LABELS } from './partial-mark.ts';
import { KEY_NOTE_KINDS, keyInNoteName, keyNoteRange, type StoreRecord } from './record-format.ts';

/** For so long, a deletion keeps older values out. */
export const DELETION_MS = 86_400_000;
/** The rank of a deletion by `ttlMs`. It outranks every value, and keeps out none of those that follow. */
export const EXPIRY_RANK = Infinity;

/** The rank of a value that only changes its key's history. */
export const NO_RANK = -Infinity;

export const FORWARDED_NOTES = { from: 'f/', before: 'f0', limit: Infinity } as const;
/** Where processes share the pipeline: the number of partitions among which a new key finds its home. */
export const HOMES_NOTE = 'kept-homes';

/** The lists of one window. The window is one record of the state, and Kafka takes a megabyte by default. */
export const LISTS_BYTES_MAX = 900_000;
/** A kept value's record. It has room for a result with such lists, so `collect` refuses a small event before `keep` refuses a large result. */
export const KEPT_BYTES_MAX = LISTS_BYTES_MAX + 50_000;
/** Room for the rest of a key record. */
export const RECORD_CHARS = 100;

/** The longest JSON of a character. */
const ESCAPED_CHARS = 6;
/** The most for one UTF-16 unit. */
const UTF_8_BYTES = 3;
const NONE = [] as const;
const NUMBER_DIGITS = 8;
const NUMBER_CHARS_MAX = 25;
const TABLE_LEAD = '\uffff'.repeat(4);
/** Above the keys of all tables. */
export const TABLES_END = `${TABLE_LEAD}\uffff`;
const LEAD_AND_TABLE = /^\uffff{4}([\w.-]*)\//;
const BEFORE_VALUE = '[null,{"value":';
const BEFORE_RANK = ',"rankMs":';

export interface KeptTableOutline {
  /** '' for the unnamed one. */
  readonly name: string;
  readonly hasHistory: boolean;
  /** Set if its values come from the totals of a `scan`. */
  readonly hasTotals?: true;
  /** Only for a history of days or months that are not in UTC. Null if each value brings its zone. */
  readonly timezone?: string | null;
}

/** By the names of the entries. */
export interface HistoryChange {
  /** The one that gets the value. */
  readonly window: string | null;
  readonly drops: readonly string[];
  /** Its stored result becomes partial, in the history and as the key's value. */
  readonly marks?: { readonly name: string; readonly rankMs: number };
}

/** What a step gives to the store. */
export interface KeptValue {
  /** '' for the unnamed one. */
  readonly table: string;
  readonly key: string;
  /** Plain JSON, which is encoded at the end of the batch. Null deletes the key. */
  readonly value: unknown;
  /** Set for an object that is costly to read, and may change until it is read: at least the length of its JSON. */
  readonly charsMax?: number | undefined;
  readonly rankMs: number;
  /** Set for the *removal* of a window's result. It deletes the key only if the stored rank is from this to `rankMs`. */
  readonly fromMs?: number;
  /** Of a removal: what the key then gets instead. */
  readonly earlier?: EarlierValue | undefined;
  /** Whether it may lack events. */
  readonly partial?: boolean;
  readonly history?: HistoryChange | undefined;
  /** For a dead letter, whose redrive continues at its step, and for the timeline. */
  toEvent(): CloudEvent;
}

/** The result of an earlier window. */
export interface EarlierValue extends Pick<KeptValue, 'value' | 'rankMs' | 'partial'> {}

interface TableSearch {
  keys(range: KeyRange & { readonly limit: number }): readonly { readonly key: string }[];
  noteNames(range: KeyRange & { readonly limit: number }): readonly string[];
}

export interface KeptState {
  readonly value: unknown;
  /** Null: `setState` has written it, and any value replaces it. */
  readonly rankMs: number | null;
}

/** @param table  '' for the unnamed one */
export function storedKeyOf(table: string, key: string): string {
  return table === '' && !key.startsWith(TABLE_LEAD) ? key : `${TABLE_LEAD}${table}/${key}`;
}

/** Where the stored keys of a table are. */
export function keyRangesOf(table: string): readonly Omit<KeyRange, 'limit'>[] {
  const led = { from: `${TABLE_LEAD}${table}/`, before: `${TABLE_LEAD}${table}0` };
  return table === '' ? [{ from: '', before: TABLE_LEAD }, led] : [led];
}

/** Undoes `storedKeyOf`. Any other key is one of the table ''. */
export function placeOfKey(stored: string): { readonly table: string; readonly key: string } {
  const found = stored.startsWith(TABLE_LEAD) ? LEAD_AND_TABLE.exec(stored) : null;
  return found === null ? { table: '', key: stored } : { table: found[1] ?? '', key: stored.slice(found[0].length) };
}

/** The beginnings of the stored keys of each table that has a key or a note, also of one that a deploy has removed. */
export function tableLeadsIn(records: TableSearch): ReadonlySet<string> {
  const firstFrom = [
    (from: string) => records.keys({ from, before: TABLES_END, limit: 1 })[0]?.key,
    ...KEY_NOTE_KINDS.map((kind) => (from: string) => {
      const range = { from: `${kind}/"${from}`, before: `${kind}/"${TABLES_END}`, limit: 1 };
      return keyInNoteName(records.noteNames(range)[0] ?? '');
    }),
  ];
  const leads = new Set<string>();
  for (const first of firstFrom)
    for (let from = TABLE_LEAD; ;) {
      const lead = LEAD_AND_TABLE.exec(first(from) ?? '')?.[0];
      if (lead === undefined) break;
      leads.add(lead);
      from = `${lead.slice(0, -1)}0`;
    }
  return leads;
}

/** The text of a key record. Null deletes it. @throws RangeError if it is too large */
export function keptText({ value, rankMs, partial }: KeptState & Pick<KeptValue, 'partial'>): string | null {
  if (value === null) return null;
  // An export has only the state, so that has the mark too.
  const record =
    partial === true
      ? { state: { value, rankMs, partial }, timers: NONE, dead: NONE, labels: PARTIAL_LABELS }
      : { state: { value, rankMs }, timers: NONE, dead: NONE };
  const text = keyRecordText(record, undefined, Infinity) as string;
  if (UTF_8_BYTES * text.length <= KEPT_BYTES_MAX || Buffer.byteLength(text) <= KEPT_BYTES_MAX) return text;
  throw new RangeError(`it takes ${Buffer.byteLength(text)} bytes, more than ${KEPT_BYTES_MAX}`);
}

/**
 * At least the length of a plain value's JSON. Infinity if it has a number that JSON lacks. It is tight for counters, so that a list of
 * them is not encoded for each event.
 */
export function charsMaxOf(value: unknown): number {
  if (typeof value === 'number') {
    if (value >>> 0 !== value) return Number.isFinite(value) ? NUMBER_CHARS_MAX : Infinity;
    return value < 10 ? 1 : value < 1e3 ? 3 : value < 1e6 ? 6 : NUMBER_CHARS_MAX;
  }
  if (typeof value === 'string') return 2 + ESCAPED_CHARS * value.length;
  if (typeof value !== 'object' || value === null) return 'false'.length;
  let chars = 2;
  if (Array.isArray(value)) for (const item of value) chars += 1 + charsMaxOf(item);
  else for (const name in value) chars += 4 + ESCAPED_CHARS * name.length + charsMaxOf(Reflect.get(value, name));
  return chars;
}

/** Whether a value whose JSON has up to so many bytes may not fit into its record. `charsMaxOf` bounds those too. */
export function mayBeTooLarge(charsMax: number): boolean {
  return RECORD_CHARS + charsMax > KEPT_BYTES_MAX;
}

/** The rank in such a text, without parsing its value. */
export function rankIn(text: string): number | null {
  const rankMs = Number.parseFloat(text.slice(text.lastIndexOf(BEFORE_RANK) + BEFORE_RANK.length));
  return Number.isNaN(rankMs) ? null : rankMs;
}

/** The part of such a text that is the same for equal values. */
export function valueTextIn(text: string): string {
  return text.slice(0, text.lastIndexOf(BEFORE_RANK));
}

/** The JSON of the value in such a text. */
export function valueJsonIn(text: string): string {
  return text.slice(BEFORE_VALUE.length, text.lastIndexOf(BEFORE_RANK));
}

/** The name of a window's entry in a history, so those sort by their start. */
export function windowName(startMs: number, endMs: number): string {
  return `${isoTime(startMs)}/${isoTime(endMs)}`;
}

export function deletionNameOf(storedKey: string): string {
  return keyNoteRange('d', storedKey).from;
}

/** @param expiresMs  in wall time */
export function deletionNote(
  { partition, key }: { readonly partition: number; readonly key: string },
  { rankMs, expiresMs }: { readonly rankMs: number; readonly expiresMs: number },
): StoreRecord {
  return { type: 'note', partition, name: deletionNameOf(key), text: String(rankMs), expiresMs };
}

/** A name that sorts after the key's last forwarded change. */
export function forwardedName(storedKey: string, last: string | undefined, sender: string): string {
  const { from } = keyNoteRange('f', storedKey);
  const number = last === undefined ? 0 : Number.parseInt(last.slice(from.length), 36) + 1;
  return `${from}${number.toString(36).padStart(NUMBER_DIGITS, '0')}/${sender}`;
}

/**
 * Whether a value or a deletion takes effect. Of equal ranks, the later one wins.
 * @param latestMs  the rank of the key's value, or else of its deletion. Null if it has neither, or `setState` has written the value
 */
export function wins(rankMs: number, latestMs: number | null): boolean {
  return latestMs === null || rankMs >= latestMs;
}
