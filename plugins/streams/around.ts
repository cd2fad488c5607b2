/** What a definition may have before its operator: a merge of its inputs. */

import { type CloudEvent, type Generator, NonRetryableError, type StepRecipe } from 'threadkeeper/plugin';
import type { Graph, Source } from './graph.ts';
import { type Item, timeTextOf, withoutRecord } from './item.ts';
import { INPUT_MARK, type SourcePlan, TIME_MARK } from './steps/from.ts';

export function mergeRecipe({ inputs, tables, sources, clock }: Graph): StepRecipe<Generator> {
  const plans = inputs.map((topic) => (sources.find(({ plan }) => plan.topic === topic) as Source).plan);
  const merges = plans.map(({ topic, hasOwnTime }) => {
    return { topic, key: null, time: hasOwnTime ? 'time' : null, isTable: tables.includes(topic) };
  });
  return {
    instances: 'one',
    restart: true,
    flow: () => ({ merges }),
    create(_, { mergeTopics, checkpoint, signal, clock: system }) {
      if (mergeTopics === undefined) throw new NonRetryableError('a definition runs only in a pipeline');
      const merged = plans.map((plan) => {
        const read = (event: CloudEvent) => tryRead(plan, event, system.now());
        return {
          topic: plan.topic,
          isTable: tables.includes(plan.topic),
          convert: (event: CloudEvent) => Object.assign(withoutRecord(event), { [INPUT_MARK]: plan.topic }),
          retime: plan.hasOwnTime ? (event: CloudEvent) => retimed(event, read(event)) : undefined,
          isReadable: plan.hasSchema ? (event: CloudEvent) => read(event) !== null : undefined,
        };
      });
      return mergeTopics({ inputs: merged, idleMs: clock?.idleMs ?? null, checkpoint, signal });
    },
  };
}

/** Null if that throws. The step `from` reads the event again, and then makes the dead letter. */
function tryRead(plan: SourcePlan, event: CloudEvent, nowMs: number): Item | null {
  try {
    return plan.read(event, nowMs);
  } catch {
    return null;
  }
}

function retimed(event: CloudEvent, read: Item | null): CloudEvent | null {
  if (read === null) return null;
  const times = { time: timeTextOf(read), ...(event.time !== undefined && { [TIME_MARK]: event.time }) };
  return Object.assign(withoutRecord(event), times);
}
