/** The internal interface between a backfill and the steps of a definition. plugins/streams/backfill implements it. */

import type { Branch, StepGraph } from '../events/backfill/branch.ts';
import type { StepNotes } from '../events/backfill/step-notes.ts';
import type { StateTable } from '../events/operators/state-table.ts';
import type { NameRange } from '../events/operators/table-edit.ts';
import type { MergedInput } from './merge-access.ts';

/** For a backfill with `from`. */
export interface Cutoff {
  readonly fromMs: number;
  /** The steps and tables that a deploy has added after that time. */
  readonly added: readonly string[];
  /** The definition's, when the backfill begins. */
  readonly watermarkMs: number;
  readonly lacksEvents: boolean;
}

/** How one partition goes over to the state of a backfill. */
export interface SwitchPlan {
  /** Its list of steps at each stage. */
  readonly lists: Readonly<Record<'begun' | 'switched' | 'finished', StepNotes>>;
  readonly moves: readonly StepMove[];
}

export interface StepMove {
  /** The prefix of the step's entries in the backfill's table, and in the definition's. */
  readonly from: string;
  readonly to: string;
  /** The step keeps its entries, and these join them. Otherwise `to` is a new generation. */
  readonly isAdded: boolean;
  /** The entries of that generation, and those of its others. */
  readonly own: NameRange;
  readonly others: readonly NameRange[];
}

/** Its parameters are `StepContext` and `Operator`, whose files import this one. */
export interface BackfillRecipe<Context, Operator> {
  readonly graph: StepGraph;
  readonly isMerged: boolean;
  readonly aheadMs: number;
  /** How to put its inputs in order. */
  inputs(now: () => number): readonly MergedInput[];
  /** The branch alone, for tables of its own. It writes to no topic. */
  operatorOf(branch: Branch, cutoff: Cutoff | null, context: Context): Operator;
  /** The table's list of steps, as its next event will leave it. @returns a string if its state is unclear */
  listIn(table: ListedTable, nowMs: number): StepNotes | string;
  /** @param list  from `listIn` */
  planSwitch(list: StepNotes, branch: Branch, cutoff: Cutoff | null): SwitchPlan;
  /** The entry by which a table remembers a window of its history. Null if it has no state. */
  entryOfWindow(list: StepNotes, kept: { readonly table: string; readonly key: string }, window: string): string | null;
}

export interface ListedTable {
  /** The value of its `DEFINITION_ENTRY`. */
  readonly stored: ReturnType<StateTable['peek']>;
  readonly hasHadEvents: boolean;
}
