/**
 * The SQL that creates a table, its indexes and its summaries.
 *
 * A row from a topic has its event's place as its rowid, `partition << 53 | offset`. So retention deletes a range, and the table needs
 * no column for that. `vacuum` keeps the rowids of a table that has an index, and each of ours has one on its key.
 */

import { DECLARED_TYPES, quoted } from '../../kit/sql/columns.ts';
import { builtInName, columnsOfSummary, type SummarySpec, type TableColumn, type TableSpec } from './spec.ts';

/** The partition and the offset fill the 63 bits of a rowid. */
export const PARTITIONS_MAX = 1024;
export const ROWID_OF_PLACE = '(? << 53 | ?)';
export const PARTITION_OF_ROW = '(_rowid_ >> 53)';
export const OFFSET_OF_ROW = '(_rowid_ & 0x1fffffffffffff)';

/** An index or a summary. It is made from the table's rows, so a new one needs no reading. */
export interface Derived {
  readonly create: string;
  readonly drop: string;
}

/** Rows that were made with another text are outdated. */
export function shapeOf({ kind, source, columns }: TableSpec): string {
  return JSON.stringify({ kind, source, columns });
}

export function createTable(spec: TableSpec): string {
  const { name, kind, columns } = spec;
  const identity = kind === 'history' ? (['key', 'start', 'end'] as const) : (['key'] as const);
  const keys = identity.map((builtIn) => builtInName(spec, builtIn));
  const invalid = quoted(builtInName(spec, 'invalid'));
  return `create table ${quoted(name)} (${declared(columns)});
    create ${kind === 'all' ? '' : 'unique'} index ${quoted(`_${name} key`)} on ${quoted(name)} (${listed(keys)});
    create index ${quoted(`_${name} invalid`)} on ${quoted(name)} (${invalid}) where ${invalid} is not null`;
}

/** During a build, there are only empty summaries, so that statements compile. Filling all at the end is faster. */
export function derivedOf(spec: TableSpec, stage: 'building' | 'built'): readonly Derived[] {
  const summaries = spec.summaries.map((summary) => {
    const table = `create table ${quoted(summary.name)} (${declared(columnsOfSummary(summary))})`;
    const triggers = ['insert', 'delete'].map((act) => `drop trigger if exists ${triggerName(summary, act)}`);
    return {
      create: stage === 'building' ? table : `${table}; ${keepSummary(spec.name, summary)}`,
      drop: [...triggers, `drop table if exists ${quoted(summary.name)}`].join('; '),
    };
  });
  const indexes = [...new Set(spec.indexes.map(listed))].map((columns) => {
    const index = quoted(`_${spec.name} (${columns})`);
    return {
      create: `create index ${index} on ${quoted(spec.name)} (${columns})`,
      drop: `drop index if exists ${index}`,
    };
  });
  return stage === 'building' ? summaries : [...indexes, ...summaries];
}

/** The writer never updates a row: it deletes it, and inserts the new one. `is` finds a group of NULLs, which `=` would not. */
function keepSummary(tableName: string, summary: SummarySpec): string {
  const [table, target] = [quoted(tableName), quoted(summary.name)];
  const [by, sum] = [summary.by.map(({ name }) => quoted(name)), summary.sum];
  const inGroupOf = (row: string): string => by.map((name) => `${name} is ${row}.${name}`).join(' and ') || '1';
  const filled = [...by, 'count(*)', ...sum.flatMap((name) => [sumOf(quoted(name)), `count(${quoted(name)})`])];
  const empty = [...by.map((name) => `new.${name}`), '0', ...sum.flatMap(() => ['null', '0'])];
  const update = (row: 'new' | 'old', sign: '+' | '-'): string => {
    const sums = sum.map((name) => {
      const [total, count, value] = [quoted(name), quoted(`${name}_count`), `${row}.${quoted(name)}`];
      const [nextTotal, nextCount] = [
        `coalesce(${total}, 0) ${sign} ${value}`,
        `${count} ${sign} (${value} is not null)`,
      ];
      // Beyond 64 bits, SQLite continues with a real, which would drift.
      const again = `(select ${sumOf(total)} from ${table} where ${inGroupOf(row)})`;
      return `${count} = ${nextCount}, ${total} = case when ${value} is null then ${total} when ${nextCount} = 0 then null
        when typeof(${nextTotal}) = 'integer' then ${nextTotal} else ${again} end`;
    });
    return `update ${target} set ${[`count = count ${sign} 1`, ...sums].join(', ')} where ${inGroupOf(row)}`;
  };
  return `insert into ${target} select ${filled.join(', ')} from ${table} group by ${by.join(', ') || 'null'};
    ${by.length === 0 ? '' : `create index ${quoted(`_${summary.name} by`)} on ${target} (${by.join(', ')});`}
    create trigger ${triggerName(summary, 'insert')} after insert on ${table} begin
      insert into ${target} select ${empty.join(', ')} where not exists (select 1 from ${target} where ${inGroupOf('new')});
      ${update('new', '+')};
    end;
    create trigger ${triggerName(summary, 'delete')} after delete on ${table} begin
      ${update('old', '-')};
      delete from ${target} where ${inGroupOf('old')} and count = 0;
    end`;
}

/** `sum` alone would fail beyond 64 bits, and one such group must not stop the table. */
function sumOf(column: string): string {
  return `sum(${column} / 0x100000000) * 0x100000000 + sum(${column} % 0x100000000)`;
}

function triggerName({ name }: SummarySpec, act: string): string {
  return quoted(`_${name} ${act}`);
}

function declared(columns: readonly TableColumn[]): string {
  return columns.map(({ name, type }) => `${quoted(name)} ${DECLARED_TYPES[type]}`).join(', ');
}

function listed(names: readonly string[]): string {
  return names.map(quoted).join(', ');
}
