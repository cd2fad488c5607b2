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
 * | columns | numbers if every value is one (`1234.5`, `1,234.5` or `1.234,5`, also with one currency sign; `(5)` and `5-` are negative; full-width digits work too). Otherwise they stay strings: `00185`, `1E10`, version numbers |
 * | a column without a name | named by its position, such as `column_1`, or left out if it is empty |
 * | times | ISO 8601, `5/1/24` and other dates with numbers or a month's name, `202405`, `240501`, Unix time in seconds to nanoseconds, years, and spreadsheet serial dates. Times without an offset are UTC. A time of day is combined with the `date` column |
 * | 64-bit ids | strings with all their digits, in JSON too |
 * | encoding | UTF-8, unless a byte order mark or `encoding` names another |
 *
 * If a file is ambiguous, the generator rejects it or logs a warning. Set `dates`, `yearsFrom` or `decimal` then.
 *
 * Each event has its row's time. Rows that are due while the topic is full are emitted later, never skipped. After a restart, the replay
 * starts over.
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
  type StepContext,
  text,
  textEncoding,
  textOrList,
} from 'threadkeeper/plugin';
import { valueIn } from './table.ts';
import { DATE_ORDERS } from './time-column.ts';
import { readTimedRows, type TimedRow } from './timed-rows.ts';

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
  /** How to read 01.02.2024 or 01-02-24. */
  dates: optional(oneOf(DATE_ORDERS)),
  /** The earliest year that a two-digit year can mean. By default 1969, with a warning. */
  yearsFrom: optional(number({ min: 1000, max: 9900, whole: true })),
  /** How to read 1,004 or 1.234. */
  decimal: optional(oneOf(['.', ','])),
  /** The encoding of text without a byte order mark, such as `windows-1252` or `utf-16le`. Default UTF-8. */
  encoding: optional(textEncoding()),
});

type Options = NonNullable<(typeof options)['~standard']['types']>['output'];

export default defineGenerator({
  name: 'replay',
  options,
  async *generate({ file, type, id, key, speed, loop, ...reading }, context) {
    const { clock, log, signal, directory, batchSize = BATCH_SIZE } = context;
    const path = resolve(directory, file);
    await untilThere(path, context);
    const rows = await readTimedRows(path, { ...reading, id, key }, (problem) => log.warn(`replay: ${problem}`));
    const [first] = rows;
    if (first === undefined) return log.warn(`replay: ${file} has no rows`);
    for (let round = 1; round === 1 || loop; round += 1) {
      const start = clock.elapsedMs();
      let at = 0;
      while (at < rows.length) {
        const dueMs = start + ((rows[at]?.timeMs ?? 0) - first.timeMs) / speed;
        const waitMs = Math.max(0, dueMs - clock.elapsedMs());
        if (waitMs > LONG_WAIT_MS) {
          const time = new Date(rows[at]?.timeMs ?? 0).toISOString();
          log.info(
            `replay: the next row, of ${time}, is due in ${Math.round(waitMs / 60_000)} minutes; raise speed to wait less`,
          );
        }
        await clock.wait(waitMs, signal);
        const until = first.timeMs + (clock.elapsedMs() - start) * speed;
        const from = at;
        at += 1;
        while (at < rows.length && at - from < batchSize && (rows[at]?.timeMs ?? 0) <= until) at += 1;
        yield rows.slice(from, at).map((row): EventInit => toEvent(row, { type, id, key, round }));
      }
      // The next round begins at once; without this pause, a file with one row would keep the event loop busy.
      await clock.wait(1, signal);
    }
  },
});

/** Without `report` it returns at once, and reading the file throws the system's error. */
async function untilThere(path: string, { clock, signal, report }: StepContext): Promise<void> {
  while (report !== undefined && !existsSync(path)) {
    report({ state: 'failing', detail: `there is no file ${path}; waiting for it` });
    await clock.wait(LOOK_EVERY_MS, signal);
  }
  report?.({ state: 'ok' });
}

type EventShape = Pick<Options, 'type' | 'id' | 'key'> & { readonly round: number };

function toEvent({ row, timeMs }: TimedRow, { type, id, key, round }: EventShape): EventInit {
  const rowId = stringIn(row, id);
  const rowKey = stringIn(row, key);
  return {
    type,
    time: new Date(timeMs).toISOString(),
    data: row,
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
