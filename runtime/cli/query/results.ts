/** Prints the rows of a statement as a table, as CSV or as JSON. It holds only a few at a time. */

import { printable, printLine } from '../base/printing.ts';

export type Format = 'table' | 'csv' | 'json';
export type Row = readonly unknown[];

/** A table's columns are as wide as these first rows need. */
const ROWS_AT_ONCE = 1000;
const CHARS_AT_ONCE = 1 << 20;
/** One long cell must not widen all rows. */
const PADDED_CHARS_MAX = 300;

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
    for (const cell of row) chars += typeof cell === 'string' ? cell.length : 0;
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
    const text = /^(?:\s*[=+@-]|[\t\r])/.test(cell) ? `'${cell}` : cell;
    const shown = process.stdout.isTTY ? printable(text) : text;
    return /^$|[",;\t\r\n]/.test(shown) ? `"${shown.replaceAll('"', '""')}"` : shown;
  });
  return cells.join(',');
}

async function printJson(columns: readonly string[], rows: Iterable<Row>): Promise<void> {
  // A parser would keep only one of two members with the same name.
  const names = columns.map((name, at) => {
    const earlier = columns.slice(0, at).filter((one) => one === name).length;
    return JSON.stringify(earlier === 0 ? name : `${name}:${earlier}`);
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
  return typeof cell === 'string' || cell instanceof Uint8Array ? JSON.stringify(textOf(cell)) : String(cell);
}

function textOf(cell: unknown): string {
  return cell instanceof Uint8Array ? Buffer.from(cell).toString('hex') : String(cell);
}
