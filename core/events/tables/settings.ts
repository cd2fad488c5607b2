/** How you write a SQL table, in `defineTable` and in the rc file. spec.ts completes and checks it. */

import { derived, type Field, list, oneOf, record, text, textLike, type Written, written } from '../../kit/fields.ts';
import { propertiesOf } from '../../kit/properties.ts';
import type { ColumnType } from '../../kit/sql/columns.ts';
import type { StandardSchema } from '../../kit/standard-schema.ts';

export const COLUMN_TYPES = ['text', 'integer', 'real', 'boolean', 'time', 'json'] as const satisfies ColumnType[];

/** Names that begin with an underscore are ours, and those with `sqlite_` are SQLite's. */
export const tableName = () =>
  textLike({
    expected: 'a name of letters, digits and _ that begins with a letter, and not with sqlite_',
    pattern: /^(?![Ss][Qq][Ll][Ii][Tt][Ee]_)[A-Za-z]\w*$/,
  });

export const COLUMN_SETTINGS = {
  /** A `time` takes RFC 3339 with an offset, or milliseconds, and is text in UTC. A value that does not fit is NULL. */
  type: oneOf(COLUMN_TYPES),
  /** The field of the value, such as `address.city`, or `$` for the whole value. Default: the field with the column's name. */
  of: derived(text()),
  /** An SQL expression over the other columns, instead of a field. */
  as: derived(text()),
};

export const SUMMARY_SETTINGS = {
  /** The columns to group by. The summary has a row for each group, with these columns and `count`. */
  by: list(text()),
  /** Integer columns. The summary has the sum of each, and as `<name>_count` how many rows have a value. */
  sum: list(text()),
};

export type ColumnSettings = ColumnType | Written<typeof COLUMN_SETTINGS>;

function column(): Field<ColumnSettings> {
  const [short, long] = [oneOf(COLUMN_TYPES), written(COLUMN_SETTINGS)];
  return {
    expected: `${short.expected}, or an object`,
    schema: (annotate) => ({ anyOf: [short.schema?.(annotate), long.schema?.(annotate)] }),
    read: (value, path, issues) => (typeof value === 'object' ? long : short).read(value, path, issues),
  };
}

export const TABLE_SETTINGS = {
  /**
   * With `rows`, a topic. Without, a handler with state, a kept table such as `site/days`, or its history, `site/days:history`.
   * Default: the topic with the table's name.
   */
  from: derived(
    textLike({
      expected: 'the name of a topic, a pipeline or a kept table',
      pattern: /^[\w.-]+(\/[\w.-]+)?(:history)?$/,
    }),
  ),
  /** For a topic. `all`: a row for each stored event. `latest`: a row for each key, from its last event, which `null` deletes. */
  rows: derived(oneOf(['all', 'latest'])),
  /** The types of the columns, by their names. Default: the fields of the topic's schema. */
  columns: derived(record(column(), textLike({ expected: 'the name of a column', pattern: /^[^\0\r\n]+$/ }))),
  /** Each is a list of columns. `key` always has an index. */
  indexes: list(list(text())),
  /** Tables of counts and sums that follow each change, by their names. Reading one takes no longer as the table grows. */
  summaries: record(written(SUMMARY_SETTINGS), tableName()),
};

/** The schema of a typed topic. A symbol survives copies, and is neither printed nor stored. */
export const TOPIC_SCHEMA: unique symbol = Symbol.for('threadkeeper.topicSchema');

export interface TableSettings extends Written<typeof TABLE_SETTINGS> {
  readonly [TOPIC_SCHEMA]?: StandardSchema;
}

export function tableSettings(): Field<TableSettings> {
  const plain = written(TABLE_SETTINGS);
  return {
    ...plain,
    read(value, path, issues) {
      const read = plain.read(value, path, issues);
      // Only `defineTable` sets it.
      const schema = propertiesOf(value)[TOPIC_SCHEMA] as StandardSchema | undefined;
      return read === undefined || schema === undefined ? read : { ...read, [TOPIC_SCHEMA]: schema };
    },
  };
}

/** The topics that tables read, each with the name of such a table. */
export function topicsOfTables(
  tables: Readonly<Record<string, TableSettings>> = {},
  kind?: 'latest',
): ReadonlyMap<string, string> {
  const readers = Object.entries(tables).filter(([, { rows }]) => rows !== undefined && rows === (kind ?? rows));
  return new Map(readers.map(([name, { from = name }]) => [from, name]));
}
