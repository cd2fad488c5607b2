/** `defineTable`. A definition is plain data, which an app adds to the section `tables` of its configuration. */

import { columnsIn, jsonSchemaOf } from '../events/tables/schema-columns.ts';
import {
  TABLE_SETTINGS,
  type TableSettings,
  TOPIC_SCHEMA,
  tableName,
  tableSettings,
} from '../events/tables/settings.ts';
import { CHOOSE_ROWS, specOf } from '../events/tables/spec.ts';
import { checkOptionNames } from '../kit/option-names.ts';
import { propertiesOf } from '../kit/properties.ts';
import type { ColumnType } from '../kit/sql/columns.ts';
import type { StandardIssue } from '../kit/standard-schema.ts';
import type { Plugin } from './define.ts';
import { faultsOf, isTopicDefinition, type TopicDefinition } from './topic-definition.ts';

/** The options of `defineTable`. */
export interface TableOptions {
  /**
   * With `rows`, a topic, typed or by name. Without, a handler with state, a kept table, or the history of one, as in
   * `'site/days:history'`. Default: the topic with the table's name. A missing topic is created.
   */
  readonly from?: string | TopicDefinition | Pick<Plugin, 'name' | 'apply'> | undefined;
  /**
   * For a topic. `all`: a row for each stored event. `latest`: a row for each key, from its last stored event. The data `null` deletes
   * that row. `latest` needs a topic without retention, and events with keys.
   */
  readonly rows?: 'all' | 'latest' | undefined;
  /**
   * Each is the field of the value that has its name, the field `of`, such as `address.city` or `$` for the whole value, or the SQL
   * expression `as` over the other columns. A value that does not fit is NULL, and the column `invalid` then names its column.
   * Default: the fields of the topic's schema.
   */
  readonly columns?:
    | Readonly<Record<string, ColumnType | { readonly type: ColumnType; readonly of?: string; readonly as?: string }>>
    | undefined;
  /** Each is a list of columns. `key` always has an index. */
  readonly indexes?: readonly (readonly string[])[] | undefined;
  /**
   * Each is a table of its own, with the columns of `by`, `count`, and for each integer column of `sum` its sum and `<name>_count`.
   * It follows each change, so reading it takes no longer as the table grows.
   */
  readonly summaries?:
    | Readonly<Record<string, { readonly by?: readonly string[]; readonly sum?: readonly string[] }>>
    | undefined;
}

/** A SQL table, as `defineTable` returns it. */
export interface TableDefinition extends Omit<TableOptions, 'from'> {
  readonly name: string;
  readonly from?: string | undefined;
}

/**
 * Defines a SQL table: an index of a topic, or of the state of keys, that `app.query` and `app.query$` read. List it in the `tables` of
 * `defineApp`. It holds nothing that its source lacks, so a changed definition just builds it again.
 *
 *     const flights = defineTable('flights', { rows: 'latest', columns: { carrier: 'text', delay: 'integer' } });
 *
 * Beside your columns, it has `key` and `invalid`. A topic adds `time`, and with `rows: 'all'` also `type`, `id`, `partition` and
 * `offset`. State adds `partial`, and a history also `start` and `end`. If you take such a name, ours begins with an underscore.
 * @throws TypeError for invalid options
 */
export function defineTable(name: string, options: TableOptions): TableDefinition {
  checkOptionNames('defineTable', options, Object.keys(TABLE_SETTINGS));
  const { from, rows, columns } = options ?? {};
  const schema = isTopicDefinition(from) ? from.schema : undefined;
  const given = {
    ...options,
    from: propertiesOf(from).name ?? from,
    columns: columns ?? (schema && columnsIn(jsonSchemaOf(schema))),
    [TOPIC_SCHEMA]: schema,
  };
  const issues: StandardIssue[] = [];
  tableName().read(name, ['name'], issues);
  const settings = tableSettings().read(given, [], issues) ?? {};
  const report = (key: string, expected: string, found: string): void =>
    void issues.push({ path: [key], message: `expected ${expected}, found ${found}` });
  if (schema !== undefined && rows === undefined) report('rows', CHOOSE_ROWS, 'nothing');
  // Without them, the schema in the rc file may still give the columns.
  if (issues.length === 0 && settings.columns !== undefined) specOf(name, settings, report);
  if (issues.length > 0) throw new TypeError(`table ${faultsOf(String(name), issues).join('; ')}`);
  // The fields have checked what the two types spell differently.
  return Object.freeze({ name, ...settings }) as TableDefinition;
}

/** Definitions in the form of the section `tables`. @throws TypeError */
export function sectionOfTables(given: unknown, call: string): Readonly<Record<string, TableSettings>> {
  if (!Array.isArray(given)) throw new TypeError(`${call}: expected a list as tables`);
  const entries = given.map((table: unknown, at) => {
    const { name, ...settings } = propertiesOf(table);
    if (typeof name !== 'string' || 'apply' in settings || 'schema' in settings)
      throw new TypeError(`${call}: tables[${at}]: expected what defineTable returns`);
    if (given.findIndex((other) => propertiesOf(other).name === name) < at)
      throw new TypeError(`${call}: two tables have the name ${name}`);
    return [name, settings];
  });
  return Object.fromEntries(entries);
}
