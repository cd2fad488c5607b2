/** Reads a file into rows with their times. Errors name the file and the line. */

import { hash } from 'node:crypto';
import { readFile, stat } from 'node:fs/promises';
import { extname } from 'node:path';
import { decodeText, messageOf, parseJson } from 'threadkeeper/plugin';
import type { DecimalMark } from './column-type.ts';
import { parseTable, type TableOptions, valueIn } from './table.ts';
import { TimeColumnError, type TimeRules, timesOf, writtenTime } from './time-column.ts';

const FILE_BYTES_MAX = 256 * 1024 * 1024;

const TIME_OF_DAY = /^\d\d?:\d\d(?::\d\d(?:[.,]\d+)?)?(?: ?[ap]\.?m\.?)?(?: ?(?:z|utc|[-+][\d:]+))?$/i;

/** Binary files that people try, by their first bytes, and what to do with them. */
const PACKED = [
  { start: [0x50, 0x4b, 0x03, 0x04], found: 'a workbook or an archive: save the sheet as CSV, or unpack it' },
  { start: [0xd0, 0xcf, 0x11, 0xe0], found: 'an old workbook: save the sheet as CSV' },
  { start: [0x1f, 0x8b], found: 'a compressed file: unpack it' },
] as const;

/** The options that say how to read the file. */
interface RowReadOptions extends Omit<TimeRules, 'warn'> {
  readonly time: readonly string[];
  readonly id: string | null;
  readonly key: string | null;
  readonly decimal: DecimalMark | null;
  readonly columns: TableOptions['types'];
  readonly encoding: string | null;
}

export interface TimedRow {
  /** Its missing numbers are as they are written. So a checkpoint still knows it when later rows change the type of an empty column. */
  readonly row: Row;
  /** The same, with null for those. */
  readonly data: Row;
  readonly timeMs: number;
}

export interface TimedFile {
  /** Ordered by time. */
  readonly rows: readonly TimedRow[];
  /** Of its bytes. */
  readonly digest: string;
}

export async function readTimedRows(
  path: string,
  reading: RowReadOptions,
  warn: (problem: string) => void,
): Promise<TimedFile> {
  const { size } = await stat(path);
  if (size > FILE_BYTES_MAX)
    throw new Error(`${path} has ${size} bytes, more than the ${FILE_BYTES_MAX} that replay holds`);
  const bytes = await readFile(path);
  try {
    const rows = timedRows(bytes, path, { ...reading, warn: (problem) => warn(`${path}, ${problem}`) });
    return { rows, digest: hash('sha256', bytes, 'base64url') };
  } catch (cause) {
    throw new Error(`${path}: ${messageOf(cause)}`, { cause });
  }
}

function textIn(bytes: Uint8Array, encoding: string | null): string {
  const packed = PACKED.find(({ start }) => start.every((byte, at) => bytes[at] === byte));
  if (packed !== undefined) throw new Error(`expected a table or JSON, found ${packed.found}`);
  try {
    return decodeText(bytes, encoding ?? undefined);
  } catch (cause) {
    throw new Error(`${messageOf(cause)}, or ${encoding === null ? 'set' : 'correct the option'} encoding`, { cause });
  }
}

/** @throws Error that names the line */
function timedRows(bytes: Uint8Array, path: string, reading: RowReadOptions & TimeRules): readonly TimedRow[] {
  const { time, decimal, columns: types, encoding, warn } = reading;
  const {
    rows,
    numeric = [],
    placeOf,
  } = parseRows(textIn(bytes, encoding), path, { column: time[0] ?? '', decimal, types });
  const columns = timeColumnsOf(rows, time);
  for (const column of columns) {
    const lacking = rows.findIndex((row) => valueIn(row, column) === undefined);
    if (lacking !== -1) throw new Error(`${placeOf(lacking)}: it has no ${column}, but ${namesIn(rows[lacking])}`);
  }
  for (const option of ['id', 'key'] as const) {
    const column = reading[option];
    if (column !== null && rows.length > 0 && rows.every((row) => valueIn(row, column) === undefined))
      throw new Error(`${option}: no column is named ${column}; the first row has ${namesIn(rows[0])}`);
  }
  const name = columns.join(' and ');
  const texts = rows.map((row) => writtenTime(columns.map((column) => valueIn(row, column))));
  try {
    const times = timesOf(texts, { ...reading, warn: (problem) => warn(`column ${name}: ${problem}`) });
    const timed = rows.map((row, index) => ({ row, data: withNulls(row, numeric), timeMs: times[index] ?? 0 }));
    return timed.sort((a, b) => a.timeMs - b.timeMs);
  } catch (error) {
    if (!(error instanceof TimeColumnError)) throw error;
    const lacksDate = columns.length === 1 && TIME_OF_DAY.test(texts[error.index] ?? '');
    const hint = lacksDate ? `; name the date too: "time": ["${name === 'date' ? 'day' : 'date'}", "${name}"]` : '';
    throw new Error(`${placeOf(error.index)}: ${name}: ${error.message}${hint}`, { cause: error });
  }
}

function withNulls(row: Row, numeric: readonly string[]): Row {
  const missing = numeric.filter((name) => typeof row[name] === 'string');
  return missing.length === 0 ? row : { ...row, ...Object.fromEntries(missing.map((name) => [name, null])) };
}

/** A time of day belongs to the column `date`, if there is one, and that is not the time of day itself. */
function timeColumnsOf([first = {}]: readonly Row[], named: readonly string[]): readonly string[] {
  const isTimeOfDay = (columns: readonly string[]): boolean =>
    TIME_OF_DAY.test(writtenTime(columns.map((column) => valueIn(first, column))));
  const hasDate = valueIn(first, 'date') !== undefined && !isTimeOfDay(['date']);
  return hasDate && isTimeOfDay(named) ? ['date', ...named] : named;
}

function namesIn(row: Row = {}): string {
  return Object.keys(row).join(', ') || 'nothing';
}

export type Row = Readonly<Record<string, unknown>>;

interface Rows {
  readonly rows: readonly Row[];
  /** Of a table: its columns of numbers. */
  readonly numeric?: readonly string[];
  /** `line 3`, or `row 3` of a list. */
  readonly placeOf: (index: number) => string;
}

const TABLES = ['.csv', '.tsv', '.tab'];
const JSONS = ['.json', '.ndjson', '.jsonl'];

/**
 * A JSON list, one JSON value per line, or a table. The content decides, because lines of JSON are often named `.json`, and
 * spreadsheets name tables `.txt`.
 * @throws Error that names the line
 */
function parseRows(content: string, path: string, options: TableOptions): Rows {
  const kind = extname(path).toLowerCase();
  const isJson = JSONS.includes(kind) || (!TABLES.includes(kind) && /^\s*[[{]/.test(content));
  if (isJson && Object.keys(options.types).length > 0)
    throw new Error('the option columns is only for tables: JSON has its own types');
  if (isJson) return jsonRows(content);
  const { rows, numeric, lineOf } = parseTable(content, options);
  return { rows, numeric, placeOf: (index) => `line ${lineOf(index)}` };
}

/** If the first line is a complete value, each line must be one. */
function jsonRows(content: string): Rows {
  const lines = content.split(/\r\n|\r|\n/);
  const first = lines.find((line) => line.trim() !== '');
  if (first === undefined) return { rows: [], placeOf: () => 'line 1' };
  if (!isJson(first)) {
    const rows = [parseJson(content, 1)].flat();
    return checked(rows, (index) => `row ${index + 1}`);
  }
  const found = lines.flatMap((line, index) =>
    line.trim() === '' ? [] : [parseJson(line, index + 1)].flat().map((row: unknown) => ({ row, line: index + 1 })),
  );
  return checked(
    found.map(({ row }) => row),
    (index) => `line ${found[index]?.line}`,
  );
}

function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

function checked(rows: readonly unknown[], placeOf: Rows['placeOf']): Rows {
  const wrong = rows.findIndex((row) => !isRow(row));
  if (wrong !== -1) {
    const found = JSON.stringify(rows[wrong])?.slice(0, 80);
    throw new Error(`${placeOf(wrong)}: expected an object, or a list of objects, found ${found}`);
  }
  return { rows: rows.filter(isRow), placeOf };
}

function isRow(value: unknown): value is Row {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}
