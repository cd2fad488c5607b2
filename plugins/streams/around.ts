/** What a definition may have around its operator: a merge of its inputs before it, and the handler of `keep` after it. */

import { type CloudEvent, type Generator, type Handler, NonRetryableError, type StepRecipe } from 'threadkeeper/plugin';
import type { Graph, Source } from './graph.ts';
import { rankOf } from './step.ts';
import { INPUT_MARK, TIME_MARK, withoutRecord } from './steps/from.ts';

export function mergeRecipe({ inputs, sources, clock }: Graph): StepRecipe<Generator> {
  const firsts = inputs.map((topic) => sources.find(({ plan }) => plan.topic === topic) as Source);
  return {
    instances: 'one',
    restart: true,
    flow: () => ({
      merges: firsts.map(({ plan }) => ({ topic: plan.topic, key: null, time: plan.hasOwnTime ? 'time' : null })),
    }),
    create(_, { mergeTopics, checkpoint, signal, clock: system }) {
      if (mergeTopics === undefined) throw new NonRetryableError('a definition runs only in a pipeline');
      const merged = firsts.map(({ plan }) => ({
        topic: plan.topic,
        convert: (event: CloudEvent) => Object.assign(withoutRecord(event), { [INPUT_MARK]: plan.topic }),
        retime: plan.hasOwnTime
          ? (event: CloudEvent) => retimed(event, () => plan.read(event, system.now()))
          : undefined,
      }));
      return mergeTopics({ inputs: merged, idleMs: clock?.idleMs ?? null, checkpoint, signal });
    },
  };
}

/** The step `from` reads the event again, and makes the dead letter if that throws. */
function retimed(event: CloudEvent, read: () => CloudEvent): CloudEvent {
  try {
    const times = { time: String(read().time), ...(event.time !== undefined && { [TIME_MARK]: event.time }) };
    return Object.assign(withoutRecord(event), times);
  } catch {
    return event;
  }
}

interface Kept {
  readonly value: unknown;
  /** Null: `setState` has written it, and any value replaces it. */
  readonly rankMs: number | null;
}

export const KEEP_RECIPE: StepRecipe<Handler> = {
  state: true,
  concurrency: 100,
  defaults: { threads: 0 },
  view: {
    show: (state) => (state as Kept).value,
    store: (value) => ({ state: value === null ? null : { value, rankMs: null } }),
  },
  create: () => ({
    handle(event, { state }) {
      const [value = null, rankMs] = [event.data, rankOf(event)];
      if (rankMs < ((state as Kept | undefined)?.rankMs ?? rankMs)) return {};
      return { state: value === null ? null : ({ value, rankMs } satisfies Kept) };
    },
  }),
};
