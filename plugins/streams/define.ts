/** `definePipeline`: turns a function that chains steps into a plugin, with an outline from which the configuration makes its pipeline. */

import { messageOf, type Operator, type StepFlow, type StepRecipe } from 'threadkeeper/plugin';
import { mergedTopicOf, STEPS_OPERATOR, STEPS_OPTIONS } from '../../core/events/plan/outline.ts';
import { checkOptionNames } from '../../core/kit/option-names.ts';
import { tableNameOf } from '../../core/kit/table-names.ts';
import { backfillRecipe } from './backfill/recipe.ts';
import { callsOf } from './builder.ts';
import { describeSteps, type Graph, graphOf, isRekeyed, typesOf } from './graph.ts';
import { idFlowOf } from './ids.ts';
import { inputsRecipe } from './inputs.ts';
import { kindOf } from './kinds.ts';
import { operatorOf } from './operator.ts';
import { stepOptionsOf, stepSummariesOf } from './step-options.ts';
import { undecidedFiltersOf } from './tables.ts';
import type { DefinedPipeline, From, KeptIn, Other, PipelineDefinition, PipelineOptions, Tables } from './types.ts';
import { resultFlowOf } from './window-chains.ts';

const THREADS_MAX = 64;

// biome-ignore lint/suspicious/noConfusingVoidType: a function without a return statement returns void, not undefined
type Built = Other | readonly Other[] | void;

/**
 * Defines a pipeline as a chain of steps. `build` is called once, and every step that it adds runs. Return the stream that has `keep`,
 * or a list of all such streams, to type `stateOf`, `states$` and `kept`.
 * @throws TypeError for steps that cannot work
 *
 * @example
 * import { definePipeline } from 'threadkeeper/streams';
 * const visits = definePipeline('visits', (from) => from('pages').scan((count) => count + 1, 0).keep());
 * const counting = await testTopology({ handlers: [visits] });
 * await counting.publish('pages', [{ type: 'view', partitionkey: 'ada' }]);
 * await counting.stateOf(visits, 'ada'); // → 1
 * await counting.close();
 */
export function definePipeline<Streams extends Built>(
  name: string,
  build: (from: From) => Streams,
  options?: PipelineOptions,
): DefinedPipeline<KeptIn<Streams>> {
  if (typeof name !== 'string' || !/^\w[\w.-]*$/.test(name) || typeof build !== 'function')
    throw new TypeError('definePipeline: expected a name of letters, digits and . _ -, and a function');
  checkOptionNames('definePipeline', options, ['threads', 'file']);
  const { threads, file } = options ?? {};
  if (threads !== undefined && !(Number.isInteger(threads) && threads >= 0 && threads <= THREADS_MAX))
    throw new TypeError(
      `pipeline ${name}: expected a whole number from 0 to ${THREADS_MAX} as threads, found ${JSON.stringify(threads)}`,
    );
  const graph = checkedGraph(name, build);
  const steps = describeSteps(graph);
  const { inputs, isMerged, keeps, nodes } = graph;
  const flow = flowOf(graph);
  const outputs = [...new Set(flow.outputs?.flatMap(({ topic }) => topic ?? []))];
  const tables = nodes.flatMap(({ plan }) => plan.table ?? []);
  // Once it has merged, it goes on merging until a reprocess.
  const recipe = stepsRecipe(name, graph, (merges) => (merges && !isMerged ? { ...graph, isMerged: true } : graph));
  const definition: PipelineDefinition & Tables<never> = {
    name,
    kept(table) {
      const names = tables.flatMap((one) => one.name || []);
      if (names.includes(table)) return tableNameOf(name, table);
      throw new RangeError(
        `pipeline ${name} has no keep with the name ${table} (names: ${names.join(', ') || 'none'})`,
      );
    },
    outline: { inputs, outputs, isMerged, keeps, steps },
    ...(file !== undefined && { handlerFile: String(file) }),
    functions: nodes.map(({ checksums }) => checksums[1]),
    apply({ hooks }) {
      hooks.operator
        .for(name)
        .tap(() => ({ ...recipe, options: STEPS_OPTIONS, stepThreads: threads, flow: () => flow }));
      hooks.generator.for(isMerged ? name : mergedTopicOf(name)).tap(() => inputsRecipe(graph));
    },
  };
  // The compiler has derived these types from the steps.
  return definition as DefinedPipeline<KeptIn<Streams>>;
}

/** @param asItRuns  gets whether its pipeline merges */
export function stepsRecipe(name: string, graph: Graph, asItRuns: (merges: boolean) => Graph) {
  const { nodes, clock } = graph;
  return {
    storedName: STEPS_OPERATOR,
    keepsValues: true,
    keptTables: nodes.flatMap(({ plan }) => plan.table ?? []),
    stepLines: describeSteps(graph),
    hasCalls: nodes.some(({ kind }) => kind === 'mapAsync'),
    stepOptions: stepOptionsOf(graph),
    stepSummaries: stepSummariesOf(graph, name),
    backfill: (merges) => backfillRecipe(asItRuns(merges)),
    stateless: clock === null,
    create: (_, context) => operatorOf(asItRuns(context.topic === mergedTopicOf(context.pipeline)), context),
  } satisfies StepRecipe<Operator>;
}

function checkedGraph(name: string, build: (from: From) => unknown): Graph {
  try {
    return graphOf(callsOf(build));
  } catch (cause) {
    throw new TypeError(`pipeline ${name}: ${messageOf(cause)}`, { cause });
  }
}

function flowOf({ nodes, sources, clock, discarded = null, isMerged }: Graph): StepFlow {
  const ends = nodes.filter(({ kind }) => kind === 'to');
  const written = ends.map((node) => {
    return { topic: node.plan.topic ?? null, option: node.name, gets: 'some' as const, rekeys: isRekeyed(nodes, node) };
  });
  const rekeys = nodes.some(({ kind }) => kindOf(kind).rekeys);
  const untyped = [null, discarded].map((topic) => ({ topic, own: null }));
  const typed = ends.map((node) => ({ topic: node.plan.topic ?? null, own: typesOf(nodes, node) }));
  const retimes = !isMerged && sources.some(({ plan }) => plan.hasOwnTime);
  return {
    outputs: [...written, { topic: discarded, option: 'discarded', gets: 'discarded', rekeys }],
    types: { outputs: [...typed, ...untyped], ...(clock !== null && { clock: { all: [] } }) },
    ids: idFlowOf(nodes),
    results: resultFlowOf(nodes),
    undecidedFilters: undecidedFiltersOf(nodes),
    reshapes: true,
    rekeys,
    ...(retimes ? { timeFrom: 'part' } : { keepsTime: true }),
    ...(clock !== null && { needsOrder: true, isHeld: true, idleMs: clock.idleMs }),
  };
}
