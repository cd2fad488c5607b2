/** The app's streams: the pipelines and topics of a graph, and the two plugins that a user would write for them. */

import { type Graph, isDefinition, type RcPipeline, type Relay, type Stage, TALLY_COUNT } from '../auditor/graph.ts';
import { type Host, isOnLog, type Streams } from '../contracts.ts';

const ORDERS = { part: 'type', is: 'order' };
const PAYMENTS = { part: 'type', is: 'payment' };
const AGGREGATES = { count: { by: 'count' }, n: { by: 'sum', of: 'data.n' }, top: { by: 'max', of: 'data.n' } };
const DAY_MS = 86_400_000;
const YEAR_MS = 365 * 86_400_000;

/** The casts of events and state below are safe: only this app writes them. */
type Data = { readonly seq: number; readonly n: number | null; readonly user: string };

function defineTally({ library }: Host, pipeline: string) {
  return library.plugin.defineOperator({
    name: `${pipeline}-tally`,
    create: () => ({
      keyOfEntry: (name) => name.split(' ')[0] ?? null,
      apply(event, { state }) {
        const [key, data] = [String(event.partitionkey), event.data as Data];
        // Users change stored values in place, and a refused commit has to undo that too.
        const sums = (state.get(key) ?? { total: 0 }) as { total: number };
        sums.total += data.n ?? 0;
        state.put(key, sums);
        state.put(`${key} ${String(data.seq).padStart(6, '0')}`, data.n);
        const entries = state.range(`${key} `, `${key}!`);
        for (const [name] of entries.slice(0, -TALLY_COUNT)) state.delete(name);
        const recent = entries.slice(-TALLY_COUNT).reduce((sum, [, n]) => sum + Number(n), 0);
        return [{ event: { ...event, data: { ...data, total: sums.total, recent } }, topic: null }];
      },
    }),
  });
}

function defineRelay({ library, thread }: Host, { name, to: topic }: RcPipeline, relay: Relay) {
  const { above, key, keepsTime, waitMs } = relay;
  return library.plugin.defineHandler({
    name,
    flow: () => ({ outputs: [{ topic, option: 'to', gets: 'some' }] }),
    create: () => ({
      async handle({ type, time, partitionkey, data }, { signal }) {
        const { n, user } = data as Data;
        await thread.sleep(waitMs * (((n ?? 0) % 10) / 9) ** 3, signal);
        if (n === null || !(n > above)) return {};
        const newKey = key === null ? String(partitionkey) : { type, 'data.user': user }[key];
        return { events: [{ topic, event: { type, partitionkey: newKey, data, ...(keepsTime && { time }) } }] };
      },
    }),
  });
}

function operatorsOf(host: Host, pipeline: string, stage: Stage, timing: object): object[] {
  const timed = 'idleMs' in stage && { ...timing, ...(stage.idleMs !== null && { idleMs: stage.idleMs }) };
  switch (stage.type) {
    case 'filter':
      return [{ use: 'filter', options: { where: { part: 'data.n', above: stage.above } } }];
    case 'key':
    case 'time':
      return [{ use: 'map', options: { [stage.type]: stage.part } }];
    case 'window':
      return [{ use: 'window', options: { ...stage.kind, aggregates: AGGREGATES, ...timed } }];
    case 'join': {
      const { withinMs, unmatched } = stage;
      return [
        { use: 'join', options: { left: ORDERS, right: PAYMENTS, withinMs, unmatched, ...timed } },
        { use: 'map', options: { data: { n: 'data.left.n', paid: 'data.right.n' } } },
      ];
    }
    case 'lookup':
      return [{ use: 'lookup', options: { table: PAYMENTS } }];
    case 'dedupe':
      return [{ use: 'dedupe', options: { by: ['partitionkey', 'data.tag'], withinMs: stage.withinMs } }];
    case 'tally':
      return [{ use: defineTally(host, pipeline) }];
  }
}

/** A start refuses that, unless a `map` says that the results are meant to have the times of their ends. */
function mayFeedLongerWindow({ stages, to }: RcPipeline, graph: Graph): boolean {
  const pipelines = graph.pipelines.flatMap((one) => (isDefinition(one) ? [] : one));
  const isRead = pipelines.some(({ name, merges }) => name === to || merges.some(({ topic }) => topic === to));
  const ownMs = lengthOf(stages.at(-1)) ?? Infinity;
  return isRead && pipelines.some((one) => one.stages.some((stage) => (lengthOf(stage) ?? 0) > ownMs));
}

/** Null unless it is a fixed window. */
function lengthOf(stage: Stage | undefined): number | null {
  if (stage?.type !== 'window' || 'session' in stage.kind) return null;
  const { kind } = stage;
  return 'days' in kind ? DAY_MS : ('tumbling' in kind ? kind.tumbling : kind.hopping).sizeMs;
}

function stepsOf(host: Host, pipeline: RcPipeline, timing: object, graph: Graph): object {
  const { name, merges, stages, relay, to } = pipeline;
  const last = mayFeedLongerWindow(pipeline, graph) ? [{ use: 'map', options: { time: 'data.end' } }] : [];
  return {
    ...(merges.length > 0 && { generator: { use: 'merge', options: { inputs: merges } } }),
    ...(relay === undefined
      ? { operators: [...stages.flatMap((stage) => operatorsOf(host, name, stage, timing)), ...last], to }
      : { handler: { use: defineRelay(host, pipeline, relay), threads: 0, concurrency: relay.concurrency } }),
  };
}

/** @returns the topics, and the settings of each pipeline by its first name */
export function streamsOf(host: Host, { graph, holds = true }: Streams) {
  const timing = { outOfOrderMs: graph.disorderMs, ...(!holds && { hold: false }) };
  // The auditor computes the results from what the sources have at the end.
  const kept = (topic: string) =>
    isOnLog(host.release) && graph.sources.some((one) => one.topic === topic) && { keepHandledMs: YEAR_MS };
  return {
    topics: Object.fromEntries(
      Object.entries(graph.partitions).map(([topic, partitions]) => [topic, { partitions, ...kept(topic) }]),
    ),
    pipelines: Object.fromEntries(
      graph.pipelines.map((one) => [
        one.name,
        isDefinition(one) ? {} : { topic: one.name, ...stepsOf(host, one, timing, graph) },
      ]),
    ),
  };
}
