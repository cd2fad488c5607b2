/** What a backfill needs of a definition's steps. runtime/pipelines/operations/backfill runs it. */

import type { Operator, StepContext } from 'threadkeeper/plugin';
import { StepGraph } from '../../../core/events/backfill/branch.ts';
import type { BackfillRecipe } from '../../../core/hooks/backfill-access.ts';
import { type Graph, layoutOf } from '../graph.ts';
import { orderedInputsOf } from '../inputs.ts';
import { operatorOf } from '../operator.ts';
import { type Layout, prefixOf, recordedLayout, whyUnclear } from '../step-state.ts';
import { historyEntryOf } from '../steps/history.ts';
import { branchGraphOf } from './branch-graph.ts';
import { planSwitch } from './generations.ts';

export function backfillRecipe(graph: Graph): BackfillRecipe<StepContext, Operator> {
  const { nodes, isMerged, clock } = graph;
  const facts = nodes.map(({ name, kind, inputs, plan: { hasState = false, table, topic = null, past = null } }) => {
    return { name, kind, inputs, hasState, table: table?.name ?? null, topic, past };
  });
  return {
    graph: new StepGraph(facts),
    isMerged,
    aheadMs: clock?.aheadMs ?? 0,
    // Each partition has its own state unless they are merged, so no order among them matters.
    inputs: (now) =>
      isMerged ? orderedInputsOf(graph, now) : graph.inputs.map((topic) => ({ topic, convert: (event) => event })),
    operatorOf: (branch, cutoff, context) => operatorOf(branchGraphOf(graph, branch, cutoff), context),
    listIn({ stored: value, hasHadEvents }, nowMs) {
      const [stored, wanted] = [value as Layout | undefined, layoutOf(graph)];
      return (stored && whyUnclear(stored, wanted)) ?? recordedLayout({ stored, hasHadEvents }, wanted, nowMs);
    },
    planSwitch: (list, branch, cutoff) => planSwitch(list as Layout, branch, cutoff),
    entryOfWindow(list, { table, key }, window) {
      const name = facts.find((step) => step.table === table)?.name;
      const step = (list as Layout).steps.find((one) => one.name === name && !one.isRemoved);
      return step === undefined ? null : prefixOf(step) + historyEntryOf(key, window);
    },
  };
}
