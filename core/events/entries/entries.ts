/** A key's entries, its own ordered map of JSON values: their types, their limits, and the check of what a result changes. */

import { losslessJson, type Takes } from '../../kit/lossless-json.ts';
import { hasFields } from '../envelope/envelope.ts';
import { entryTextOf } from '../envelope/text-data.ts';

/** Of a value's JSON. It leaves room around a task's result of 4 MiB. */
export const ENTRY_BYTES_MAX = 4_500_000;
const NAME_CHARS_MAX = 1024;
/** One result is one transaction. */
export const CHANGES_MAX = 3000;
const RESULT_BYTES_MAX = 16_000_000;

/** One of a key's entries. */
export interface Entry<Value = unknown> {
  readonly name: string;
  readonly value: Value;
}

/** Selects entries. Names are ordered as JavaScript's `<` orders strings, so pad the numbers in them. */
export interface EntriesOptions {
  /** Only names that start with this string. */
  readonly prefix?: string | undefined;
  /** Only names that the list has after this name. */
  readonly after?: string | undefined;
  /** Default: all. */
  readonly limit?: number | undefined;
  /** Lists the last name first. Default false. */
  readonly reverse?: boolean | undefined;
}

/** The `entries` of a result. A value sets an entry, and `null` deletes it. `entries: null` deletes all. */
export type EntrySettings = Readonly<Record<string, unknown>> | null;

/** What one result does to its key's entries. */
export interface EntryChanges {
  /** JSON by name; null deletes an entry. Null instead of the map deletes all. */
  readonly texts: ReadonlyMap<string, string | null> | null;
  /** Of the entries that it sets. */
  readonly bytes: number;
}

/** @returns undefined if nothing changes @throws TypeError or RangeError that names the entry */
export function parseEntryChanges(
  settings: unknown,
  takes: Takes,
  bytesMax = RESULT_BYTES_MAX,
): EntryChanges | undefined {
  if (settings === undefined) return undefined;
  if (settings === null) return { texts: null, bytes: 0 };
  if (!hasFields(settings))
    throw new TypeError('entries: expected an object with a value or null for each name, or null');
  const given = Object.entries(settings).filter(([, value]) => value !== undefined);
  if (given.length > CHANGES_MAX)
    throw new RangeError(`entries: you can change ${CHANGES_MAX} at once, found ${given.length}`);
  const texts = new Map<string, string | null>();
  let bytes = 0;
  for (const [name, value] of given) {
    const text = textOf(name, value, takes);
    texts.set(name, text);
    if (text === null) continue;
    const size = Buffer.byteLength(text);
    if (size > ENTRY_BYTES_MAX)
      throw new RangeError(`entry ${JSON.stringify(name)} takes ${size} bytes, more than ${ENTRY_BYTES_MAX}`);
    bytes += size + name.length;
    if (bytes > bytesMax) throw new RangeError(`entries: you can set ${bytesMax} bytes at once, and these take more`);
  }
  return texts.size === 0 ? undefined : { texts, bytes };
}

function textOf(name: string, value: unknown, takes: Takes): string | null {
  if (name === '' || name.length > NAME_CHARS_MAX)
    throw new RangeError(`entries: a name has 1 to ${NAME_CHARS_MAX} characters, found ${name.length}`);
  // A name is part of a record's key, which is UTF-8.
  if (!name.isWellFormed())
    throw new TypeError(`entries: the name ${JSON.stringify(name)} has half of a surrogate pair`);
  const text: string | undefined = entryTextOf(value) ?? losslessJson(value, 'entries', takes);
  if (text === undefined) throw new TypeError(`entries hold JSON, and ${JSON.stringify(name)} is a ${typeof value}`);
  return text === 'null' ? null : text;
}
