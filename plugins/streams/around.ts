/** What a definition may have around its operator: a merge of its inputs before it, and the handler of `keep` after it. */

import {
  type CloudEvent,
  eventTimeMs,
  type Generator,
  type Handler,
  type Handling,
  type KeyAccess,
  NonRetryableError,
  type StepRecipe,
} from 'threadkeeper/plugin';
import { DELETION_MS, type KeptState, wins } from '../../core/events/state/kept-values.ts';
import type { Graph, Source } from './graph.ts';
import { type Item, timeTextOf, withoutRecord } from './item.ts';
import { RANK_MARK } from './letters.ts';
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

/** The entry with the rank of a key's last `null`, and the timer that removes it. */
const DELETED = 'deleted';

export const KEEP_RECIPE: StepRecipe<Handler> = {
  state: true,
  entries: true,
  concurrency: 100,
  defaults: { threads: 0 },
  view: {
    listsOnlyStates: true,
    show: (state) => (state as KeptState).value,
    store: (value) => ({ state: value === null ? null : { value, rankMs: null } }),
  },
  create: () => ({
    handle(event, { state, entries }: Handling & KeyAccess) {
      if (state !== undefined) return changeOf(event, (state as KeptState).rankMs);
      return entries.get<number>(DELETED).then((deletedMs) => changeOf(event, deletedMs ?? null));
    },
    onTimer: () => ({ entries: { [DELETED]: null } }),
  }),
};

/** @param latestMs  the rank of the key's value, or of its deletion */
function changeOf(event: CloudEvent, latestMs: number | null) {
  const [value = null, rankMs] = [event.data, Number(event[RANK_MARK] ?? eventTimeMs(event, Number.NaN))];
  if (!wins(rankMs, latestMs)) return {};
  if (value !== null) return { state: { value, rankMs } satisfies KeptState };
  // An expiry outranks all values, also those to come.
  if (rankMs === Infinity) return { state: null };
  return { state: null, entries: { [DELETED]: rankMs }, timers: { [DELETED]: { afterMs: DELETION_MS } } };
}
