/**
 * Refuses the chains of steps that would give a table other rows than the same query in SQL. A *table* is a `keep`, a `groupBy`, the rows
 * of a `lookup`, or a topic that gets tombstones. Each refusal says how to write what was meant.
 */

import type { UndecidedFilter } from '../../core/events/plan/step-flow.ts';
import { spanText } from '../../core/kit/findings/finding.ts';
import type { Call } from './builder.ts';
import { tablesAfter } from './deletions.ts';
import type { Kind } from './kinds.ts';
import { sqlForRows } from './sql-advice.ts';
import type { SourcePlan } from './steps/from.ts';

/** A step of the graph. */
interface Node extends Call {
  readonly at: number;
  readonly name: string;
  readonly parents: readonly Node[];
}

/** Their values stand for those that they get, under the same key. */
const KEEP_KEYS: readonly Kind[] = ['map', 'filter', 'tap', 'mapAsync', 'dedupe', 'merge', 'lookup', 'expiry'];
/** Their values may be the changes of a row. */
const CHANGE_ROWS: readonly Kind[] = ['scan', 'groupBy', 'combineLatest', 'window', 'sliding'];

/** @throws TypeError */
export function checkTables(nodes: readonly Node[]): void {
  for (const node of nodes) {
    if (node.plan.isUndecided) checkFilter(node, nodes);
    if (node.plan.isExplicit || node.kind === 'expiry') checkDeletions(node, nodes);
    if (node.kind === 'groupBy') checkGroupBy(node);
    if (node.kind === 'keep') checkKeep(node);
    if (node.kind === 'lookup') checkLookup(node);
  }
}

/** The filters that need `deletes` only if their topic is compacted, which the stream cannot know. */
export function undecidedFiltersOf(nodes: readonly Node[]): readonly UndecidedFilter[] {
  return nodes.flatMap((filter) => {
    const [table] = filter.plan.isUndecided ? tablesOfFilter(filter, nodes) : [];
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
  const table = tablesOfFilter(filter, nodes).find(
    ({ kind }) => hasChanges || (kind !== 'keep' && kinds.includes('from')),
  );
  if (table !== undefined) throw new TypeError(questionOf(filter, table));
}

function questionOf(filter: Node, table: Node): string {
  const choices =
    'With filter(accepts, { deletes: true }), a row that stops matching leaves the table, as in SQL. With { deletes: false }, the last value that has matched stays';
  return `step ${filter.name} has to say whether a value that it drops deletes its key in step ${table.name}. ${choices}`;
}

/** A filter that deletes only by default may be meant for the values alone, so its deletions just end at such a step. */
function checkDeletions({ at, name, kind, plan: { removesFor } }: Node, nodes: readonly Node[]): void {
  const { step: table, lostIn } = (removesFor && tablesAfter(nodes, at, removesFor).find((one) => one.lostIn)) || {};
  if (table === undefined || lostIn == null) return;
  const [cause, choices] =
    kind === 'filter'
      ? [
          `step ${name} deletes`,
          'Move the filter behind that step. If the last value that has matched may stay, write { deletes: false }',
        ]
      : [
          'keep forgets after its ttlMs',
          'Move keep behind that step. If the row may stay, begin that branch before keep',
        ];
  const problem = `a row that ${cause} would stay in step ${table.name}, because step ${lostIn.name} cannot tell which rows it has made of it`;
  const [topic = '', other] = new Set(
    walk([table], ({ parents }) => parents)
      .toSorted((a, b) => a.at - b.at)
      .flatMap(({ kind, plan }) => (kind === 'from' ? plan.topic : [])),
  );
  throw new TypeError(`${problem}. ${choices}. ${sqlForRows(topic, other)}`);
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

/** The tables that a filter's deletions would reach. */
function tablesOfFilter({ at }: Node, nodes: readonly Node[]): readonly Node[] {
  return tablesAfter(nodes, at, 'dropped').flatMap(({ step, lostIn }) => (lostIn === null ? step : []));
}

/** A new row of a `lookup` emits nothing, so no later step gets it. */
function valueInputsOf({ kind, parents }: Node): readonly Node[] {
  return kind === 'lookup' ? parents.slice(0, 1) : parents;
}

/** These steps and all that follow from them, each once. */
function walk(first: readonly Node[], nextOf: (step: Node) => readonly Node[]): readonly Node[] {
  const found = new Set(first);
  for (const step of found) for (const next of nextOf(step)) found.add(next);
  return [...found];
}
