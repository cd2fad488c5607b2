/** Data, results and checkpoints above 8 KB are entries, so that a change of phase does not write them again. */

import { textEntry } from '../../core/events/envelope/text-data.ts';
import type { Entries, ViewedKey } from '../../core/hooks/index.ts';
import { digestOfJson } from '../runs/ids.ts';
import { plainSizeOf } from '../runs/plain-json.ts';
import type { JobRecord, Next, Start, Value } from './record.ts';
import type { StoredRecord } from './stored.ts';

const INLINE_CHARS_MAX = 8192;
const SMALL_BYTES = 32 << 10;

/**
 * Moves the record's new large values out of it.
 * @param before  the record before its change
 * @returns the entries to write, and null for those that it no longer needs
 */
export function moveLargeValues(record: JobRecord, before: JobRecord | undefined): Record<string, object | null> {
  if (isInline(before) && isSmall(record, before)) return {};
  return moveValues(record, before);
}

/** A function of its own, because its closures would make every small job allocate. */
function moveValues(record: JobRecord, before: JobRecord | undefined): Record<string, object | null> {
  const stored = valuesIn(before);
  const entries: Record<string, object | null> = {};
  const move = (name: string, given: Value): Value => {
    if (given.entry !== undefined) return { entry: given.entry, chars: given.chars, digest: given.digest };
    if (stored.includes(given) || isSurelySmall(given)) return given;
    const json: string | undefined = given.json ?? JSON.stringify(given.value);
    const text = entryJsonOf(json, given);
    if (given.json === undefined && text.length <= INLINE_CHARS_MAX) return given;
    const entry = `${name}/${record.order}`;
    entries[entry] = textEntry(text);
    const isOfStart = name === 'data' || name === 'next';
    return {
      entry,
      chars: text.length,
      digest: isOfStart ? (given.digest ?? digestOfJson(json ?? 'null')) : undefined,
    };
  };
  const moveData = (name: string, one: Next | undefined): void => {
    if (one !== undefined) one.start = { ...one.start, data: move(name, one.start.data) };
  };
  const { job, next } = record;
  moveData('data', job);
  moveData('next', next);
  if (job?.result) job.result = move('result', job.result);
  if (job?.checkpoint) job.checkpoint = move('checkpoint', job.checkpoint);
  const needed = valuesIn(record).map((value) => value?.entry);
  for (const entry of stored.map((value) => value?.entry))
    if (entry !== undefined && !needed.includes(entry)) entries[entry] = null;
  return entries;
}

/** The JSON of `{ value, output }`, for a value that is encoded already. */
function entryJsonOf(json: string | undefined, { output }: Value): string {
  if (json === undefined) return JSON.stringify({ output });
  return output === undefined ? `{"value":${json}}` : `{"value":${json},"output":${JSON.stringify(output)}}`;
}

/** The usual job has only its data and its result, and no entry for them. */
function isInline(record: JobRecord | undefined): boolean {
  const job = record?.job;
  if (record?.next !== undefined || job?.checkpoint !== undefined) return false;
  return job?.start.data.entry === undefined && job?.result?.entry === undefined;
}

function isSmall(record: JobRecord, before: JobRecord | undefined): boolean {
  const { job } = record;
  return isInline(record) && fits(job?.start.data, before?.job?.start.data) && fits(job?.result, before?.job?.result);
}

function fits(given: Value | undefined, stored: Value | undefined): boolean {
  return given === undefined || given === stored || isSurelySmall(given);
}

/** Whether the start needs no entry, surely fits into a record, and has only flat attributes. */
export function isSmallStart({ event, data }: Start): boolean {
  let chars = 0;
  for (const name in event) {
    const value = event[name];
    if (typeof value === 'object') return false;
    chars += name.length + (typeof value === 'string' ? value.length : plainSizeOf(value ?? null));
  }
  return chars <= INLINE_CHARS_MAX && isSurelySmall(data);
}

function isSurelySmall(given: Value): boolean {
  return given.json === undefined && plainSizeOf(given) <= INLINE_CHARS_MAX;
}

/** Estimates the memory of a call. Parsed JSON takes about three times its text, and an attempt has a copy of each value. */
export function heapBytesOf(record: StoredRecord): number {
  let chars = 0;
  for (const value of valuesIn(record)) chars += value?.chars ?? 0;
  return 6 * chars + SMALL_BYTES;
}

function valuesIn(record: StoredRecord | undefined): readonly (Value | undefined)[] {
  const { job, next } = record ?? {};
  const start = job !== undefined && 'start' in job ? job.start : job;
  return [start?.data, job?.result, job?.checkpoint, next?.start.data];
}

/** @throws Error if its entry is missing */
export async function readValue(given: Value, entries: Entries): Promise<Value> {
  if (given.entry === undefined) return given;
  const found = await entries.get<Value>(given.entry);
  if (found === undefined) throw new Error(`the job's entry ${given.entry} is missing: start it again`);
  return { ...given, ...found };
}

/** Like `readValue`, for a view, whose entries are synchronous. */
export function valueIn(given: Value | undefined, { entries }: Pick<ViewedKey, 'entries'>): unknown {
  if (given?.json !== undefined) return JSON.parse(given.json);
  return (given?.entry === undefined ? given : entries.get<Value>(given.entry))?.value;
}
