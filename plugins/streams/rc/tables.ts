/**
 * Compiles the operators that make tables into a stream: `keep`, `groupBy`, a `window` before those, and what stands in between.
 *
 *     dedupe ─▶ [ window ─▶ keep ─▶ groupBy ─▶ keep ] ─▶ tee
 *
 * That stream takes their place among the operators (linked-operators.ts). So its clock moves only with the events that reach it, and its
 * tables, late values and backfills are those of any stream.
 */

import { messageOf, type Operator, type StepContext, type StepFlow, type StepRecipe } from 'threadkeeper/plugin';
import { STEPS_OPERATOR } from '../../../core/events/plan/outline.ts';
import type { BackfillRecipe } from '../../../core/hooks/backfill-access.ts';
import type { OperatorLink } from '../../../core/hooks/operator-host.ts';
import { stepsRecipe } from '../define.ts';
import { type Graph, graphOf } from '../graph.ts';
import { undecidedFiltersOf } from '../tables.ts';
import { callsFor, type ListedOperator, whyNoStep } from './translate.ts';

interface Place {
  readonly pipeline: string;
  readonly topic: string;
  /** Whether a topic or a handler takes what passes the last operator. */
  readonly hasTaker: boolean;
}

/** The stream, as one more operator. */
export interface CompiledTables extends Pick<ListedOperator, 'name' | 'plugin' | 'recipe' | 'options' | 'position'> {
  readonly flow: StepFlow;
}

/** @returns the stream, and then the other operators @throws TypeError */
export function withTables<Listed extends ListedOperator>(
  operators: readonly Listed[],
  { pipeline, topic, hasTaker }: Place,
): readonly (Listed | CompiledTables)[] {
  const last = operators.findLastIndex(isTable);
  if (last < 0) return operators;
  const first = firstStepAt(operators);
  const [before, own, after] = [operators.slice(0, first), operators.slice(first, last + 1), operators.slice(last + 1)];
  for (const one of own) checkInBetween(one);
  const others = [...before, ...after];
  const surroundings = {
    topic,
    passesOn: hasTaker || after.length > 0,
    hasOtherWindow: others.some(isWindow),
    before: before.flatMap(({ name }) => (name === 'tee' ? [] : name)),
  };
  const graph = inRcWords(() => graphOf(callsFor(own, surroundings)));
  // The configuration has decided on the merge, because it also knows the other operators.
  const recipe = stepsRecipe(pipeline, graph, (isMerged): Graph => ({ ...graph, isMerged }));
  const stream = {
    name: STEPS_OPERATOR,
    plugin: (operators[last] as Listed).plugin,
    position: first,
    options: undefined,
    flow: { undecidedFilters: undecidedFiltersOf(graph.nodes) },
    recipe: { ...recipe, backfill: (merges: boolean) => behind(before, recipe.backfill(merges)) },
  };
  return [stream, ...others];
}

function isTable({ name, isBuiltIn }: ListedOperator): boolean {
  return isBuiltIn && (name === 'keep' || name === 'groupBy');
}

function isWindow({ name }: ListedOperator): boolean {
  return name === 'window';
}

/** A `filter` before a table may have to delete rows. One before a window stays outside, so that what it drops moves no clock. */
function firstStepAt(operators: readonly ListedOperator[]): number {
  let first = operators.findIndex(isTable);
  while (first > 0 && !isWindow(operators[first] as ListedOperator)) {
    const earlier = operators[first - 1] as ListedOperator;
    if (!(earlier.isBuiltIn && isWindow(earlier)) && whyNoStep(earlier) !== null) break;
    first -= 1;
  }
  return first;
}

function checkInBetween(operator: ListedOperator): void {
  const why = whyNoStep(operator);
  if (why === null) return;
  const advice = isWindow(operator)
    ? 'Remove that option'
    : 'Move it to the beginning or the end, or continue in a second pipeline';
  throw new TypeError(`${why} cannot stand before keep or groupBy here (operators[${operator.position}]). ${advice}`);
}

/** The refusals of steps show code. */
function inRcWords(build: () => Graph): Graph {
  try {
    return build();
  } catch (cause) {
    const message = messageOf(cause)
      .replace('filter(accepts, { deletes: true })', '"deletes": true')
      .replace('{ deletes: false }', '"deletes": false')
      .replace(/keep\(\{ name: '(\w+)' \}\)/, '"name": "$1"')
      .replace(
        /For a row for each window, put keyBy.*/,
        'For that, put keyBy with "by": "data.key" after the window. For a row for each window, use "by": "id"',
      )
      .replace(/For the last [^.]* at any moment, use window\(.*?\)\. /, '');
    throw new TypeError(message, { cause });
  }
}

/** A backfill runs the earlier operators too. It could not tell whether the stored events still give them their state. */
function behind(
  before: readonly ListedOperator[],
  backfill: BackfillRecipe<StepContext, Operator>,
): BackfillRecipe<StepContext, Operator> {
  const stateful = before.find(({ recipe }) => recipe.stateless !== true);
  if (stateful !== undefined)
    return {
      ...backfill,
      obstacle: `operator ${stateful.name} has state. Run "threadkeeper events reprocess" instead`,
    };
  const linkOf = ({ name, plugin, recipe, options, position }: ListedOperator, context: StepContext): OperatorLink => ({
    name,
    plugin,
    position,
    isStateless: true,
    operator: createdBy(recipe, options, context),
    erasedKeys: context.erasedKeys,
  });
  return {
    ...backfill,
    shadowOf: (wanted, context) => ({
      ...backfill.shadowOf(wanted, context),
      before: before.map((one) => linkOf(one, context)),
    }),
  };
}

function createdBy(recipe: StepRecipe<Operator>, options: unknown, context: StepContext): Operator {
  const operator = recipe.create(options, context);
  if (operator instanceof Promise) throw new TypeError('a backfill needs operators whose create is synchronous');
  return operator;
}
