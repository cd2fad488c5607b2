/**
 * The `replay` generator: replays the rows of a file, at their original pace or faster.
 *
 *     { "use": "replay", "options": { "file": "./earthquakes.ndjson", "type": "earthquake", "speed": 3600 } }
 *
 * It reads CSV, a JSON array of objects, or JSON lines:
 *
 * | element | how it is read |
 * |---|---|
 * | separator | comma, semicolon, tab or `\|`, whichever yields the `time` column. Titles above the header and empty rows are skipped |
 * | columns | numbers if every value is one (`1234.5`, `1,234.5` or `1.234,5`, also with one currency sign; `(5)` and `5-` are negative; full-width digits work too). Otherwise they stay strings: `00185`, `1E10`. For version numbers such as `1.10`, set `columns` |
 * | missing numbers | `null`: an empty cell in a column of numbers, or a marker there, such as `NA`, `-`, `\N`, `inf` or `#DIV/0!`. Other columns keep them as strings |
 * | a column without a name | named by its position, such as `column_1`, or left out if it is empty |
 * | times | ISO 8601, `5/1/24` and other dates with numbers or a month's name, `202405`, `240501`, Unix time in seconds to nanoseconds, years, and spreadsheet serial dates. Times without an offset are in `timezone`. A time of day is combined with the `date` column |
 * | 64-bit ids | strings with all their digits, in JSON too |
 * | encoding | UTF-8, unless a byte order mark or `encoding` names another |
 *
 * If a file is ambiguous, or a column of numbers has a few other values, the generator rejects it, and names the option to set.
 *
 * Each event has its row's time. Rows that are due while the topic is full are emitted later, never skipped.
 *
 * With `loop`, or on a `memory` topic, each start begins at the first row. Otherwise a checkpoint remembers the emitted rows:
 *
 * | at the next start, the file | the generator |
 * |---|---|
 * | is the same, or has more rows at its end | continues after the emitted rows |
 * | has only rows that are later than the emitted ones | emits all of it |
 * | has changed in another way | fails until you set `ifReplayed` |
 *
 * The whole file is loaded into memory, so a file above 256 MiB is rejected. An `id` or `key` that matches no column is an error, and so
 * is a row without a valid time. If the file is missing, the generator waits for it. Create it by renaming a complete file.
 */

import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import {
  defineGenerator,
  type EventInit,
  fields,
  flag,
  number,
  oneOf,
  optional,
  record,
  type StepContext,
  text,
  textEncoding,
  textOrList,
  timeZone,
} from 'threadkeeper/plugin';
import { COLUMN_TYPES } from './column-type.ts';
import { firstNewRow, Progress } from './progress.ts';
import { valueIn } from './table.ts';
import { DATE_ORDERS } from './time-column.ts';
import { readTimedRows, type TimedFile, type TimedRow } from './timed-rows.ts';

/** Rows that are due together go as one batch. Default if the context has no `batchSize`. */
const BATCH_SIZE = 256;
const LOOK_EVERY_MS = 1000;
/** A longer pause is logged: one wrong time would look like a replay that hangs. */
const LONG_WAIT_MS = 600_000;

const options = fields({
  /** Path of the file, relative to the configuration file. */
  file: text(),
  /** Event type. */
  type: text(),
  /** Column with the time, or in JSON a nested field such as `source.ts_ms`. A list combines columns: `["day", "clock"]`, or `["year", "month", "day", "hour"]`. */
  time: { ...textOrList(), otherwise: { value: ['time'] } },
  /** Column or nested field with the event's id. Rows without a value get a generated id. */
  id: optional(text()),
  /** Column or nested field with the event's key. Rows without a value have no key. */
  key: optional(text()),
  /** 1: the original pace. 60: one hour per minute. */
  speed: number({ min: 1e-6, otherwise: 1 }),
  /** Start over at the end of the file. */
  loop: flag(false),
  /** What to do with a file of which some rows may have been emitted already, but it is unknown which: emit none (`skip`) or all (`repeat`). */
  ifReplayed: optional(oneOf(['skip', 'repeat'])),
  /** How to read 01.02.2024 or 01-02-24. */
  dates: optional(oneOf(DATE_ORDERS)),
  /** The earliest year that a two-digit year can mean. By default 1969, and a time in the future is an error. */
  yearsFrom: optional(number({ min: 1000, max: 9900, whole: true })),
  /** IANA name of the time zone of times without an offset. In the hour that daylight saving time repeats, they mean the first one. */
  timezone: timeZone(),
  /** Sets the types of a table's columns, as in `{ "version": "string", "count": "number" }`. */
  columns: record(oneOf(COLUMN_TYPES)),
  /** How to read 1,004 or 1.234. */
  decimal: optional(oneOf(['.', ','])),
  /** The encoding of text without a byte order mark, such as `windows-1252` or `utf-16le`. Default UTF-8. */
  encoding: optional(textEncoding()),
});

type Options = NonNullable<(typeof options)['~standard']['types']>['output'];

export default defineGenerator({
  name: 'replay',
  options,
  async *generate({ file, type, speed, loop, ifReplayed, ...reading }, context) {
    const { clock, log, signal, directory } = context;
    const path = resolve(directory, file);
    await untilThere(path, context);
    const warn = (problem: string): void => log.warn(`replay: ${problem}`);
    const read = await readTimedRows(path, { ...reading, nowMs: clock.now() }, warn);
    const { rows } = read;
    if (rows.length === 0) return warn(`${file} has no rows`);
    const progress = context.isTopicDurable === true && !loop ? new Progress(read) : null;
    const first = progress === null ? 0 : firstRowOf(read, { file, ifReplayed }, context);
    // A skipped file counts as emitted.
    if (progress !== null && first === rows.length) yield { events: [], checkpoint: progress.after(first) };
    for (let round = 1; round === 1 || loop; round += 1) {
      for await (const [from, to] of dueRows(rows, { first, speed }, context)) {
        const events = rows
          .slice(from, to)
          .map((row) => toEvent(row, { type, id: reading.id, key: reading.key, round }));
        yield progress === null ? events : { events, checkpoint: progress.after(to) };
      }
      // The next round begins at once; without this pause, a file with one row would keep the event loop busy.
      await clock.wait(1, signal);
    }
  },
});

/** @throws Error if the user has to choose */
function firstRowOf(
  read: TimedFile,
  { file, ifReplayed }: Pick<Options, 'file' | 'ifReplayed'>,
  { checkpoint, log }: StepContext,
): number {
  const known = firstNewRow(read, checkpoint);
  if (known === null && ifReplayed === null) {
    const choice = 'set ifReplayed to "skip" to emit none of its rows, or to "repeat" to emit them all';
    throw new Error(`${file} has changed, and some of its rows may have been emitted already: ${choice}`);
  }
  const first = known ?? (ifReplayed === 'skip' ? read.rows.length : 0);
  if (known === null) log.info(`replay: ${file} may have been emitted before, and ifReplayed is "${ifReplayed}"`);
  else if (first > 0) log.info(`replay: ${first} of the ${read.rows.length} rows of ${file} were emitted before`);
  return first;
}

/** Yields each range of rows when it is due. */
async function* dueRows(
  rows: readonly TimedRow[],
  { first, speed }: { readonly first: number; readonly speed: number },
  { clock, log, signal, batchSize = BATCH_SIZE }: StepContext,
): AsyncGenerator<readonly [from: number, to: number]> {
  const timeOf = (index: number): number => rows[index]?.timeMs ?? 0;
  const startMs = clock.elapsedMs();
  for (let at = first; at < rows.length;) {
    const waitMs = Math.max(0, startMs + (timeOf(at) - timeOf(first)) / speed - clock.elapsedMs());
    if (waitMs > LONG_WAIT_MS) {
      const [time, minutes] = [new Date(timeOf(at)).toISOString(), Math.round(waitMs / 60_000)];
      log.info(`replay: the next row, of ${time}, is due in ${minutes} minutes; raise speed to wait less`);
    }
    await clock.wait(waitMs, signal);
    const untilMs = timeOf(first) + (clock.elapsedMs() - startMs) * speed;
    const from = at;
    at += 1;
    while (at < rows.length && at - from < batchSize && timeOf(at) <= untilMs) at += 1;
    yield [from, at];
  }
}

/** Without `report` it returns at once, and reading the file throws the system's error. */
async function untilThere(path: string, { clock, signal, report }: StepContext): Promise<void> {
  while (report !== undefined && !existsSync(path)) {
    report({ state: 'failing', detail: `there is no file ${path}; waiting for it` });
    await clock.wait(LOOK_EVERY_MS, signal);
  }
  report?.({ state: 'ok' });
}

type EventShape = Pick<Options, 'type' | 'id' | 'key'> & { readonly round: number };

function toEvent({ data, timeMs }: TimedRow, { type, id, key, round }: EventShape): EventInit {
  const rowId = stringIn(data, id);
  const rowKey = stringIn(data, key);
  return {
    type,
    time: new Date(timeMs).toISOString(),
    data,
    // Events of later rounds are new events, so they need new ids.
    ...(rowId === '' ? {} : { id: round === 1 ? rowId : `${rowId}~${round}` }),
    ...(rowKey === '' ? {} : { partitionkey: rowKey }),
  };
}

/** Empty if the row has no value there. */
function stringIn(row: TimedRow['row'], column: string | null): string {
  const value = (column === null ? null : valueIn(row, column)) ?? '';
  return typeof value === 'object' && !Array.isArray(value) ? JSON.stringify(value) : String(value);
}
