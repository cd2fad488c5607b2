/**
 * Which steps the backfill of an added table covers (E796). Nobody has asked for that backfill, so it replaces only what the table's deploy
 * has added. Older steps on the way run once more, and keep their state. A changed step counts as added, with all that follows it (E797).
 */

import type { Branch, StepFacts, StepGraph } from './branch.ts';
import { notedAs, type StepNotes } from './step-notes.ts';

/** Added tables that share a step, so that they can get the past only together. */
export interface AddedPart {
  readonly branch: Branch;
  /** Those of its stored steps and tables that have results of a step's earlier options. */
  readonly changed: readonly StepFacts[];
  /** Those of its stored steps and tables that were away, and have what they stored before. */
  readonly returned: readonly StepFacts[];
  /** Why it has to wait for a command. Null if its steps allow it to start by itself. */
  readonly obstacle: string | null;
}

/** Empty if no table of these partitions lacks the past. */
export function addedParts(graph: StepGraph, partitions: readonly StepNotes[]): readonly AddedPart[] {
  const notes = partitions.flatMap(({ added = [] }) => added.filter(([, , kind]) => kind !== undefined));
  const addedMs = new Map(notes.map(([name, atMs]) => [name, atMs]));
  const parts: AddedPart[] = [];
  for (const step of graph.steps)
    if (step.table !== null && addedMs.has(step.name) && !parts.some(({ branch }) => branch.stored.includes(step)))
      parts.push(partOf(graph, step, partitions, (one) => isAdded(one, graph, partitions, addedMs)));
  return parts;
}

/** A step that was added before all its tables has had other outputs since. */
function isAdded(
  step: StepFacts,
  graph: StepGraph,
  partitions: readonly StepNotes[],
  all: ReadonlyMap<string, number>,
) {
  if (step.table !== null) return all.has(step.name);
  const tables = graph.from([step]).filter(({ table }) => table !== null);
  return partitions.some(({ added = [] }) => {
    const own = new Map(added.flatMap(([name, atMs, kind]) => (kind === undefined ? [] : [[name, atMs]])));
    const atMs = own.get(step.name);
    return (
      atMs !== undefined && (tables.length === 0 || tables.some(({ name }) => (own.get(name) ?? Infinity) <= atMs))
    );
  });
}

function partOf(
  graph: StepGraph,
  table: StepFacts,
  partitions: readonly StepNotes[],
  isNew: (step: StepFacts) => boolean,
): AddedPart {
  const isStored = ({ hasState, table }: StepFacts): boolean => hasState || table !== null;
  for (let stored: readonly StepFacts[] = [table]; ;) {
    const running = graph.upTo(stored);
    const reached = graph.from(running.filter((step) => isStored(step) && isNew(step))).filter(isStored);
    const older = reached.find((step) => !isNew(step));
    if (older === undefined && reached.length > stored.length) {
      stored = reached;
      continue;
    }
    const changed = notedAs('changed', running.filter(isNew), partitions);
    const obstacle = ofOutputs(graph, changed) ?? ofSteps(running, older);
    const returned = notedAs('returned', stored, partitions);
    return { branch: { graph, stored, running, skipsTaps: true }, changed, returned, obstacle };
  }
}

/** With a new state, a step would repeat or lose what its open windows have. */
function ofOutputs(graph: StepGraph, changed: readonly StepFacts[]): string | null {
  const output = graph.from(changed).find(({ kind }) => kind === 'to');
  return output === undefined ? null : `its backfill would also change the next results in topic ${output.topic}`;
}

function ofSteps(running: readonly StepFacts[], older: StepFacts | undefined): string | null {
  if (older !== undefined) return `its backfill would also change step ${older.name}, which is older`;
  const call = running.find(({ kind }) => kind === 'mapAsync');
  return call === undefined ? null : `its backfill would call step ${call.name} again for each stored event`;
}

/** One backfill for several parts reads their inputs once. */
export function unionOfParts(graph: StepGraph, parts: readonly AddedPart[]): Branch {
  const stepsIn = (list: 'stored' | 'running') =>
    graph.steps.filter((step) => parts.some(({ branch }) => branch[list].includes(step)));
  return { graph, stored: stepsIn('stored'), running: stepsIn('running'), skipsTaps: true };
}

/** Whether its tables may have other keys than its events. An erase of such a key removes no event. */
export function hasOwnKeys({ running }: Pick<Branch, 'running'>): boolean {
  return running.some(({ kind }) => kind === 'keyBy' || kind === 'groupBy');
}

/** The list without the notes that a backfill of these steps is due. */
export function withoutNotes(list: StepNotes, { stored }: Branch): StepNotes {
  const isOther = (name: string): boolean => !stored.some((step) => step.name === name);
  const { added = [], switching } = list;
  return {
    ...list,
    added: added.filter(([name]) => isOther(name)),
    ...(switching && { switching: switching.filter(isOther) }),
  };
}
