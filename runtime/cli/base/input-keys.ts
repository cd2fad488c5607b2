/**
 * Reads a list of keys as people save it: one per line, a column of a table, a JSON list, or the lines of `export-state`.
 * The keys are about to be erased, so it refuses whatever could mean two things.
 */

import { createReadStream } from 'node:fs';
import { parse } from 'csv-parse/sync';
import { isRecord } from '../../../core/events/envelope/envelope.ts';
import { messageOf } from '../../../core/kit/errors.ts';
import { parseJson } from '../../../core/kit/json-text.ts';
import { decodeText } from '../../../core/kit/saved-text.ts';
import { UsageError } from './asking.ts';
import { printable } from './printing.ts';

const FILE_MIB_MAX = 16;
const DELIMITERS = [',', ';', '\t'];
/** A table's header may follow a title. */
const HEADER_LINES_MAX = 20;
const BEGINS_AS_JSON = /^\s*(\{\s*"|\[\s*["{\d\]-])/;
const ROUNDED = /^\d[.,]\d+E\+\d+$/i;

/** @param file  `-` is stdin  @throws UsageError */
export async function readKeys(file: string, column: string | undefined): Promise<readonly string[]> {
  try {
    const chunks: Buffer[] = [];
    let bytes = 0;
    for await (const chunk of file === '-' ? process.stdin : createReadStream(file)) {
      bytes += chunk.length;
      if (bytes > FILE_MIB_MAX << 20) throw new RangeError(`it has more than ${FILE_MIB_MAX} MiB: split it`);
      chunks.push(chunk);
    }
    return keysIn(Buffer.concat(chunks), column);
  } catch (error) {
    const why = printable(messageOf(error).slice(0, 500));
    throw new UsageError(`cannot read keys from ${file === '-' ? 'stdin' : file}: ${why}`);
  }
}

/** @param column  the name of a table's column, or of the field in JSON objects */
export function keysIn(bytes: Uint8Array, column?: string): readonly string[] {
  const text = decodeText(bytes).replace(/\r\n?/g, '\n');
  if (BEGINS_AS_JSON.test(text)) return jsonItems(text).map((item, at) => keyOfItem(item, at + 1, column ?? 'key'));
  // Excel's hint at the delimiter.
  const table = text.replace(/^sep=.(?=\n)/, '');
  const keys = column === undefined ? keysInLines(table) : keysInColumn(table, column);
  const rounded = keys.find((key) => ROUNDED.test(key));
  if (rounded === undefined) return keys;
  throw new TypeError(`a spreadsheet has rounded ${rounded}: format the column as text, and fill it again`);
}

function jsonItems(text: string): readonly unknown[] {
  if (!/^\s*\{.*\}\s*\n/.test(text)) return [parseJson(text)].flat();
  return text.split('\n').flatMap((line, at) => (line.trim() === '' ? [] : [parseJson(line, at + 1)]));
}

function keyOfItem(item: unknown, number: number, field: string): string {
  const key = isRecord(item) ? item[field] : item;
  if ((typeof key === 'string' && key !== '') || Number.isInteger(key)) return String(key);
  throw new TypeError(`item ${number} is neither a key nor an object with one in the field ${field} (see --column)`);
}

function keysInLines(text: string): readonly string[] {
  return keysInRows(text, DELIMITERS, (cells, line) => {
    const [key, other] = cells.filter((cell) => cell !== '');
    if (other === undefined && !key?.includes('\n')) return key;
    throw new TypeError(
      `line ${line} has several values: choose a column with --column NAME, or put the key in double quotes`,
    );
  });
}

function keysInColumn(text: string, column: string): readonly string[] {
  const isName = (cell: string): boolean => cell.replaceAll('"', '').trim().toLowerCase() === column.toLowerCase();
  for (const [at, header] of text.split('\n', HEADER_LINES_MAX).entries()) {
    const delimiter = [...DELIMITERS, '|'].find((one) => header.split(one).some(isName));
    if (delimiter === undefined) continue;
    let names: readonly string[] = [];
    return keysInRows(text, [delimiter], (cells, line) => {
      if (line === at + 1) names = cells;
      if (line <= at + 1) return undefined;
      if (cells.slice(names.length).some((cell) => cell !== ''))
        throw new TypeError(`line ${line} has more values than the header`);
      return cells[names.findIndex(isName)];
    });
  }
  throw new TypeError(`it has no header with the column ${column}`);
}

function keysInRows(
  text: string,
  delimiter: string[],
  keyOf: (cells: readonly string[], line: number) => string | undefined,
): readonly string[] {
  const keys: string[] = [];
  const take = (cells: string[], { lines }: { readonly lines: number }): null => {
    const key = keyOf(cells, lines);
    if (key) keys.push(key);
    return null;
  };
  const relaxed = { trim: true, relax_quotes: true, relax_column_count: true, skip_empty_lines: true };
  parse(text, { ...relaxed, delimiter, on_record: take });
  return keys;
}
