/**
 * Finds what a deploy outdates if it changes a step before a table (E797), and what lacks the events that retention has removed (E970).
 *
 * The results that a changed step has made so far are not those of the new chain. So they count as partial wherever they are: in the
 * tables, in the state of later steps, and in the windows that are still open. A backfill is then due, as for an added table (E796).
 * outline.ts says what counts as a change.
 */

import { ringHash } from 'threadkeeper/plugin';
import { joinedMissed, type MissedEvents } from '../../core/events/backfill/missed-events.ts';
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

/** Of a step with state or a table. */
export type Outline = readonly [name: string, checksum: number, historyMs: number];

interface StepList extends StepNotes {
  readonly steps: readonly ShapedStep[];
  /** If absent, nothing has changed. */
  readonly outlines?: readonly Outline[];
}

export interface Wiring {
  /** By the name of a step: the steps that its values reach. */
  readonly after?: ReadonlyMap<string, readonly string[]>;
  /** The steps `from`. */
  readonly readers?: readonly { readonly name: string; readonly topic: string }[];
}

interface Deploy extends Wiring {
  readonly stored: StepList;
  /** No value so far is later. */
  readonly latestMs: number;
  readonly nowMs: number;
}

/** The steps with state that lead to a table, and the tables, by name. */
class KeptSteps {
  readonly steps: readonly ShapedStep[];
  readonly tables: readonly string[];
  readonly #after: Wiring['after'];
  readonly #stored: StepList;

  constructor({ steps, tables = [] }: StepList, { after, stored }: Pick<Deploy, 'after' | 'stored'>) {
    this.#after = after;
    this.#stored = stored;
    this.tables = tables;
    const isKept = (name: string): boolean => tables.some((table) => table === name || this.follows(table, [name]));
    this.steps = steps.filter(({ name, isRemoved }) => !isRemoved && isKept(name));
  }

  follows(name: string, earlier: readonly string[]): boolean {
    return earlier.some((one) => this.#after?.get(one)?.includes(name));
  }

  /** How late a value of this step may rank, if it has come from a value of that time through the outdated steps. */
  untilMsOf(name: string, outdated: readonly ShapedStep[], timeMs: number): number {
    const earlier = outdated.filter((step) => this.follows(name, [step.name]));
    const delayMs = earlier.reduce((sum, step) => sum + delayOf(step, this.#stored), 0);
    // A sliding window may have emitted at the watermark itself.
    return Math.ceil(Math.min(timeMs + (earlier.length > 0 ? Math.max(1, delayMs) : 0), LAST_MS));
  }
}

/** Notes in the next list of steps what is outdated, and up to which event time. */
export function withChanges<List extends StepList>(next: List, deploy: Deploy): List {
  const { stored, latestMs, nowMs } = deploy;
  const kept = new KeptSteps(next, deploy);
  const { steps, tables } = kept;
  const names = [...new Set([...steps.map(({ name }) => name), ...tables])];
  const unaware = unawareSteps(steps, stored);
  const differences = new Map(
    names.map((name) => [name, kept.follows(name, unaware) ? 'outline' : differenceOf(name, next, stored)]),
  );
  const changed = names.filter((name) => differences.get(name) !== null);
  if (changed.length === 0) return next;

  const isStale = (name: string): boolean => differences.get(name) === 'outline' || kept.follows(name, changed);
  const isDue = (name: string): boolean => changed.includes(name) || isStale(name);
  // A step without a delay knows exactly which of its own results another shape touches (aggregates/forms.ts).
  const outdated = steps.filter((step) => isStale(step.name) || (isDue(step.name) && delayOf(step, stored) > 0));
  const sources = steps.filter(({ name }) => isDue(name));
  const untilMsOf = (name: string): number => kept.untilMsOf(name, sources, latestMs);
  const due = names.filter((name) => isDue(name) && !tables.includes(name));
  // The steps that it has had may have ranked its values later than today's would.
  const formerMs = [...differences.values()].includes('outline') ? delayOfAll(stored) : 0;
  const unmarked = tables.filter(isStale).map((name) => [name, untilMsOf(name) + formerMs] as const);
  return {
    ...next,
    added: withDue(next.added ?? [], { steps: due, tables: tables.filter(isDue) }, nowMs),
    steps: next.steps.map((step) => (outdated.includes(step) ? withOutdated(step, untilMsOf(step.name)) : step)),
    unmarked: [...(next.unmarked ?? []), ...unmarked],
  };
}

/**
 * 0.2.0 has stored no outlines, and no state for the steps that take rows out of later tables (row-steps.ts). Such a step knows none of
 * the earlier rows, which would then never leave.
 */
function unawareSteps(steps: readonly ShapedStep[], stored: StepList): readonly string[] {
  if (stored.outlines !== undefined) return [];
  const isNew = ({ kind, name }: ShapedStep) => !stored.steps.some((one) => one.kind === kind && one.name === name);
  return steps.flatMap((step) => (['merge', 'expiry'].includes(step.kind) && isNew(step) ? step.name : []));
}

/** `past`: a table's values stay right, and it lacks only older ones. */
function differenceOf(name: string, next: StepList, stored: StepList): 'outline' | 'shape' | 'past' | null {
  const [before, now] = [stored, next].map(({ outlines }) => outlines?.find((one) => one[0] === name));
  const hasLongerHistory = before !== undefined && now !== undefined && now[2] > before[2];
  const isTable = next.tables?.includes(name) === true;
  if ((before !== undefined && before[1] !== now?.[1]) || (hasLongerHistory && !isTable)) return 'outline';
  if (hasLongerHistory) return 'past';
  return next.steps.some((step) => step.name === name && !step.isRemoved && hasChanged(step, stored)) ? 'shape' : null;
}

/**
 * Notes what lacks these events. No backfill is due, because none can read them.
 * @param latestMs  of the values so far. -Infinity if it has none
 */
export function withMissed<List extends StepList>(
  list: List,
  missed: MissedEvents,
  { latestMs, readers = [], after }: Wiring & Pick<Deploy, 'latestMs'>,
): List {
  const kept = new KeptSteps(list, { stored: list, ...(after && { after }) });
  const sources = missed.steps ?? readers.flatMap(({ name, topic }) => (topic === missed.topic ? name : []));
  const outdated = kept.steps.filter(({ name }) => sources.includes(name) || kept.follows(name, sources));
  const marked = (step: ShapedStep) => withOutdated(step, kept.untilMsOf(step.name, outdated, missed.untilMs));
  const tables = latestMs === -Infinity ? [] : kept.tables.filter((name) => kept.follows(name, sources));
  const unmarked = tables.map((name) => [name, kept.untilMsOf(name, outdated, latestMs)] as const);
  // A backlog may meet one gap after the other.
  const others = (list.unmarked ?? []).filter(([name, ms]) => !unmarked.some((one) => one[0] === name && one[1] >= ms));
  return {
    ...list,
    steps: list.steps.map((step) => (outdated.includes(step) ? marked(step) : step)),
    missed: joinedMissed([...(list.missed ?? []), missed]),
    ...(unmarked.length > 0 && { unmarked: [...others, ...unmarked] }),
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

function delayOfAll({ steps }: StepList): number {
  return steps.reduce((sum, { isRemoved, shape }) => sum + (isRemoved ? 0 : (shape?.delayMs ?? 0) + 1), 0);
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
