/** Prints the rows of a statement as a table, as CSV or as JSON. It holds only a few at a time. */

import { plusLength } from '../../kit/sql/answers.ts';
import { printable, printLine } from '../base/printing.ts';

export type Format = 'table' | 'csv' | 'json';
export type Row = readonly unknown[];

/** A table's columns are as wide as these first rows need. */
const ROWS_AT_ONCE = 1000;
const CHARS_AT_ONCE = 1 << 20;
/** With its escapes, a row has to fit into one string. */
export const ROW_BYTES_MAX = 64 << 20;
/** One long cell must not widen all rows. */
const PADDED_CHARS_MAX = 300;
const NUMBER = /^ *[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?$/i;

export async function printRows(columns: readonly string[], rows: Iterable<Row>, format: Format): Promise<void> {
  if (format === 'json') return await printJson(columns, rows);
  let lineOf: ((row: Row) => string) | undefined;
  for (const some of inChunks(rows)) {
    const lines = lineOf === undefined ? [columns, ...some] : some;
    lineOf ??= format === 'csv' ? csvLine : tableLines(lines);
    if (lines.length > 0) await printLine(lines.map(lineOf).join('\n'));
  }
}

/** The last one may be empty. */
function* inChunks(rows: Iterable<Row>): Generator<readonly Row[]> {
  let [chunk, chars]: [Row[], number] = [[], 0];
  for (const row of rows) {
    if (chunk.length === ROWS_AT_ONCE || chars > CHARS_AT_ONCE) {
      yield chunk;
      [chunk, chars] = [[], 0];
    }
    chunk.push(row);
    const size = row.reduce(plusLength, 0);
    if (size > ROW_BYTES_MAX) throw new RangeError(`a row has more than ${ROW_BYTES_MAX >> 20} MiB: select less`);
    chars += size;
  }
  yield chunk;
}

function tableLines(first: readonly Row[]): (row: Row) => string {
  const cellsOf = (row: Row) => row.map((cell) => (cell === null ? '-' : printable(textOf(cell))));
  const shown = first.map(cellsOf);
  const widths = (shown[0] ?? []).map((_, at) => Math.max(...shown.map((cells) => cells[at]?.length ?? 0)));
  return (row) =>
    cellsOf(row)
      .map((cell, at) => cell.padEnd(Math.min(widths[at] ?? 0, PADDED_CHARS_MAX)))
      .join('  ')
      .trimEnd();
}

function csvLine(row: Row): string {
  const cells = row.map((cell) => {
    if (typeof cell !== 'string') return cell === null ? '' : textOf(cell);
    // A spreadsheet would run such a text as a formula. Source: OWASP, "CSV Injection".
    const text = /^(?:\s*[=+@-]|[\t\r])/.test(cell) && !NUMBER.test(cell) ? `'${cell}` : cell;
    const shown = process.stdout.isTTY ? printable(text) : text;
    return /^$|[",;\t\r\n]/.test(shown) ? `"${shown.replaceAll('"', '""')}"` : shown;
  });
  return cells.join(',');
}

async function printJson(columns: readonly string[], rows: Iterable<Row>): Promise<void> {
  // A parser would keep only one of two members with the same name.
  const names = columns.map((name, at) => {
    const earlier = columns.slice(0, at).filter((one) => one === name).length;
    return jsonOf(earlier === 0 ? name : `${name}:${earlier}`);
  });
  const objectOf = (row: Row) => `{${row.map((cell, at) => `${names[at]}:${jsonOf(cell)}`).join(',')}}`;
  let held: string | null = null;
  for (const some of inChunks(rows)) {
    if (held !== null) await printLine(`${held},`);
    held = (held === null ? '[' : '') + some.map(objectOf).join(',\n');
  }
  await printLine(`${held}]`);
}

function jsonOf(cell: unknown): string {
  if (cell === Infinity || cell === -Infinity) return cell > 0 ? '9e999' : '-9e999';
  // The escapes of `printable` are JSON's too.
  return typeof cell === 'string' || cell instanceof Uint8Array
    ? printable(JSON.stringify(textOf(cell)))
    : String(cell);
}

function textOf(cell: unknown): string {
  return cell instanceof Uint8Array ? Buffer.from(cell).toString('hex') : String(cell);
}
