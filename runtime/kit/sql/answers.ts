/** The result of a statement as one text. That is cheap to send to another thread or process, to bound, and to compare with the last. */

import type { ColumnType } from '../../../core/kit/sql/columns.ts';
import { QueryError } from '../../../core/kit/sql/query-error.ts';
import type { Select } from './sql-reader.ts';

export type SqlAnswer = string;

const ANSWER_ROWS_MAX = 100_000;
export const ANSWER_BYTES_MAX = 16 << 20;

/** What JSON has no form for. */
type Tagged = readonly ['bigint' | 'infinite' | 'bytes', string];
type SentCell = string | number | null | Tagged;

/** Runs the statement. @throws QueryError */
export function answerOf({ columns, rows }: Select): SqlAnswer {
  const twice = columns.find(({ name }, at) => columns.findIndex((other) => other.name === name) < at);
  if (twice !== undefined)
    throw new QueryError(`the result has two columns named ${twice.name}: list the columns, and rename one with "as"`);
  const lines = [JSON.stringify(columns)];
  let bytes = 0;
  for (const row of rows()) {
    // A row may have many cells of the largest size, which no string could hold together.
    if (bytes + row.reduce(plusLength, 0) > ANSWER_BYTES_MAX) throw tooLarge(`${ANSWER_BYTES_MAX >> 20} MiB`);
    if (lines.length > ANSWER_ROWS_MAX) throw tooLarge(`${ANSWER_ROWS_MAX.toLocaleString('en')} rows`);
    const line = JSON.stringify(row.map(sentCell));
    bytes += Buffer.byteLength(line);
    lines.push(line);
  }
  return `[${lines.join(',')}]`;
}

export function plusLength(sum: number, cell: unknown): number {
  return sum + (typeof cell === 'string' || cell instanceof Uint8Array ? cell.length : 0);
}

function tooLarge(bound: string): QueryError {
  return new QueryError(`the result has more than ${bound}: add a limit, or select less`);
}

function sentCell(cell: unknown): unknown {
  if (typeof cell === 'bigint') return Number.isSafeInteger(Number(cell)) ? Number(cell) : ['bigint', String(cell)];
  if (cell === Infinity || cell === -Infinity) return ['infinite', String(cell)];
  return cell instanceof Uint8Array ? ['bytes', cell.toBase64()] : cell;
}

/** Each call gives new objects. */
export function rowsOf(answer: SqlAnswer): Record<string, unknown>[] {
  const [columns, ...rows]: [Select['columns'], ...SentCell[][]] = JSON.parse(answer);
  // With its own member of that name, a row takes a column `__proto__` like any other.
  const empty = Object.fromEntries(columns.map(({ name }) => [name, null]));
  return rows.map((cells) => {
    const row: Record<string, unknown> = { ...empty };
    for (const [at, { name, type }] of columns.entries()) row[name] = valueOfCell(cells[at] ?? null, type);
    return row;
  });
}

function valueOfCell(cell: SentCell, type: ColumnType | null): unknown {
  if (typeof cell === 'string') return type === 'json' ? JSON.parse(cell) : cell;
  if (typeof cell === 'number') return type === 'boolean' ? cell !== 0 : cell;
  if (cell === null) return null;
  const [tag, text] = cell;
  if (tag === 'bytes') return Uint8Array.fromBase64(text);
  return tag === 'bigint' ? BigInt(text) : Number(text);
}
