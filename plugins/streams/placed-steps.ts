/** Creates the steps of a graph, and finds for each the earlier ones that may hold its time back. */

import type { PluginLog, StepContext } from 'threadkeeper/plugin';
import { ofStep } from '../../core/events/notices/remarks.ts';
import { type Graph, type Node, passesRowsOn } from './graph.ts';
import type { Step } from './step.ts';

/** A step with state whose results can reach a later one. */
interface Upstream {
  readonly at: number;
  /** How far the later step stays behind its earliest result. */
  readonly lagMs: number;
}

export interface PlacedStep {
  readonly node: Node;
  readonly step: Step;
  /** Its position among the steps with state; -1 if it has none. */
  readonly stateAt: number;
  readonly upstream: readonly Upstream[];
  /** Whether an event that reaches its first input does so with one value, and reaches nothing else. */
  readonly isOnlyWay: boolean;
}

/** They make at most one value of each. */
const ONE_TO_ONE = ['map', 'filter', 'tap', 'keyBy'];

export function placedSteps(graph: Graph, context: StepContext): readonly PlacedStep[] {
  const { nodes, discarded, clock } = graph;
  const stateful = nodes.filter(({ plan }) => plan.hasState);
  const upstreams = upstreamsOf(nodes);
  return nodes.map((node) => {
    const step = node.plan.create({
      name: node.name,
      parents: node.parents,
      context: contextOfStep(node.name, context),
      discarded,
      isOnlyKept: node.consumers.every(({ at }) => nodes[at]?.kind === 'keep'),
      isMerged: graph.isMerged,
      isKeptLater: node.isKeptLater,
      keeping: node.keeping,
      rowsAheadMs: passesRowsOn(graph, node) ? clock?.aheadMs : undefined,
    });
    const upstream = upstreams[node.at] ?? [];
    return { node, step, stateAt: stateful.indexOf(node), upstream, isOnlyWay: isOnlyWay(graph, node) };
  });
}

function isOnlyWay({ nodes, sources }: Graph, node: Node): boolean {
  let before = nodes[node.inputs[0] ?? -1];
  while (before?.consumers.length === 1 && ONE_TO_ONE.includes(before.kind)) before = nodes[before.inputs[0] ?? -1];
  const topic = sources.find(({ at }) => at === before?.at)?.plan.topic;
  return before?.consumers.length === 1 && sources.filter(({ plan }) => plan.topic === topic).length === 1;
}

function upstreamsOf(nodes: readonly Node[]): readonly (readonly Upstream[])[] {
  const upstreams: (readonly Upstream[])[] = [];
  for (const { kind, inputs } of nodes) {
    const lags = new Map<number, number>();
    for (const [side, input] of inputs.entries()) {
      // A value also waits for the rows of its own time.
      const ownLagMs = kind === 'lookup' && side === 1 ? 1 : 0;
      for (const { at, lagMs } of [{ at: input, lagMs: 0 }, ...(upstreams[input] ?? [])])
        if (nodes[at]?.plan.hasState) lags.set(at, Math.max(lags.get(at) ?? 0, lagMs + ownLagMs));
    }
    upstreams.push(Array.from(lags, ([at, lagMs]) => ({ at, lagMs })));
  }
  return upstreams;
}

function contextOfStep(step: string, context: StepContext): StepContext {
  const { log, followNotices } = context;
  return { ...context, log: logOf(step, log), followNotices: followNotices && ofStep(followNotices, `step ${step}`) };
}

function logOf(step: string, log: PluginLog): PluginLog {
  return {
    info: (text) => log.info(`step ${step}: ${text}`),
    warn: (text, stack) => log.warn(`step ${step}: ${text}`, stack),
  };
}
