/**
 * Parses tables as spreadsheets, databases and programs save them: separated by commas, semicolons, tabs or bars, with any line
 * ends, titles above the header, and empty rows.
 *
 * The header is the first record that contains the wanted column, and the separator is the one that makes it appear. A repeated name
 * gets a number (`value`, `value_2`); a column without a name is `column_1`, or skipped if it is empty. A record with more or fewer values than the header is an
 * error with its line.
 */

import { CsvError, type Options, parse } from 'csv-parse/sync';
import { partOf } from 'threadkeeper/plugin';
import { type Cell, type ColumnType, type DecimalMark, typedColumns } from './column-type.ts';

const SEPARATORS = [',', ';', '\t', '|'] as const;
/** The header must be within these first records and characters. */
const HEAD_RECORDS = 50;
const HEAD_CHARS = 64 * 1024;

/** Quotes inside a value are text; blanks around an unquoted value are not. */
const FORMAT: Options = {
  ltrim: true,
  relax_quotes: true,
  relax_column_count: true,
  skip_records_with_empty_values: true,
  record_delimiter: ['\r\n', '\n', '\r'],
};

export interface TableOptions {
  /** A column that the table must have. */
  readonly column: string;
  /** Null: determined from the table. */
  readonly decimal: DecimalMark | null;
  /** The columns whose type the user has set. */
  readonly types: Readonly<Record<string, ColumnType>>;
}

interface Table {
  readonly rows: readonly Readonly<Record<string, Cell>>[];
  /** The columns in which each string is a missing number. */
  readonly numeric: readonly string[];
  /** The line in which a row begins, from 1. Parses the table again, so it is for errors only. */
  readonly lineOf: (index: number) => number;
}

/** @throws Error that names the line */
export function parseTable(content: string, { column, decimal, types }: TableOptions): Table {
  const { format, head, headerAt } = layoutOf(content, column);
  if (headerAt === -1) {
    if (head.length === 0) return { rows: [], numeric: [], lineOf: () => 1 };
    throw new Error(`no column is named ${column}; the first line has ${head[0]?.join(', ')}`);
  }
  const [header = [], ...records] = recordsOf(content, format).slice(headerAt);
  const lineOf = (index: number): number => lineOfRecord(content, format, headerAt + 1 + index);
  const wrong = records.findIndex((record) => !isAsWideAs(header, record));
  if (wrong !== -1) {
    const found = `${records[wrong]?.length} (${JSON.stringify(records[wrong]?.join(' ').slice(0, 80))})`;
    throw new Error(
      `line ${lineOf(wrong)}: expected ${widthOf(header)} values, as the header has them, found ${found}`,
    );
  }
  const names = namesOf(header.map((name, at) => name.trim() || defaultName(records, at)));
  const columns = typedColumns(records, {
    names,
    types: byColumn(types, names),
    decimal,
    separator: String(format.delimiter),
  });
  const named = columns.filter(({ name }) => name !== '');
  const rows = records.map((_, row) => Object.fromEntries(named.map(({ name, cells }) => [name, cells[row] ?? ''])));
  return { rows, numeric: named.flatMap(({ name, hasNumbers }) => (hasNumbers ? name : [])), lineOf };
}

/** @throws Error for a name that matches no column */
function byColumn(types: TableOptions['types'], names: readonly string[]): ReadonlyMap<string, ColumnType> {
  const entries = Object.entries(types).map(([wanted, type]) => {
    const name = fieldNamed(names, wanted);
    if (name === undefined)
      throw new Error(`columns: no column is named ${wanted}; the header has ${names.join(', ')}`);
    return [name, type] as const;
  });
  return new Map(entries);
}

interface Layout {
  readonly format: Options;
  readonly head: readonly (readonly string[])[];
  /** -1: not found. */
  readonly headerAt: number;
}

/** Spreadsheets may name the separator in a first line `sep=;`. */
function layoutOf(content: string, column: string): Layout {
  const separator = /^sep=(.)[\r\n]/i.exec(content)?.[1];
  const layouts = (separator === undefined ? SEPARATORS : [separator]).map((delimiter): Layout => {
    const format = { ...FORMAT, delimiter, from_line: separator === undefined ? 1 : 2 };
    const head = headOf(content, format);
    return { format, head, headerAt: head.findIndex((record) => hasColumn(record, column)) };
  });
  const fitOf = ({ head, headerAt }: Layout): number =>
    headerAt === -1 ? (head[0]?.length ?? 0) / HEAD_CHARS : (head[headerAt]?.length ?? 0);
  return layouts.reduce((best, layout) => (fitOf(layout) > fitOf(best) ? layout : best));
}

function hasColumn(names: readonly string[], column: string): boolean {
  return [column, column.replace(/^data\./, '')].some((name) => fieldNamed(names, name) !== undefined);
}

/** The first records with this separator. The last one may be cut inside a quoted value. */
function headOf(content: string, format: Options): string[][] {
  const head: string[][] = [];
  const keep = (record: string[]): null => {
    head.push(record);
    return null;
  };
  try {
    parse(content.slice(0, HEAD_CHARS), { ...format, to: HEAD_RECORDS, on_record: keep });
  } catch (error) {
    if (!(error instanceof CsvError)) throw error;
  }
  return head;
}

function recordsOf(content: string, format: Options, rtrim = true): string[][] {
  try {
    return parse(content, { ...format, rtrim });
  } catch (error) {
    if (!(error instanceof CsvError)) throw error;
    // The parser cannot trim the end of text that begins with a quoted word, such as "Bob" Smith.
    if (error.code === 'CSV_NON_TRIMABLE_CHAR_AFTER_CLOSING_QUOTE') return recordsOf(content, format, false);
    if (error.code !== 'CSV_QUOTE_NOT_CLOSED') throw error;
    throw new Error(`line ${lineOfRecord(content, format, Number(error.records))}: a quote is not closed`, {
      cause: error,
    });
  }
}

/** Where the record begins. It counts lines itself, because the parser counts a quoted CRLF as two. */
function lineOfRecord(content: string, format: Options, index: number): number {
  let end = 0;
  const follow = (_: string[], { bytes }: { readonly bytes: number }): null => {
    end = bytes;
    return null;
  };
  if (index > 0) parse(content, { ...format, to: index, on_record: follow });
  const before = Buffer.from(content).toString('utf8', 0, end);
  const emptyRows = /^(?:[ \t,;|]*[\r\n])*/.exec(content.slice(before.length, before.length + HEAD_CHARS))?.[0] ?? '';
  return (before + emptyRows).split(/\r\n|\r|\n/).length;
}

/** Values may be missing after the last named column, and extra ones must be empty. */
function isAsWideAs(header: readonly string[], record: readonly string[]): boolean {
  return record.length >= widthOf(header) && record.slice(header.length).every((value) => value.trim() === '');
}

function widthOf(header: readonly string[]): number {
  return header.findLastIndex((name) => name.trim() !== '') + 1;
}

/** R and pandas write row names under an empty name. Empty for a column without values. */
function defaultName(records: readonly (readonly string[])[], at: number): string {
  return records.some((record) => (record[at] ?? '').trim() !== '') ? `column_${at + 1}` : '';
}

function namesOf(header: readonly string[]): readonly string[] {
  const taken = new Set(header.map((name) => name.trim()));
  const seen = new Set<string>();
  return header.map((written) => {
    const name = written.trim();
    let own = name;
    for (let number = 2; name !== '' && seen.has(own); number += 1) {
      if (!taken.has(`${name}_${number}`)) own = `${name}_${number}`;
    }
    taken.add(own);
    seen.add(own);
    return own;
  });
}

/** The field that an option names: exactly, or in another case if only one field matches. */
function fieldNamed(names: readonly string[], wanted: string): string | undefined {
  const trimmed = names.map((name) => name.trim());
  if (trimmed.includes(wanted)) return wanted;
  const alike = trimmed.filter((name) => name.toLowerCase() === wanted.toLowerCase());
  return alike.length === 1 ? alike[0] : undefined;
}

/** A column or a nested field, also with `data.` in front, as other plugins name it. Undefined if the row has none. */
export function valueIn(row: Readonly<Record<string, unknown>>, wanted: string): unknown {
  const name = Object.hasOwn(row, wanted) ? wanted : fieldNamed(Object.keys(row), wanted);
  if (name !== undefined) return row[name];
  const nested = partOf({ type: 'row', data: row }, `data.${wanted}`);
  return nested === undefined && wanted.startsWith('data.') ? valueIn(row, wanted.slice('data.'.length)) : nested;
}
