/** The app's pipelines from `definePipeline`, as a user would write them. Version 2 adds a step without state to each. */

import type { From, PipelineDefinition, Stream } from 'threadkeeper/streams';
import {
  complaintOf,
  type DefinedStage,
  type Definition,
  type Graph,
  isDefinition,
  isDeletion,
  isPoison,
  type KeyPart,
  type MergeInput,
} from '../auditor/graph.ts';
import type { Host } from '../contracts.ts';

type Value = {
  readonly [field: string]: unknown;
  readonly seq?: number;
  readonly n?: number | undefined;
  readonly tag?: number;
};
type Values = Stream<Value>;

/** The values that reach a stage: all of them, or as its two sides. A step that is built has to be used, so each is built on demand. */
interface Input {
  all(): Values;
  sides(): readonly [orders: Values, payments: Values];
}

const AGGREGATES = {
  count: { by: 'count' },
  n: { by: 'sum', of: ({ n }: Value) => n },
  top: { by: 'max', of: ({ n }: Value) => n },
} as const;

/** @param nameOf  gives a pipeline's name in this release */
export function definitionsOf(host: Host, graph: Graph, nameOf: (pipeline: string) => string): PipelineDefinition[] {
  return graph.pipelines.filter(isDefinition).map((definition) => {
    const { definePipeline } = host.thread.load<typeof import('threadkeeper/streams')>('plugins/streams/index.js');
    return definePipeline(nameOf(definition.name), (from) => build(from, definition, graph, host.release.version));
  });
}

function build(from: From, definition: Definition, graph: Graph, version: number): void {
  const { name, merges, stages, keep, to } = definition;
  // Otherwise a value would not wait for a row of its own time.
  const outOfOrderMs = graph.disorderMs + (stages.some(({ type }) => type === 'lookup') ? 1 : 0);
  const topics = merges.map((one) => read(from, one, outOfOrderMs));
  const [first, second] = version < 2 ? topics : topics.map((values) => values.map((value) => ({ ...value })));
  if (first === undefined) throw new TypeError(`${name} has no input`);
  const hasTopicForEachSide = graph.sources.some(({ topic, type }) => type && topic === merges[0]?.topic);
  let input = inputOf(() => (second === undefined ? first : first.merge(second)));
  if (hasTopicForEachSide && second !== undefined) input = { ...input, sides: () => [first, second] };
  for (const [at, stage] of stages.entries()) {
    const values = addStage(input, stage, name, `stage-${at}`);
    input = inputOf(() => values);
  }
  const results = input.all().to(to);
  if (keep === 'results') results.keep();
  if (keep === 'results-and-deletions') results.map((value) => (isDeletion(value) ? null : value)).keep();
}

function read(from: From, { topic, key, time }: MergeInput, outOfOrderMs: number): Values {
  // The casts are safe: only the story's sender writes these topics.
  const timeOf = (value: unknown): string => String((value as Value).at);
  const values = from(topic, { outOfOrderMs, time: time ? timeOf : 'event' }) as Values;
  return key === undefined ? values : keyedBy(values, key);
}

function keyedBy(values: Values, part: KeyPart): Values {
  return values.keyBy(({ user }, { event }) => (part === 'type' ? event.type : String(user)));
}

function inputOf(all: () => Values): Input {
  return {
    all,
    sides() {
      const values = all();
      const only = (type: string): Values => values.filter((_, { event }) => event.type === type, { deletes: false });
      return [only('order'), only('payment')];
    },
  };
}

function addStage({ all, sides }: Input, stage: DefinedStage, pipeline: string, name: string): Values {
  switch (stage.type) {
    case 'filter':
      return all().filter(({ n = 0 }) => n > stage.above, { deletes: false });
    case 'key':
      return keyedBy(all(), stage.part);
    case 'dedupe':
      return all().dedupe({ name, by: ({ tag }) => tag, withinMs: stage.withinMs });
    case 'scan':
      return all().scan<Totals>(addInPlace, { count: 0, total: 0 }, { name });
    case 'window':
      return all().window(stage.kind, { name }).aggregate(AGGREGATES);
    case 'process':
      return withSessions(all(), stage.gapMs, name);
    case 'throw':
      return all().map((data, { key }) => {
        if (isPoison(data)) throw new Error(complaintOf(pipeline, { key, data }));
        return data;
      });
    default:
      return combined(sides(), stage, name);
  }
}

type Totals = Value & { count: number; total: number };

/** Users change a total in place, and a later throw or a refused commit has to undo that too. */
function addInPlace(totals: Totals, value: Value): Totals {
  return Object.assign(totals, value, { count: totals.count + 1, total: totals.total + (value.n ?? 0) });
}

function withSessions(values: Values, gapMs: number, name: string): Values {
  return values.process<number, Value>({
    name,
    handle(value, { state = 0 }) {
      const total = state + (value.n ?? 0);
      return { state: total, timers: { close: { afterMs: gapMs } }, emit: [{ ...value, total }] };
    },
    onTimer: (_, { state }) => ({ state: null, emit: [{ closed: state }] }),
  });
}

function combined(
  [orders, payments]: ReturnType<Input['sides']>,
  stage: Extract<DefinedStage, { type: 'join' | 'lookup' | 'combineLatest' }>,
  name: string,
): Values {
  switch (stage.type) {
    case 'join':
      return orders
        .join(payments, { name, withinMs: stage.withinMs, unmatched: stage.unmatched })
        .map(({ left, right }) => ({ ...(left && { n: left.n }), ...(right && { paid: right.n }) }));
    case 'lookup':
      return orders.lookup(payments, { name }).map(({ left, right }) => ({ ...left, row: right }));
    case 'combineLatest':
      return orders.combineLatest(payments, { name }).map(({ left, right }) => ({
        ...((left?.seq ?? 0) > (right?.seq ?? 0) ? left : right),
        order: left?.n ?? null,
        payment: right?.n ?? null,
      }));
  }
}
