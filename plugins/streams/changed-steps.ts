/**
 * Finds what a deploy outdates if it changes the options of a step before a table, as with a new aggregate or another size (E797).
 *
 * The results that the step has made so far are not those of the new options. So they count as partial wherever they are: in the tables,
 * in the state of later steps, and in the windows that are still open. A backfill is then due, as for an added table (E796).
 * An edited function looks like the same one, and outdates nothing.
 */

import { ringHash } from 'threadkeeper/plugin';
import type { AddedNote, StepNotes } from '../../core/events/backfill/step-notes.ts';
import { LAST_MS } from './item.ts';

/** What a step's results mean. */
export interface Shape {
  /** A checksum for each option. One that is removed outdates nothing. */
  readonly forms: readonly number[];
  /** How much later than its earliest value a result may rank. */
  readonly delayMs: number;
}

export function shapeOf(options: readonly unknown[], delayMs = 0): Shape {
  return { forms: options.map((one) => ringHash(JSON.stringify(one))), delayMs };
}

/** A step in a partition's list of steps (step-state.ts). */
export interface ShapedStep {
  readonly kind: string;
  readonly name: string;
  readonly generation: number;
  readonly isRemoved: boolean;
  readonly shape?: Shape;
  /** A deploy has changed it or an earlier step, so the state of this generation is outdated up to this event time. */
  readonly outdated?: readonly [generation: number, untilMs: number];
}

interface StepList extends StepNotes {
  readonly steps: readonly ShapedStep[];
}

interface Deploy {
  readonly stored: StepList;
  /** By the name of a step: the steps that its values reach. */
  readonly after: ReadonlyMap<string, readonly string[]> | undefined;
  /** No value so far is later. */
  readonly latestMs: number;
  readonly nowMs: number;
}

/** Notes in the next list of steps what is outdated, and up to which event time. */
export function withChanges<List extends StepList>(next: List, { stored, after, latestMs, nowMs }: Deploy): List {
  const { tables = [] } = next;
  const leadsTo = (step: ShapedStep, name: string): boolean => after?.get(step.name)?.includes(name) === true;
  const isKept = (step: ShapedStep): boolean => tables.some((table) => table === step.name || leadsTo(step, table));
  const steps = next.steps.filter((step) => !step.isRemoved && isKept(step));
  const changed = steps.filter((step) => hasChanged(step, stored));
  if (changed.length === 0) return next;

  const follows = (name: string): boolean => changed.some((step) => leadsTo(step, name));
  // A step without a delay knows exactly which of its own results a change touches (aggregates/forms.ts).
  const outdated = steps.filter((step) => follows(step.name) || (changed.includes(step) && delayOf(step, stored) > 0));
  const untilMsOf = (name: string): number => {
    const delayMs = outdated.reduce((sum, step) => sum + (leadsTo(step, name) ? delayOf(step, stored) : 0), 0);
    // A sliding window may have emitted at the watermark itself.
    return Math.ceil(Math.min(latestMs + (follows(name) ? Math.max(1, delayMs) : 0), LAST_MS));
  };
  const due = steps.filter((step) => step.kind !== 'keep' && (changed.includes(step) || follows(step.name)));
  return {
    ...next,
    added: withDue(next.added ?? [], { steps: due.map(({ name }) => name), tables: tables.filter(follows) }, nowMs),
    steps: next.steps.map((step) => (outdated.includes(step) ? withOutdated(step, untilMsOf(step.name)) : step)),
    unmarked: [...(next.unmarked ?? []), ...tables.filter(follows).map((name) => [name, untilMsOf(name)] as const)],
  };
}

/** A table that is due already keeps its note, because its time says which steps belong to its backfill. */
function withDue(notes: readonly AddedNote[], due: Record<'steps' | 'tables', readonly string[]>, nowMs: number) {
  const isDue = (table: string): boolean => notes.some(([name, , kind]) => name === table && kind !== undefined);
  const names = [...due.steps, ...due.tables.filter((table) => !isDue(table))];
  const others = notes.filter(([name]) => !names.includes(name));
  return [...others, ...names.map((name): AddedNote => [name, Math.floor(nowMs), 'changed'])];
}

/** Undefined for a new step, and in a list that has no shapes yet. */
function earlierShapeOf({ kind, name }: ShapedStep, { steps }: StepList): Shape | undefined {
  return steps.find((one) => one.kind === kind && one.name === name)?.shape;
}

function hasChanged(step: ShapedStep, stored: StepList): boolean {
  const earlier = earlierShapeOf(step, stored);
  return earlier !== undefined && step.shape?.forms.some((form) => !earlier.forms.includes(form)) === true;
}

function delayOf(step: ShapedStep, stored: StepList): number {
  return Math.max(step.shape?.delayMs ?? 0, earlierShapeOf(step, stored)?.delayMs ?? 0);
}

/** Undefined if no deploy has outdated the state of its generation. */
export function outdatedMsOf({ outdated, generation }: ShapedStep): number | undefined {
  return outdated?.[0] === generation ? outdated[1] : undefined;
}

export function withOutdated<Step extends ShapedStep>(step: Step, untilMs: number | undefined): Step {
  if (untilMs === undefined) return step;
  return { ...step, outdated: [step.generation, Math.max(untilMs, outdatedMsOf(step) ?? untilMs)] };
}
