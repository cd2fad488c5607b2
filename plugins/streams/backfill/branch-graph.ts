/**
 * Turns a stream's graph into that of one branch. Each step keeps its name and its position, and those outside get no value.
 *
 * If events are gone, a *gate* before each table holds back the results that lack some, unless they are marked as partial (E756).
 */

import type { Branch, StepFacts } from '../../../core/events/backfill/branch.ts';
import { endOf, overlaps } from '../../../core/events/backfill/losses.ts';
import type { Cutoff } from '../../../core/events/backfill/proof.ts';
import type { StateTable } from '../../../core/events/operators/state-table.ts';
import type { WantedShadow } from '../../../core/hooks/backfill-access.ts';
import type { Graph, Node } from '../graph.ts';
import type { Item } from '../item.ts';
import { isPartial, noteLack } from '../partial.ts';
import { passResult, type Step, type StepPlan, type StepState } from '../step.ts';
import { partOfState, prefixOf } from '../step-state.ts';
import { tap } from '../steps/stateless.ts';
import { spanOfId } from '../windows/results.ts';

const UNUSED = { kind: 'filter', plan: { create: () => ({ push() {} }) }, consumers: [] } as const;

/** @returns also what tells the steps in a new table which events they will lack */
export function branchGraphOf(graph: Graph, { branch, cutoff, leavesOut }: WantedShadow) {
  const runs = (at: number): boolean => branch.running.includes(branch.graph.steps[at] as StepFacts);
  const steps: Step[] = [];
  const nodes = graph.nodes.map((node): Node => {
    if (!runs(node.at)) return { ...node, ...UNUSED };
    const plan = branch.skipsTaps && node.kind === 'tap' ? tap.plan(() => {}) : node.plan;
    const create: StepPlan['create'] = (setup) => (steps[node.at] = without(plan.create(setup), node, leavesOut));
    return { ...node, plan: { ...node.plan, create }, consumers: node.consumers.filter(({ at }) => runs(at)) };
  });
  const sources = graph.sources.filter(({ at }) => runs(at));
  const prepare = (table: StateTable): void => {
    table.limits.lacked = cutoff?.missed;
    for (const node of nodes) {
      const lost = cutoff?.lostInput.get(node.name) ?? [];
      const state = stateOf(node, table);
      if (cutoff?.marking.includes(node.name)) noteLack(state, endOf(lost));
      else for (const [fromMs, toMs] of lost) steps[node.at]?.onLostPast?.(state, { fromMs, toMs: toMs + 1 });
    }
  };
  const replaced = nodes.filter(({ kind, name }) => kind !== 'keep' && branch.stored.some((one) => one.name === name));
  return {
    graph: { ...graph, nodes: cutoff === null ? nodes : withGates(nodes, branch, cutoff), sources },
    prepare,
    noteLack(table: StateTable, untilMs: number): void {
      for (const node of replaced) noteLack(stateOf(node, table), untilMs);
    },
  };
}

function stateOf(node: Node, table: StateTable): StepState {
  return partOfState(table, prefixOf({ ...node, generation: 0, isRemoved: false }));
}

/** Changes the step, so that it releases no result that is left out. */
function without(step: Step, { name, plan }: Node, leavesOut: WantedShadow['leavesOut']): Step {
  if (leavesOut === undefined || plan.hasState !== true) return step;
  const release = step.release?.bind(step) ?? passResult;
  step.release = (result, node) => {
    if (!leavesOut({ step: name, id: result.item.id, key: result.item.key })) release(result, node);
  };
  return step;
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

function gateBefore(table: StepFacts, { graph }: Branch, cutoff: Cutoff): Step {
  const earlier = graph.upTo(graph.inputsOf(table));
  const hasWindows = earlier.some(({ kind }) => kind === 'window');
  // Without such a step, a value comes from one event. Its rank then decides (new-values.ts).
  const mixesEvents = earlier.some(({ past }) => (past?.reachMs ?? 0) > 0);
  // What only the table has had, through an earlier chain, is missing from no result.
  const lost = mixesEvents ? graph.inputsOf(table).flatMap(({ name }) => cutoff.lost.get(name) ?? []) : [];
  const passes = (item: Item): boolean => {
    const span = hasWindows ? spanOfId(item.id) : null;
    if (isPartial(item)) return true;
    if ((span?.startMs ?? item.timeMs) < cutoff.keepsBeforeMs) return false;
    const timeMs = span === null ? item.timeMs : span.endMs - 1;
    return !overlaps(lost, timeMs, timeMs);
  };
  return {
    push(item, node) {
      if (passes(item)) node.next(item);
    },
    drop(drop, node) {
      if (passes(drop.item)) node.drop(drop);
    },
  };
}
