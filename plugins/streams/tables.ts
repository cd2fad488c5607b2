/**
 * Refuses the chains of steps that would give a table other rows than the same query in SQL. A *table* is a `keep`, a `groupBy`, or the
 * rows of a `lookup`. Each refusal says how to write what was meant.
 */

import type { UndecidedFilter } from '../../core/events/plan/step-flow.ts';
import { spanText } from '../../core/kit/findings/finding.ts';
import type { Call } from './builder.ts';
import type { Kind } from './kinds.ts';
import type { SourcePlan } from './steps/from.ts';

/** A step of the graph. */
interface Node extends Pick<Call, 'kind' | 'plan'> {
  readonly name: string;
  readonly parents: readonly Node[];
  readonly consumers: readonly { readonly at: number; readonly side: number }[];
}

/** A `Drop` passes only these. */
const PASS_DROPS: readonly Kind[] = ['map', 'filter', 'tap'];
/** Their values stand for those that they get, under the same key. */
const KEEP_KEYS: readonly Kind[] = [...PASS_DROPS, 'mapAsync', 'dedupe', 'merge', 'lookup'];
/** Their values may be the changes of a row. */
const CHANGE_ROWS: readonly Kind[] = ['scan', 'groupBy', 'combineLatest', 'window', 'sliding'];

/** @throws TypeError */
export function checkTables(nodes: readonly Node[]): void {
  for (const node of nodes) {
    if (node.plan.isUndecided) checkFilter(node, nodes);
    if (node.kind === 'groupBy') checkGroupBy(node);
    if (node.kind === 'keep') checkKeep(node);
    if (node.kind === 'lookup') checkLookup(node);
  }
}

/** The filters that need `deletes` only if their topic is compacted, which the definition cannot know. */
export function undecidedFiltersOf(nodes: readonly Node[]): readonly UndecidedFilter[] {
  return nodes.flatMap((filter) => {
    const [table] = filter.plan.isUndecided ? tablesAfter(filter, nodes) : [];
    if (table === undefined) return [];
    return sourcesOfFilter(filter).flatMap(({ plan: { topic } }) =>
      topic === undefined
        ? []
        : { topic, refusal: `reads the compacted topic ${topic}, so ${questionOf(filter, table)}` },
    );
  });
}

function checkFilter(filter: Node, nodes: readonly Node[]): void {
  const kinds = sourcesOfFilter(filter).map(({ kind }) => kind);
  const hasChanges = kinds.some((kind) => CHANGE_ROWS.includes(kind));
  const table = tablesAfter(filter, nodes).find(
    ({ kind }) => hasChanges || (kind !== 'keep' && kinds.includes('from')),
  );
  if (table !== undefined) throw new TypeError(questionOf(filter, table));
}

function questionOf(filter: Node, table: Node): string {
  const choices =
    'With filter(accepts, { deletes: true }), a row that stops matching leaves the table, as in SQL. With { deletes: false }, the last value that has matched stays';
  return `step ${filter.name} has to say whether a value that it drops deletes its key in step ${table.name}. ${choices}`;
}

function checkGroupBy({ name, parents }: Node): void {
  const window = sourcesOf(parents, [...KEEP_KEYS, 'flatMap']).find(({ kind }) => kind === 'window');
  if (window === undefined) return;
  const problem = `step ${name} has one row for each key, so each window of step ${window.name} would replace the one before`;
  const advice =
    "For a row for each window, put keyBy(({ key, start }) => key + ' ' + start) after the window's aggregate. For only each key's latest window, put keyBy(({ key }) => key) there";
  throw new TypeError(`${problem}. ${advice}`);
}

function checkKeep({ name, plan, parents }: Node): void {
  if (plan.table?.hasHistory) return;
  for (const window of sourcesOf(parents, [...KEEP_KEYS, 'flatMap', 'combineLatest'])) {
    const hop = window.plan.earlyHop;
    if (hop == null || hop.sizeMs <= hop.everyMs) continue;
    const problem = `step ${name} would hold the early result of the window of step ${window.name} that has begun last, which covers at most ${spanText(hop.everyMs)} of its ${spanText(hop.sizeMs)}`;
    const advice = `For the last ${spanText(hop.sizeMs)} at any moment, use window({ sliding: { sizeMs: ${hop.sizeMs} } }). For the last complete window, remove early. For each window, give keep the option historyMs`;
    throw new TypeError(`${problem}. ${advice}`);
  }
}

/** Values with times of their own are often older than the events that have loaded the rows. */
function checkLookup({ name, parents }: Node): void {
  const [values = [], rows = []] = parents.map(inputsBefore);
  const timed = values.find(({ hasOwnTime }) => hasOwnTime);
  const untimed = rows.find((input) => !input.namesTime && !values.includes(input));
  if (timed === undefined || untimed === undefined) return;
  const problem = `step ${name} would find no row for a value that is older than the row's event, because the from of topic ${timed.topic} has the option time, and that of topic ${untimed.topic} has not`;
  const advice = `Say since when a row is valid: from('${untimed.topic}', { time: () => 0 }) if it always has been, or { time: 'event' } if it is from its event's time on`;
  throw new TypeError(`${problem}. ${advice}`);
}

function sourcesOfFilter({ parents }: Node): readonly Node[] {
  return sourcesOf(parents, [...KEEP_KEYS, 'keyBy']);
}

/** The nearest steps, from these upwards, that are of none of these kinds. The rows of a `lookup` are not among its values. */
function sourcesOf(steps: readonly Node[], skipped: readonly Kind[]): readonly Node[] {
  return walk(steps, (step) => (skipped.includes(step.kind) ? valueInputsOf(step) : [])).filter(
    ({ kind }) => !skipped.includes(kind),
  );
}

function inputsBefore(step: Node): readonly SourcePlan[] {
  return walk([step], valueInputsOf).flatMap(({ kind, plan }) => (kind === 'from' ? (plan as SourcePlan) : []));
}

/** The tables that a filter's drops reach. */
function tablesAfter(filter: Node, nodes: readonly Node[]): readonly Node[] {
  const passing = walk([filter], ({ consumers }) =>
    consumers.map(({ at }) => nodes[at] as Node).filter(({ kind }) => PASS_DROPS.includes(kind)),
  );
  return passing.flatMap(({ consumers }) =>
    consumers.flatMap(({ at, side }) => {
      const step = nodes[at] as Node;
      return step.kind === 'keep' || step.kind === 'groupBy' || (step.kind === 'lookup' && side === 1) ? step : [];
    }),
  );
}

/** A new row of a `lookup` emits nothing, so no later step gets it. */
export function valueInputsOf<Step>({ kind, parents }: { kind: Kind; parents: readonly Step[] }): readonly Step[] {
  return kind === 'lookup' ? parents.slice(0, 1) : parents;
}

/** These steps and all that follow from them, each once. */
function walk(first: readonly Node[], nextOf: (step: Node) => readonly Node[]): readonly Node[] {
  const found = new Set(first);
  for (const step of found) for (const next of nextOf(step)) found.add(next);
  return [...found];
}
