/** Tells the runtime how to put the inputs of a stream in order. It passes their events on as they are. */

import { type CloudEvent, type Generator, NonRetryableError, type StepRecipe } from 'threadkeeper/plugin';
import type { MergedInput } from '../../core/hooks/merge-access.ts';
import { type Graph, isGroupedTable, type Source } from './graph.ts';
import { timeTextOf } from './item.ts';
import type { SourcePlan } from './steps/from.ts';

export function inputsRecipe(graph: Graph): StepRecipe<Generator> {
  const { tables, clock } = graph;
  const merges = plansOf(graph).map(({ topic, hasOwnTime }) => {
    return { topic, key: null, time: hasOwnTime ? 'time' : null, isTable: tables.includes(topic) };
  });
  return {
    instances: 'one',
    restart: true,
    flow: () => ({ merges }),
    create(_, { mergeTopics, checkpoint, signal, clock: system }) {
      if (mergeTopics === undefined) throw new NonRetryableError('a stream runs only in a pipeline');
      const ordered = orderedInputsOf(graph, () => system.now());
      return mergeTopics({ inputs: ordered, idleMs: clock?.idleMs ?? null, checkpoint, signal });
    },
  };
}

export function orderedInputsOf(graph: Graph, now: () => number): readonly MergedInput[] {
  return plansOf(graph).map((plan) => {
    const timeOf = (event: CloudEvent) => timeIn(plan, event, now());
    return {
      topic: plan.topic,
      isTable: graph.tables.includes(plan.topic),
      aheadMs: isGroupedTable(graph, plan.topic) ? graph.clock?.aheadMs : undefined,
      convert: (event: CloudEvent) => event,
      timeOf: plan.hasOwnTime ? timeOf : undefined,
      isReadable: plan.hasSchema ? (event: CloudEvent) => timeOf(event) !== null : undefined,
    };
  });
}

function plansOf({ inputs, sources }: Graph): readonly SourcePlan[] {
  return inputs.map((topic) => (sources.find(({ plan }) => plan.topic === topic) as Source).plan);
}

/** Null if reading it throws. The step `from` reads the event again, and then makes the dead letter. */
function timeIn(plan: SourcePlan, event: CloudEvent, nowMs: number): string | null {
  try {
    return timeTextOf(plan.read(event, nowMs));
  } catch {
    return null;
  }
}
