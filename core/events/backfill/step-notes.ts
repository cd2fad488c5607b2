/**
 * What a partition's list of steps notes for backfills (plugins/streams/step-state.ts), and what `status` makes of it (E755).
 * Steps and tables go by the names of their steps.
 */

import { tableNameOf } from '../../kit/table-names.ts';
import type { Remark } from '../notices/remarks.ts';
import { type StepGraph, tablesIn } from './branch.ts';

const SHOWN_MS = 7 * 86_400_000;

export interface StepNotes {
  /** The tables that it has ever had. If absent, those without state are unknown. */
  readonly tables?: readonly string[];
  /** What a deploy has added after the partition's first event, in wall time. A backfill removes the note. */
  readonly added?: readonly (readonly [name: string, atMs: number])[];
  /** What a switch has begun to replace, and not finished. */
  readonly switching?: readonly string[];
}

/** A step counts as added only if it is so in each of these partitions. @returns by name, the earliest time */
export function addedInAll(partitions: readonly StepNotes[]): ReadonlyMap<string, number> {
  const all = partitions.map(({ added }) => new Map(added));
  const inAll = [...(all[0]?.keys() ?? [])].filter((name) => all.every((added) => added.has(name)));
  return new Map(inAll.map((name) => [name, Math.min(...all.map((added) => added.get(name) ?? 0))]));
}

interface Noted {
  readonly pipeline: string;
  readonly graph: StepGraph;
  readonly partitions: readonly StepNotes[];
}

/** Null unless a table lacks the past, because it or a step before it is new. */
export function lackedPast(noted: Noted, nowMs: number): Remark | null {
  const { pipeline, partitions } = noted;
  const recent = partitions.flatMap(({ added = [] }) => added.filter(([, atMs]) => nowMs - atMs < SHOWN_MS));
  const tables = tablesBehind(
    noted,
    recent.map(([name]) => name),
  );
  if (tables.length === 0) return null;
  const [subject, them] =
    tables.length === 1 ? [`table ${tables[0]} lacks`, 'it'] : [`tables ${tables.join(', ')} lack`, 'them'];
  return {
    code: 'lacks-past',
    pipeline,
    subject: tables.join(),
    detail: `${subject} the events from before the deploy that added ${them} or an earlier step`,
    advice: `To compute ${them} from the stored events, run: ${commandsFor(tables, pipeline)}`,
  };
}

/** The tables that may have old and new values side by side. */
export function unfinishedTables(noted: Noted): readonly string[] {
  return tablesBehind(
    noted,
    noted.partitions.flatMap(({ switching = [] }) => switching),
  );
}

function tablesBehind({ pipeline, graph }: Noted, names: readonly string[]): readonly string[] {
  if (names.length === 0) return [];
  return tablesIn(graph.from(graph.steps.filter(({ name }) => names.includes(name)))).map((table) =>
    tableNameOf(pipeline, table),
  );
}

/** A table without a name has that of its definition, which stands for all tables. */
export function commandsFor(tables: readonly string[], pipeline: string): string {
  return (tables.includes(pipeline) ? [pipeline] : tables)
    .map((name) => `threadkeeper events backfill ${name}`)
    .join(' && ');
}
