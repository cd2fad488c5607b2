/** What commands and the web page ask of the SQL tables. Neither request takes SQL, so a read-only API has both. */

import { list, number, text } from '../../../../core/kit/fields.ts';
import { quoted } from '../../../../core/kit/sql/columns.ts';
import { type AdminRequestGroup, answered } from '../../../kit/admin/admin-requests.ts';
import { rowsOf } from '../../../kit/sql/answers.ts';
import { requestOf } from '../../../kit/sql/requests.ts';
import { QUERY_TIMEOUT_MS } from '../../../tables/calls.ts';
import type { Runtime } from '../../assembly/runtime.ts';
import { maybe } from '../../calls/operations/param-fields.ts';

const limit = number({ min: 1, max: 100, whole: true, otherwise: 20 });

export const TABLE_REQUESTS = {
  /** Waits until these tables or summaries have all earlier writes. */
  'tables.sync': answered('read', { names: maybe(list(text())) }, async ({ names }, { host }) => ({
    file: await host.tables.sync(names),
  })),
  'tables.rows': answered('read', { name: text(), limit }, (wanted, { host }) => firstRows(wanted, host)),
} satisfies AdminRequestGroup<Runtime>;

async function firstRows({ name, limit }: { readonly name: string; readonly limit: number }, { tables }: Runtime) {
  const entries = tables
    .status()
    .tables?.flatMap((table) => [table, ...table.summaries.map((one) => ({ ...table, ...one }))]);
  const found = entries?.find((one) => one.name === name);
  if (found === undefined) throw new RangeError(`there is no table ${name}`);
  if (found.state !== 'ready')
    throw new RangeError(`table ${name} is ${found.state}${found.problem ? `: ${found.problem}` : ''}`);
  const request = requestOf(`select * from ${quoted(name)} limit ?`, [limit]);
  const columns = found.columns.map((column) => column.name);
  const rows = rowsOf(await tables.query({ request, timeoutMs: QUERY_TIMEOUT_MS.default }));
  return {
    columns,
    rows: rows.map((row) => columns.map((one) => (typeof row[one] === 'bigint' ? String(row[one]) : row[one]))),
  };
}
