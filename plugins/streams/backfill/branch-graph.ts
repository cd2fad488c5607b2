/**
 * Turns a definition's graph into that of one branch. Each step keeps its name and its position, and those outside get no value.
 *
 * With `from`, a *gate* before each table holds back what the backfill may not replace (E756).
 */

import { type Branch, isTotal, type StepFacts } from '../../../core/events/backfill/branch.ts';
import type { Cutoff } from '../../../core/hooks/backfill-access.ts';
import { spanOfId } from '../../operators/window/results.ts';
import type { Graph, Node } from '../graph.ts';
import { type Item, isoOf } from '../item.ts';
import { notePartialTotal } from '../notices/kept-windows.ts';
import { NOTHING, passed, type Step, type StepPlan } from '../step.ts';

const UNUSED = { kind: 'filter', plan: { create: () => ({ apply: () => NOTHING }) }, consumers: [] } as const;

export function branchGraphOf(graph: Graph, branch: Branch, cutoff: Cutoff | null): Graph {
  const runs = (at: number): boolean => branch.running.includes(branch.graph.steps[at] as StepFacts);
  const nodes = graph.nodes.map((node): Node => {
    if (!runs(node.at)) return { ...node, ...UNUSED };
    const plan = cutoff?.lacksEvents && cutoff.added.includes(node.name) ? lackingPast(node.plan, cutoff) : node.plan;
    return { ...node, plan, consumers: node.consumers.filter(({ at }) => runs(at)) };
  });
  const sources = graph.sources.filter(({ at }) => runs(at));
  return { ...graph, nodes: cutoff === null ? nodes : withGates(nodes, branch, cutoff), sources };
}

function lackingPast(plan: StepPlan, { fromMs }: Cutoff): StepPlan {
  const wholeMs = fromMs + (plan.past?.reachMs ?? Infinity);
  const create: StepPlan['create'] = (setup) => {
    const step = plan.create(setup);
    const apply = step.apply.bind(step);
    step.apply = (item, scope, side) => {
      if (item.timeMs < wholeMs) step.onLackedPast?.(scope.state, fromMs);
      return apply(item, scope, side);
    };
    return step;
  };
  return { ...plan, create };
}

/** The gates come last in the list. Values go by the consumers, and a table still has the time of its inputs. */
function withGates(nodes: readonly Node[], branch: Branch, cutoff: Cutoff): readonly Node[] {
  const tables = nodes.filter(({ kind }) => kind === 'keep');
  const gates = tables.map((table, index): Node => {
    const plan = { create: () => gateBefore(branch.graph.steps[table.at] as StepFacts, branch, cutoff) };
    return { ...table, kind: 'filter', at: nodes.length + index, plan, consumers: [{ at: table.at, side: 0 }] };
  });
  const gated = (at: number): number => gates[tables.findIndex((table) => table.at === at)]?.at ?? at;
  const rewired = nodes.map((node) => ({
    ...node,
    consumers: node.consumers.map(({ at, side }) => ({ at: gated(at), side })),
  }));
  return [...rewired, ...gates];
}

function gateBefore(table: StepFacts, { graph }: Branch, { fromMs, added, watermarkMs, lacksEvents }: Cutoff): Step {
  const isAdded = ({ name }: StepFacts): boolean => added.includes(name);
  const earlier = graph.upTo([table]);
  const windows = earlier.filter(({ kind }) => kind === 'window');
  // Such a window's stored result lacks more than the new one does.
  const takesOpenWindows = windows.every(isAdded);
  const isPartial = lacksEvents && earlier.some((step) => step.kind !== 'window' && isTotal(step));
  const takesAnyTime = isAdded(table);
  const passes = ({ id, timeMs }: Item): boolean => {
    const span = windows.length === 0 ? null : spanOfId(id);
    if (span === null) return takesAnyTime || timeMs >= fromMs;
    return span.startMs >= fromMs || (takesOpenWindows && span.endMs > watermarkMs);
  };
  return { apply: (item) => (passes(item) ? passed(isPartial ? asPartial(item, fromMs) : item) : NOTHING) };
}

function asPartial(item: Item, fromMs: number): Item {
  const marked = { ...item, cause: { ...item.cause, partial: true } };
  notePartialTotal(marked, { start: isoOf(fromMs), end: isoOf(fromMs), aggregates: [] });
  return marked;
}
