/**
 * What a partition's list of steps notes for backfills (plugins/streams/step-state.ts), and what `status` makes of it (E755).
 * Steps and tables go by the names of their steps.
 */

import { tableNameOf } from '../../kit/table-names.ts';
import { type StepFacts, type StepGraph, tablesIn } from './branch.ts';
import type { MissedEvents } from './missed-events.ts';
import type { ReadRecord } from './read-record.ts';
import type { BackfillOptions } from './report.ts';

/** What a deploy has done to a step. `changed` also covers the steps and tables behind one with other options. */
export type AddedNote = readonly [name: string, atMs: number, kind?: 'new' | 'returned' | 'changed'];

export interface StepNotes {
  /** Its tables. If absent, those without state are unknown. */
  readonly tables?: readonly string[];
  /** What a deploy has added or changed after the partition's first event, in wall time. A backfill removes the note. Only one with a kind makes it due. */
  readonly added?: readonly AddedNote[];
  /** The tables whose values up to this rank are from other options of a step, and still lack the mark `partial`. */
  readonly unmarked?: readonly (readonly [name: string, untilMs: number])[];
  /** The events that it has never had, because retention was first. */
  readonly missed?: readonly MissedEvents[];
  /** When it has last followed a version of the stream without state, in wall time. */
  readonly gapEndMs?: number;
  /** What a switch has begun to replace, and not finished. */
  readonly switching?: readonly string[];
  /** How the next start repeats that. The table is '' for all. */
  readonly switchOptions?: Pick<BackfillOptions, 'from' | 'skipFailed'> & {
    readonly table: string;
    /** When it has begun, in wall time. */
    readonly atMs?: number;
  };
}

/** A step counts as added only if it is new in each of these partitions. @returns by name, the earliest time */
export function addedInAll(partitions: readonly StepNotes[]): ReadonlyMap<string, number> {
  const all = partitions.map(
    ({ added = [] }) => new Map(added.flatMap(([name, atMs, kind = 'new']) => (kind === 'new' ? [[name, atMs]] : []))),
  );
  const inAll = [...(all[0]?.keys() ?? [])].filter((name) => all.every((added) => added.has(name)));
  return new Map(inAll.map((name) => [name, Math.min(...all.map((added) => added.get(name) ?? 0))]));
}

/** Those of these steps that a partition notes as this kind. */
export function notedAs(kind: AddedNote[2], steps: readonly StepFacts[], partitions: readonly StepNotes[]) {
  const notes = partitions.flatMap(({ added = [] }) => added.filter((note) => note[2] === kind));
  return steps.filter((step) => notes.some(([name]) => name === step.name));
}

export interface Noted {
  readonly pipeline: string;
  readonly graph: StepGraph;
  readonly partitions: readonly StepNotes[];
}

/** By table, the highest rank that needs the mark. It leaves out those that the stream no longer has. */
export function unmarkedTables(graph: StepGraph, partitions: readonly StepNotes[]): ReadonlyMap<string, number> {
  const notes = partitions.flatMap(({ unmarked = [] }) => unmarked);
  return new Map(
    graph.steps.flatMap(({ name, table }) => {
      const ranks = notes.flatMap(([noted, untilMs]) => (noted === name ? untilMs : []));
      return table === null || ranks.length === 0 ? [] : [[table, Math.max(...ranks)] as const];
    }),
  );
}

/** No record has the events that a version without state has handled. */
export function withGapOf({ gapEndMs }: StepNotes, record: ReadRecord): ReadRecord {
  if (gapEndMs === undefined) return record;
  return { ...record, unknownUntilMs: Math.max(record.unknownUntilMs ?? -Infinity, gapEndMs - 1) };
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

/** A table without a name has that of its stream, which stands for all tables. */
export function commandsFor(tables: readonly string[], pipeline: string): string {
  return (tables.includes(pipeline) ? [pipeline] : tables)
    .map((name) => `threadkeeper events backfill ${name}`)
    .join(' && ');
}
