/** Completes a table's settings to what the writer needs: its source, all its columns in order, its indexes and its summaries. */

import { nearestName } from '../../kit/nearest-name.ts';
import { type ColumnType, foldedName } from '../../kit/sql/columns.ts';
import type { ColumnSettings, TableSettings } from './settings.ts';

/** `state` is a handler's, or a kept table. */
export type TableKind = 'all' | 'latest' | 'state' | 'history';

const BUILT_IN_TYPES = {
  key: 'text',
  time: 'time',
  type: 'text',
  id: 'text',
  partition: 'integer',
  offset: 'integer',
  start: 'time',
  end: 'time',
  partial: 'boolean',
  invalid: 'text',
} as const satisfies Record<string, ColumnType>;

export type BuiltIn = keyof typeof BUILT_IN_TYPES;

/** They follow `key` and the table's own columns. */
const LAST_COLUMNS: Readonly<Record<TableKind, readonly BuiltIn[]>> = {
  all: ['time', 'type', 'id', 'partition', 'offset', 'invalid'],
  latest: ['time', 'invalid'],
  state: ['partial', 'invalid'],
  history: ['start', 'end', 'partial', 'invalid'],
};

/** A column of a SQL table or of a summary. */
export interface TableColumn {
  readonly name: string;
  readonly type: ColumnType;
}

/** It has one of the three. */
export interface ColumnSpec extends TableColumn {
  /** The path of its field. Empty for the whole value. */
  readonly path?: readonly string[];
  readonly as?: string;
  readonly builtIn?: BuiltIn;
}

export interface SummarySpec {
  readonly name: string;
  readonly by: readonly TableColumn[];
  readonly sum: readonly string[];
}

export interface TableSpec {
  readonly name: string;
  readonly kind: TableKind;
  /** A topic, a pipeline, or a kept table. */
  readonly source: string;
  readonly columns: readonly ColumnSpec[];
  readonly indexes: readonly (readonly string[])[];
  readonly summaries: readonly SummarySpec[];
}

/** `key` begins at the table's settings. */
export type Report = (key: string, expected: string, found: string) => void;

const HISTORY = ':history';
export const CHOOSE_ROWS = '"all" for a row for each event, or "latest" for a row for each key';

/** It leaves out what it reports. */
export function specOf(name: string, settings: TableSettings, report: Report = () => {}): TableSpec {
  const { from = name, rows } = settings;
  const kind = rows ?? (from.endsWith(HISTORY) ? 'history' : 'state');
  if (rows === undefined && settings.from === undefined) report('rows', CHOOSE_ROWS, 'nothing');
  if (rows !== undefined && /[/:]/.test(from)) report('rows', `nothing, because ${from} is no topic`, rows);
  const columns = columnsOf(settings, kind, report);
  const find = (key: string, wanted: string): readonly ColumnSpec[] => {
    const found = columns.find((column) => foldedName(column.name) === foldedName(wanted));
    if (found !== undefined) return [found];
    const names = columns.map((column) => column.name);
    const near = nearestName(wanted, names);
    report(key, near === null ? `one of the columns ${names.join(', ')}` : `a column (did you mean ${near}?)`, wanted);
    return [];
  };
  const indexes = (settings.indexes ?? []).map((index, at) => {
    if (index.length === 0) report(`indexes[${at}]`, 'at least one column', 'none');
    return index.flatMap((one) => find(`indexes[${at}]`, one)).map((column) => column.name);
  });
  const summaries = Object.entries(settings.summaries ?? {}).map(([summary, { by = [], sum = [] }]) => {
    const key = `summaries.${summary}`;
    const columnsIn = (part: string, names: readonly string[]) => names.flatMap((one) => find(`${key}.${part}`, one));
    return summaryOf(summary, { by: columnsIn('by', by), sum: columnsIn('sum', sum) }, report);
  });
  return {
    name,
    kind,
    source: kind === 'history' ? from.slice(0, -HISTORY.length) : from,
    columns,
    indexes,
    summaries,
  };
}

function columnsOf({ columns = {} }: TableSettings, kind: TableKind, report: Report): readonly ColumnSpec[] {
  const own = Object.entries(columns).map(([name, column]) => columnOf(name, column, report));
  const taken = new Set(own.map(({ name }) => foldedName(name)));
  const ours = (builtIn: BuiltIn): ColumnSpec => ({
    name: taken.has(builtIn) ? `_${builtIn}` : builtIn,
    type: BUILT_IN_TYPES[builtIn],
    builtIn,
  });
  const all = [ours('key'), ...own, ...LAST_COLUMNS[kind].map(ours)];
  const twice = repeatedIn(['_rowid_', ...all.map(({ name }) => name)]);
  if (twice !== undefined) report('columns', 'names that differ by more than case, also from built-in ones', twice);
  return all;
}

function columnOf(name: string, column: ColumnSettings, report: Report): ColumnSpec {
  const { type = 'text', of, as } = typeof column === 'string' ? { type: column } : column;
  if (of !== undefined && as !== undefined) report(`columns.${name}`, 'either "of" or "as"', 'both');
  if (as !== undefined) return { name, type, as };
  return { name, type, path: of === undefined ? [name] : of.split('.').slice(/^\$(\.|$)/.test(of) ? 1 : 0) };
}

function summaryOf(
  name: string,
  { by, sum }: Record<'by' | 'sum', readonly ColumnSpec[]>,
  report: Report,
): SummarySpec {
  for (const column of sum.filter(({ type }) => type !== 'integer')) {
    const advice = column.type === 'real' ? ', because a sum of reals would drift: store cents, for example' : '';
    report(`summaries.${name}.sum`, `integer columns${advice}`, `the ${column.type} column ${column.name}`);
  }
  const summary = { name, by: by.map(({ name, type }) => ({ name, type })), sum: sum.map((column) => column.name) };
  const twice = repeatedIn(columnsOfSummary(summary).map((column) => column.name));
  if (twice !== undefined) report(`summaries.${name}`, 'columns with different names', `two named ${twice}`);
  return summary;
}

export function columnsOfSummary({ by, sum }: SummarySpec): readonly TableColumn[] {
  const numbers = ['count', ...sum.flatMap((name) => [name, `${name}_count`])];
  return [...by, ...numbers.map((name) => ({ name, type: 'integer' as const }))];
}

/** The first name that SQLite would take for an earlier one. */
export function repeatedIn(names: readonly string[]): string | undefined {
  const folded = names.map(foldedName);
  return names.find((name, at) => folded.indexOf(foldedName(name)) < at);
}

/** Such as `_key`, if the table has a `key` of its own. */
export function builtInName({ columns }: TableSpec, builtIn: BuiltIn): string {
  return columns.find((column) => column.builtIn === builtIn)?.name ?? builtIn;
}

/** As you write it in `from`. */
export function sourceText({ kind, source }: TableSpec): string {
  return kind === 'history' ? source + HISTORY : source;
}

export function readsTopic({ kind }: TableSpec): boolean {
  return kind === 'all' || kind === 'latest';
}
