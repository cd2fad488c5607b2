/**
 * The `replay` generator: plays the rows of a file again, at their own pace or faster.
 *
 *     { "use": "replay", "options": { "file": "./earthquakes.ndjson", "type": "earthquake", "speed": 3600 } }
 *
 * It reads tables as spreadsheets, databases and programs save them, a list of JSON objects, and JSON lines:
 *
 * | of a file | read as |
 * |---|---|
 * | separator | comma, semicolon, tab or `\|`, whichever shows the column `time`; titles above the header and empty rows are skipped |
 * | columns | numbers if every value is one (`1234.5`, `1,234.5` or `1.234,5`; `(5)` and `5-` are negative; full-width digits too), else text as written: `00185`, `1E10`, versions |
 * | times | ISO 8601, dates with the year first or a month's name, Unix time in seconds to nanoseconds, years, a spreadsheet's days; UTC where there is no offset |
 * | ids of 64 bits | text with all digits, in JSON too |
 * | encoding | UTF-8 and UTF-16 |
 *
 * What a file leaves open is refused or reported in the log, and an option settles it.
 *
 * Each event has its row's time, so aggregates by event time come out as they would have. Rows that fall due while the topic has no room
 * follow later; none is skipped. A restart begins with the first row. The file is held in memory: one above 256 MiB is refused,
 * and so is a row without a usable time, with its line. If the file is missing, the generator waits for it: put it there whole, by
 * renaming.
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
} from 'threadkeeper/plugin';
import { valueIn } from './table.ts';
import { readTimedRows, type TimedRow } from './timed-rows.ts';

/** Rows that are due together go as one batch. Default if the context has no `batchSize`. */
const BATCH_SIZE = 256;
const LOOK_EVERY_MS = 1000;

const options = fields({
  /** Path from the configuration's directory. */
  file: text(),
  /** Type of the events. */
  type: text(),
  /** Column with the time. */
  time: text('time'),
  /** Column with the event's id; without it, the id is made. */
  id: optional(text()),
  /** Column whose text becomes the key. */
  key: optional(text()),
  /** 1: as it was; 60: an hour in a minute. */
  speed: number({ min: 1e-6, otherwise: 1 }),
  /** Begin again at the end. */
  loop: flag(false),
  /** How to read 01.02.2024. */
  dates: optional(oneOf(['day-first', 'month-first'])),
  /** How to read 1,004 or 1.234. */
  decimal: optional(oneOf(['.', ','])),
  /** For text that is neither UTF-8 nor UTF-16, such as `windows-1252`. */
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
    const rows = await readTimedRows(path, reading, (problem) => log.warn(`replay: ${problem}`));
    const [first] = rows;
    if (first === undefined) return log.warn(`replay: ${file} has no rows`);
    for (let round = 1; round === 1 || loop; round += 1) {
      const start = clock.elapsedMs();
      let at = 0;
      while (at < rows.length) {
        const dueMs = start + ((rows[at]?.timeMs ?? 0) - first.timeMs) / speed;
        await clock.wait(Math.max(0, dueMs - clock.elapsedMs()), signal);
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
  const rowId = id === null ? undefined : valueIn(row, id);
  const rowKey = key === null ? undefined : valueIn(row, key);
  return {
    type,
    time: new Date(timeMs).toISOString(),
    data: row,
    // Events of later rounds are new events, so they need new ids.
    ...(rowId === undefined ? {} : { id: round === 1 ? String(rowId) : `${rowId}~${round}` }),
    ...(rowKey === undefined || rowKey === null || rowKey === '' ? {} : { partitionkey: String(rowKey) }),
  };
}
