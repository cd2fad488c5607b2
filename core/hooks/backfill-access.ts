/** The internal interface between a backfill and the steps of a stream. plugins/streams/backfill implements it. */

import type { Branch, StepGraph } from '../events/backfill/branch.ts';
import type { MissedEvents } from '../events/backfill/missed-events.ts';
import type { Cutoff } from '../events/backfill/proof.ts';
import type { StepNotes } from '../events/backfill/step-notes.ts';
import type { StateTable } from '../events/operators/state-table.ts';
import type { NameRange } from '../events/operators/table-edit.ts';
import type { MergedInput } from './merge-access.ts';
import type { OperatorLink } from './operator-host.ts';

/** How one partition goes over to the state of a backfill. */
export interface SwitchPlan {
  /** Its list of steps at each stage. */
  readonly lists: Readonly<Record<'begun' | 'switched', StepNotes>>;
  readonly moves: readonly StepMove[];
}

export interface WantedSwitch {
  readonly branch: Branch;
  readonly cutoff: Cutoff | null;
  /** The steps that make their own ids add this to them from now on. */
  readonly round: string;
  /** Those of a command. The backfill of a deploy has its notes already. */
  readonly options: StepNotes['switchOptions'] | undefined;
}

export interface ShadowSteps<Operator> {
  readonly operator: Operator;
  /** In an rc file: the operators that its events pass first. They have no state. */
  readonly before?: readonly OperatorLink[];
  /** Tells the steps in a new table which events they will lack. */
  prepare(table: StateTable): void;
  /** Makes the steps whose state it replaces mark all later results that reach back to this event time. */
  noteLack(table: StateTable, untilMs: number): void;
}

export interface WantedShadow {
  readonly branch: Branch;
  readonly cutoff: Cutoff | null;
  /** Whether the later steps must not get this result of a step. Default: they get all. */
  readonly leavesOut?: ((result: Readonly<Record<'step' | 'id' | 'key', string>>) => boolean) | undefined;
}

export interface StepMove {
  /** The prefix of the step's entries in the backfill's table, and in the stream's. */
  readonly from: string;
  readonly to: string;
  /** The step keeps its entries, and these join them. Otherwise `to` is a new generation. */
  readonly isAdded: boolean;
  /** The entries of that generation, and those of its others. */
  readonly own: NameRange;
  readonly others: readonly NameRange[];
}

/** The entries in which a step holds each key's latest value. */
export interface StoredRows {
  /** The key follows it. */
  readonly prefix: string;
  /** Whether an entry has a value from this input that the other one lacks. @param other  undefined if there is none */
  isNewer(stored: unknown, other: unknown, side: number): boolean;
}

/** Its parameters are `StepContext` and `Operator`, whose files import this one. */
export interface BackfillRecipe<Context, Operator> {
  readonly graph: StepGraph;
  readonly isMerged: boolean;
  /** Why its tables cannot be computed again. Absent if they can. */
  readonly obstacle?: string;
  readonly aheadMs: number;
  readonly outOfOrderMs: number;
  /** How to put its inputs in order. */
  inputs(now: () => number): readonly MergedInput[];
  /** The branch alone, for tables of its own. It writes to no topic. */
  shadowOf(wanted: WantedShadow, context: Context): ShadowSteps<Operator>;
  /** The table's list of steps, as its next event will leave it. @returns a string if its state is unclear */
  listIn(table: ListedTable, nowMs: number): StepNotes | string;
  /** @param list  from `listIn` */
  planSwitch(list: StepNotes, wanted: WantedSwitch): SwitchPlan;
  /** Null for a step without rows. `prefix` is that in the stream's table, and `shadowPrefix` that in the backfill's. */
  rowsOf(list: StepNotes, step: string): (StoredRows & { readonly shadowPrefix: string }) | null;
  /** The entry by which a table remembers a window of its history. Null if it has no state. */
  entryOfWindow(list: StepNotes, kept: { readonly table: string; readonly key: string }, window: string): string | null;
}

export interface ListedTable {
  /** The value of its `STEP_LIST_ENTRY`. */
  readonly stored: ReturnType<StateTable['peek']>;
  readonly hasHadEvents: boolean;
  /** From `latestMsIn`, if that is known. */
  readonly latestMs?: number | undefined;
  /** The value of its `READ_ENTRY`. */
  readonly read?: unknown;
  readonly missed?: readonly MissedEvents[] | undefined;
  /** See `StepContext`. */
  readonly statelessRuns?: number;
}
