/**
 * Runs one statement. SQLite's own errors say which tables it names, so we parse no `from`. Topics are copied last, so that a mistake
 * shows before a long copy.
 *
 * It handles no signal: a handler would run only after the statement, and Ctrl-C has to end that at once.
 */

import type { EventSelection } from '../../../core/events/envelope/event-selection.ts';
import { messageOf } from '../../../core/kit/errors.ts';
import { nearestNames } from '../../../core/kit/nearest-name.ts';
import { resultCodeOf } from '../../events/store/sqlite-errors.ts';
import type { AdminClient } from '../../kit/admin/admin-client.ts';
import { UsageError } from '../base/asking.ts';
import { Copies } from './copies.ts';
import { choiceOf, type NamedSource, type Names, quoted } from './names.ts';
import type { Row } from './results.ts';
import { COLUMNS, openRows, type RowPage } from './rows.ts';
import { termsOfSelect } from './statement.ts';
import { withRightTimes } from './time-comparisons.ts';

/** SQLite's primary result code for a mistake in a statement. */
const SQL_ERROR = 1;

export interface App {
  readonly client: AdminClient;
  readonly names: Names;
  readonly times: EventSelection;
}

interface Named {
  readonly source: NamedSource;
  /** Null once they are copied. */
  pages: AsyncIterable<RowPage> | null;
  columns: readonly string[];
}

/** @throws UsageError for a mistake in the statement */
export async function select(sql: string, app: App): Promise<{ columns: readonly string[]; rows: Iterable<Row> }> {
  const terms = termsOfSelect(sql);
  const copies = new Copies();
  const named: Named[] = [];
  const copy = async (some: readonly Named[]): Promise<void> => {
    for (const one of some) {
      if (one.pages !== null) one.columns = (await copies.fill(one.source, one.pages)).columns;
      one.pages = null;
    }
  };
  for (let mistake = mistakeIn(sql, copies); mistake !== null; mistake = mistakeIn(sql, copies)) {
    const [, missing] = /^no such table: (.+)$/s.exec(mistake) ?? [];
    // A table's columns are known only from its values.
    const unknown = named.filter(({ source, pages }) => source.kind !== 'topic' && pages !== null);
    const source = missing === undefined ? null : sourceOf(missing, sql, app.names);
    if (source !== null && !named.some((one) => one.source === source)) {
      copies.create(source);
      named.push({ source, pages: await openRows(app.client, source, app.times), columns: COLUMNS[source.kind] });
    } else if (unknown.length > 0) await copy(unknown);
    else throw new UsageError(mistake + adviceOn(mistake, { sql, named, names: app.names }));
  }
  await copy(named);
  // The new columns may have made a name ambiguous.
  const mistake = mistakeIn(sql, copies);
  if (mistake !== null) throw new UsageError(mistake);
  const { database } = copies;
  database.exec('pragma query_only = on');
  const columns = database.prepare(sql).columns();
  // Each row is a list, because two columns may have one name. Integers are bigints, because they may have 64 bits.
  const rows: Iterable<unknown> = database
    .prepare(withRightTimes(sql, terms), { returnArrays: true, readBigInts: true })
    .iterate();
  return { columns: columns.map(({ name }) => name), rows: rows as Iterable<readonly unknown[]> };
}

function mistakeIn(sql: string, { database }: Copies): string | null {
  try {
    database.prepare(sql);
    return null;
  } catch (error) {
    if (resultCodeOf(error) !== SQL_ERROR) throw error;
    return messageOf(error);
  }
}

/** SQLite takes `orders.paid` for a table of the database `orders`. */
function sourceOf(name: string, sql: string, names: Names): NamedSource | null {
  return name.includes('.') && names.unquotedIn(sql) === name && !sql.includes(quoted(name)) ? null : names.find(name);
}

function adviceOn(
  mistake: string,
  { sql, named, names }: { readonly sql: string; readonly named: readonly Named[]; readonly names: Names },
): string {
  const [, column] = /^no such column: "?(?:\w+\.)?([^"]+)/.exec(mistake) ?? [];
  if (column === undefined) {
    const unquoted = names.unquotedIn(sql);
    if (unquoted !== null) return `. Put the name in double quotes: ${quoted(unquoted)}`;
    const [, word] = /^near "(\w+)": syntax error/.exec(mistake) ?? [];
    return word === undefined ? '' : `. If ${word} is a name, put it in double quotes`;
  }
  const columns = [...new Set(named.flatMap((one) => one.columns))];
  const near = nearestNames(column, columns).filter((name) => name !== column);
  if (near.length > 0) return `. Did you mean ${choiceOf(near)}?`;
  const holders = ['data', 'value'].filter((name) => columns.includes(name)).map((name) => `${name}->>'${column}'`);
  return holders.length === 0
    ? ''
    : `. The columns are ${columns.join(', ')}. For a field, write ${holders.join(' or ')}`;
}
