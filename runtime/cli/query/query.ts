/**
 * `threadkeeper query`: SQL over topics and tables. It reads declared tables in the app's file, and copies what else a statement names from
 * the running app. SQLite does the rest in this process, so Ctrl-C ends any statement.
 */

import { writtenName } from '../../../core/kit/sql/columns.ts';
import type { AdminClient } from '../../kit/admin/admin-client.ts';
import { type AskFlags, ask, asking, UsageError } from '../base/asking.ts';
import { ExitCode } from '../base/exit-code.ts';
import { withDiskAdvice } from './copies.ts';
import { Fields } from './fields.ts';
import { copyInto } from './into.ts';
import { type CopiedSource, isDeclared, type NamedSource, Names } from './names.ts';
import { type Format, printRows } from './results.ts';
import { COLUMNS, openRows } from './rows.ts';
import { type App, select } from './select.ts';
import type { Times } from './times.ts';

interface QueryFlags extends AskFlags, Times {
  readonly csv?: boolean;
  readonly into?: string;
}

/** @param words  a statement, or with `into` the names */
export async function runQuery(words: readonly string[], flags: QueryFlags): Promise<number> {
  const { into, since, until } = flags;
  const format: Format = flags.json ? 'json' : flags.csv ? 'csv' : 'table';
  return await asking(flags.clientPort, async (client) => {
    if (into !== undefined && words.length === 0) throw new UsageError('--into needs the names of topics or tables');
    if (into === undefined && words.length > 1) throw new UsageError('put the statement in quotes, as one argument');
    const names = new Names(await ask(client, 'query.sources'), await ask(client, 'tables.list'));
    const app: App = { client, names, times: { since, until } };
    const [sql] = words;
    try {
      if (into !== undefined) await printRows(['name', 'rows'], await copyInto(into, words, app), format);
      else if (sql === undefined) await printNames(app, format);
      else {
        const { columns, rows } = await select(sql, app);
        await printRows(columns, rows, format);
      }
    } catch (error) {
      throw withDiskAdvice(error, into ?? null);
    }
    return ExitCode.ok;
  });
}

async function printNames({ client, names }: App, format: Format): Promise<void> {
  const rows: string[][] = [];
  for (const source of names.all) {
    const { sqlName, kind } = source;
    const columns = await columnsOf(client, source);
    // Scripts read the other formats, so those keep the kind's short name.
    const title = format === 'table' ? [writtenName(sqlName), kind === 'table' ? 'kept table' : kind] : [sqlName, kind];
    rows.push([...title, columns.map(writtenName).join(', ')]);
  }
  await printRows(['name', 'kind', 'columns'], rows, format);
}

async function columnsOf(client: AdminClient, source: NamedSource): Promise<readonly string[]> {
  if (isDeclared(source)) return source.columns.map(({ name }) => name);
  return [...Object.keys(COLUMNS[source.kind]), ...(source.kind === 'topic' ? [] : await firstFields(client, source))];
}

/** Those of the first page. */
async function firstFields(client: AdminClient, source: CopiedSource): Promise<readonly string[]> {
  const fields = new Fields(source);
  for await (const { values } of await openRows(client, source, {})) {
    for (const value of values) fields.add(value);
    if (values.length > 0) break;
  }
  return [...fields.columns.keys()];
}
