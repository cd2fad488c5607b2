/** What a backfill needs of a stream's steps. runtime/streams/backfill runs it. */

import type { Operator, StepContext } from 'threadkeeper/plugin';
import { StepGraph } from '../../../core/events/backfill/branch.ts';
import type { BackfillRecipe, StoredRows } from '../../../core/hooks/backfill-access.ts';
import type { Graph } from '../graph.ts';
import { orderedInputsOf } from '../inputs.ts';
import { operatorOf } from '../operator.ts';
import { outlinedLayoutOf } from '../outline.ts';
import { type Layout, prefixOf, recordedLayout, whyUnclear } from '../step-state.ts';
import { GROUPED_ROWS } from '../steps/group-by.ts';
import { historyEntryOf } from '../steps/history.ts';
import { LATEST_ROWS } from '../steps/latest.ts';
import { branchGraphOf } from './branch-graph.ts';
import { planSwitch } from './generations.ts';

const ROWS: Partial<Record<string, StoredRows>> = { groupBy: GROUPED_ROWS, combineLatest: LATEST_ROWS };

export function backfillRecipe(graph: Graph): BackfillRecipe<StepContext, Operator> {
  const { nodes, isMerged, clock } = graph;
  const facts = nodes.map(({ name, kind, inputs, plan: { hasState = false, table, topic = null, past = null } }) => {
    return { name, kind, inputs, hasState, table: table?.name ?? null, topic, past };
  });
  return {
    graph: new StepGraph(facts),
    isMerged,
    aheadMs: clock?.aheadMs ?? 0,
    outOfOrderMs: clock?.outOfOrderMs ?? 0,
    inputs: (now) => orderedInputsOf(graph, now),
    shadowOf(wanted, context) {
      const { graph: own, ...ofTables } = branchGraphOf(graph, wanted);
      return { operator: operatorOf(own, context), ...ofTables };
    },
    listIn({ stored: value, statelessRuns, ...past }, nowMs) {
      const [stored, wanted] = [value as Layout | undefined, { ...outlinedLayoutOf(graph), statelessRuns }];
      return (stored && whyUnclear(stored, wanted)) ?? recordedLayout({ stored, ...past }, wanted, nowMs);
    },
    planSwitch: (list, wanted) => planSwitch(list as Layout, wanted),
    rowsOf(list, name) {
      const step = (list as Layout).steps.find((one) => one.name === name && !one.isRemoved);
      const rows = step && ROWS[step.kind];
      if (step === undefined || rows === undefined) return null;
      const shadowPrefix = prefixOf({ ...step, generation: 0 }) + rows.prefix;
      return { ...rows, prefix: prefixOf(step) + rows.prefix, shadowPrefix };
    },
    entryOfWindow(list, { table, key }, window) {
      const name = facts.find((step) => step.table === table)?.name;
      const step = (list as Layout).steps.find((one) => one.name === name && !one.isRemoved);
      return step === undefined ? null : prefixOf(step) + historyEntryOf(key, window);
    },
  };
}
