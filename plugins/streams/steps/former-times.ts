/**
 * A growth to a number of partitions that is no multiple of the old one joins keys whose steps have reached different times. The highest
 * would make the values late that earlier steps still hold for other keys, and the lowest would open closed windows again. So a step's
 * time begins again, and each key keeps the time of its former partition until the step has passed that.
 *
 * State: `!former` lists those times, the latest first. Bound: one for each partition of each such growth.
 */

import { partitionOfKey, type StateStore } from 'threadkeeper/plugin';
import { adoptEntry } from '../../../core/events/operators/moved-entries.ts';
import type { StepEntries, StepScope } from '../step.ts';

export const FORMER = '!former';

interface FormerTime {
  readonly partition: number;
  /** How many partitions there were. */
  readonly of: number;
  readonly timeMs: number;
}

/** Where a kind of step stores its time. */
export interface StoredTime {
  readonly name: string;
  /** Makes the time begin again. @returns what it was */
  rewind(state: StateStore): number;
}

export function withFormerTimes(time: StoredTime, others: StepEntries): StepEntries {
  const adoptOther = others.moves?.adopt ?? adoptEntry;
  return {
    ...others,
    moves: {
      ...others.moves,
      beforeJoining({ name, growth, partition }, state) {
        const timeMs = name === time.name ? time.rewind(state) : -Infinity;
        if (timeMs === -Infinity) return [];
        add(state, [{ partition, of: growth, timeMs }]);
        return [FORMER];
      },
      adopt(entry, state) {
        if (entry.name === FORMER) add(state, entry.value as readonly FormerTime[]);
        else adoptOther(entry, state);
      },
    },
  };
}

/** The step's time for this key. */
export function timeForKey(key: string, { state, partition: own, watermarkMs }: StepScope): number {
  const times = state.get(FORMER) as readonly FormerTime[] | undefined;
  if (times === undefined) return watermarkMs;
  for (const { partition, of, timeMs } of times) {
    if (timeMs <= watermarkMs) break;
    // Values without a key stay in their partition.
    if (partition === (key === '' ? own : partitionOfKey(key, of))) return timeMs;
  }
  return watermarkMs;
}

export function forgetFormerTimes(state: StateStore): void {
  if (timesIn(state) !== undefined) state.delete(FORMER);
}

function timesIn(state: StateStore): readonly FormerTime[] | undefined {
  return state.get(FORMER) as readonly FormerTime[] | undefined;
}

function add(state: StateStore, times: readonly FormerTime[]): void {
  const unique = new Map([...(timesIn(state) ?? []), ...times].map((one) => [`${one.partition}/${one.of}`, one]));
  const latestFirst = [...unique.values()].sort((a, b) => b.timeMs - a.timeMs);
  state.put(FORMER, latestFirst);
}
