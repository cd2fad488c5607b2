/**
 * An entry of a key's timeline, and the note that stores it.
 *
 *     name    t/<the key as JSON>/<stamp>
 *     text    [atMs, outcome, attempts, event, details, record?]     record: see key-record.ts; absent if it is unchanged
 *
 * A JSON string ends at its closing quote, so no key's names fall between those of another. Stamps only grow, so a key's entries
 * are one range of names, oldest first. The pipeline is not stored: its name may change.
 *
 * An entry holds the whole state, so it stays readable when earlier ones expire. It is committed with its result, so an event
 * with a key needs a transaction even without effects.
 */

import { tableNameOf } from '../../kit/table-names.ts';
import type { EntryChanges } from '../entries/entries.ts';
import type { Labels } from '../labels/labels.ts';
import { type KeyTimer, parseKeyRecord } from '../state/key-record.ts';
import { STAMP_DIGITS } from '../state/record-format.ts';

/** Characters of a key's state and timers that an entry holds in full. */
export const ENTRY_RECORD_MAX = 8192;
/** How much an entry holds of lists, and of strings other than the state. */
const ENTRY_ITEMS_MAX = 50;
const ENTRY_TEXT_MAX = 1000;
/** A stamp is a time with room for this many entries per millisecond. More of them borrow from the next one. */
const STAMPS_PER_MS = 1024;
/** A name above those of all entries. */
export const ABOVE_ENTRIES = 't0';

/** How an event, a timer or a `setState` has ended. */
export type EndedOutcome = 'handled' | 'dead-letter' | 'skipped' | 'expired' | 'cancelled' | 'set';
/** What an unfinished event or timer is doing now. */
export type PresentOutcome = 'waiting' | 'retrying' | 'parked' | 'running';

/** The event of a timeline entry. A timer has the type `threadkeeper.timer`. */
export interface TimelineEvent {
  readonly topic: string;
  readonly id: string;
  readonly type: string;
  /** Its position in the topic. Absent for a timer, a redriven event and `setState`. */
  readonly partition?: number;
  readonly offset?: number;
  /** The name of the timer. */
  readonly timer?: string;
  /** The name of the task whose outcome this is. */
  readonly task?: string;
  /** For a redriven event: the id that it had at first. */
  readonly redriveOf?: string;
}

/**
 * What happened to a key in one pipeline, or is happening now.
 *
 * Events without a key have no entries, and an entry leaves out the event's data. It cuts the value of a key's entry at 1,000
 * characters, and state and timers at 8,192. Unfinished events are the first 20 in each pipeline that this process has read. After
 * operators, `handled` also covers an event that an operator has dropped.
 */
export interface TimelineEntry {
  /** For a value of `keep`, it is the table, such as `site/days`. A `keep` without a name has that of its stream. */
  readonly pipeline: string;
  readonly key: string;
  /** When its result was committed, or when the present was read, in milliseconds since 1970. */
  readonly atMs: number;
  readonly event: TimelineEvent;
  readonly outcome: EndedOutcome | PresentOutcome;
  /** The attempts that were started. One that found its service unavailable does not count. */
  readonly attempts: number;
  /** The message of the last failure, even if a later attempt succeeded. */
  readonly error?: string;
  /**
   * Present if an operator has discarded the event, or something that it was turned into. `cause` is a name such as `late`. The `outcome`
   * is then still `handled`.
   */
  readonly discarded?: { readonly operator: string; readonly cause: string; readonly detail: string };
  /** The key's state afterwards, or null if it has none. Absent if neither state nor timers have changed. */
  readonly state?: unknown;
  /** The key's timers afterwards. Present whenever `state` is. */
  readonly timers?: readonly KeyTimer[];
  /** State and timers were too large: `state` is the beginning of its JSON, and `timers` has the first 50, without data. */
  readonly isCut?: true;
  /** The key's labels afterwards. Present with `state`, if the key has any. */
  readonly labels?: Labels;
  /**
   * The first 50 entries that it set or deleted, or null if it deleted all. A deleted entry has the value null. With `isCut`, the
   * value is the beginning of its JSON.
   */
  readonly entries?: readonly { readonly name: string; readonly value: unknown; readonly isCut?: true }[] | null;
  /** How many more entries it changed. */
  readonly moreEntries?: number;
  /** The first 50 events that it emitted. */
  readonly emitted: readonly { readonly topic: string; readonly id: string; readonly key: string | null }[];
  /** How many more events it emitted. */
  readonly moreEmitted?: number;
  /** Why an unfinished event waits. */
  readonly reason?: string;
  /** When an unfinished event starts, if it waits for a time. */
  readonly dueMs?: number;
  /** Pass it as `before` to get the entries before this one. Absent for unfinished events. */
  readonly cursor?: string;
}

/** What a commit knows of an entry. */
export interface Ended extends Pick<TimelineEntry, 'atMs' | 'event' | 'attempts' | 'emitted'> {
  readonly outcome: EndedOutcome;
  readonly error: string | undefined;
  readonly discarded?: TimelineEntry['discarded'] | undefined;
  /** Undefined: unchanged. */
  readonly record: string | null | undefined;
  readonly entries?: EntryChanges | undefined;
  /** The name of a stream's `keep`. */
  readonly table?: string;
}

type Details = Partial<
  Pick<
    TimelineEntry,
    | 'error'
    | 'discarded'
    | 'emitted'
    | 'moreEmitted'
    | 'state'
    | 'timers'
    | 'isCut'
    | 'labels'
    | 'entries'
    | 'moreEntries'
  > &
    Pick<Ended, 'table'>
>;
type EventRow = [topic: string, id: string, type: string, more: Partial<TimelineEvent>];

/** The names of a key's entries start with this. */
export function timelinePrefix(key: string): string {
  return `t/${JSON.stringify(key)}/`;
}

/** The names of the entries of all keys that begin with `start` start with this. */
export function searchPrefix(start: string): string {
  return timelinePrefix(start).slice(0, -2);
}

export function entryName(key: string, stamp: number): string {
  return timelinePrefix(key) + stamp.toString(36).padStart(STAMP_DIGITS, '0');
}

export function keyInName(name: string): string {
  return JSON.parse(name.slice(2, -STAMP_DIGITS - 1));
}

/** Follows the clock, but never repeats and never goes back. */
export function stampAfter(last: number, nowMs: number): number {
  return Math.max(last + 1, Math.floor(nowMs) * STAMPS_PER_MS);
}

export function entryText(ended: Ended): string {
  const { atMs, outcome, attempts, event, error, discarded, emitted, record, entries } = ended;
  const { topic, id, type, partition, offset, timer, task, redriveOf } = event;
  const more = { partition, offset, timer, task, redriveOf };
  const isCut = typeof record === 'string' && record.length > ENTRY_RECORD_MAX;
  const details: { -readonly [Name in keyof Details]: Details[Name] } = isCut ? cutRecord(record) : {};
  if (ended.table !== undefined) details.table = ended.table;
  if (error !== undefined) details.error = shortened(error);
  if (discarded !== undefined) {
    const { operator, cause, detail } = discarded;
    details.discarded = { operator, cause: shortened(cause), detail: shortened(detail) };
  }
  if (emitted.length > 0) details.emitted = emitted.slice(0, ENTRY_ITEMS_MAX);
  if (emitted.length > ENTRY_ITEMS_MAX) details.moreEmitted = emitted.length - ENTRY_ITEMS_MAX;
  if (entries !== undefined) Object.assign(details, changedEntries(entries));
  const head = JSON.stringify([atMs, outcome, attempts, [topic, shortened(id), shortened(type), more], details]);
  // The record is JSON already.
  return record === undefined || isCut ? head : `${head.slice(0, -1)},${record}]`;
}

export function parseEntry(pipeline: string, { name, text }: { name: string; text: string }): TimelineEntry {
  const row: [number, EndedOutcome, number, EventRow, Details, unknown?] = JSON.parse(text);
  const [atMs, outcome, attempts, [topic, id, type, more], { table, ...details }, record] = row;
  const {
    state = null,
    timers,
    labels,
  } = parseKeyRecord(record === undefined || record === null ? null : JSON.stringify(record));
  return {
    pipeline: tableNameOf(pipeline, table ?? ''),
    key: keyInName(name),
    atMs,
    event: { topic, id, type, ...more },
    outcome,
    attempts,
    ...(record === undefined ? {} : { state, timers }),
    ...(labels && { labels }),
    emitted: [],
    ...details,
    cursor: `${name.slice(-STAMP_DIGITS)}/${pipeline}`,
  };
}

/** A name above those of all entries of the key that can be before the cursor. @throws RangeError for an invalid cursor */
export function nameAbove(key: string, cursor: string | undefined): string {
  if (cursor !== undefined && !/^[0-9a-z]{11}\//.test(cursor))
    throw new RangeError(`before: expected the cursor of a timeline entry, found ${JSON.stringify(cursor)}`);
  return `${timelinePrefix(key)}${cursor?.slice(0, STAMP_DIGITS) ?? ''}~`;
}

/** The last `limit` entries before the cursor, oldest first. */
export function lastEntries(
  entries: readonly TimelineEntry[],
  { before = '~', limit }: { readonly before?: string | undefined; readonly limit: number },
): TimelineEntry[] {
  const earlier = entries.filter(({ cursor = '' }) => cursor < before);
  return earlier.sort((a, b) => ((a.cursor ?? '') < (b.cursor ?? '') ? -1 : 1)).slice(-limit);
}

function cutRecord(record: string): Details {
  const { state = null, timers, labels } = parseKeyRecord(record);
  return {
    state: JSON.stringify(state).slice(0, ENTRY_TEXT_MAX),
    timers: timers.slice(0, ENTRY_ITEMS_MAX).map(({ name, atMs }) => ({ name: shortened(name), atMs })),
    ...(labels && { labels }),
    isCut: true,
  };
}

function changedEntries({ texts }: EntryChanges): Details {
  if (texts === null) return { entries: null };
  const entries = [...texts]
    .slice(0, ENTRY_ITEMS_MAX)
    .map(([name, text]) => [name, text && withShortStacks(text)] as const)
    .map(([name, text]) =>
      text !== null && text.length > ENTRY_TEXT_MAX
        ? { name, value: text.slice(0, ENTRY_TEXT_MAX), isCut: true as const }
        : { name, value: JSON.parse(text ?? 'null') },
    );
  return texts.size > entries.length ? { entries, moreEntries: texts.size - entries.length } : { entries };
}

/** Its stack would otherwise cut off the rest of a stored error. */
function withShortStacks(json: string): string {
  if (json.length <= ENTRY_TEXT_MAX || json.length > ENTRY_RECORD_MAX) return json;
  return JSON.stringify(JSON.parse(json), (name, value) =>
    name === 'stack' && typeof value === 'string' ? '…' : value,
  );
}

function shortened(text: string): string {
  return text.length > ENTRY_TEXT_MAX ? `${text.slice(0, ENTRY_TEXT_MAX)}…` : text;
}
