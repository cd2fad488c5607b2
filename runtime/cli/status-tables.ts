/** The SQL tables and their dearest statements in `threadkeeper status`. */

import { sizeText } from '../../core/events/disk/disk-text.ts';
import type { TableStatus, TablesStatus } from '../../core/events/tables/status.ts';
import { formatTable } from './base/printing.ts';

/** No lines without tables. */
export function formatSqlTables({ tables = [] }: TablesStatus): readonly string[] {
  const cells = tables.map((one) => [one.name, stateOf(one), one.rows, sizeText(one.bytes), one.lag].map(String));
  return cells.length === 0 ? [] : [formatTable(['table', 'state', 'rows', 'size', 'lag'], cells)];
}

export function formatStatements({ statements = [] }: TablesStatus): readonly string[] {
  const cells = statements.map(({ runs, totalMs, maxMs, sql }) => [
    String(runs),
    totalMs.toFixed(1),
    maxMs.toFixed(1),
    sql,
  ]);
  return cells.length === 0 ? [] : [formatTable(['runs', 'total ms', 'max ms', 'statement'], cells)];
}

function stateOf({ state, progress }: TableStatus): string {
  return state === 'building' && progress?.total
    ? `building, ${Math.floor((100 * progress.done) / progress.total)}%`
    : state;
}
