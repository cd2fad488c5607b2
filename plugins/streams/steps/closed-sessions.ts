/**
 * Remembers the sessions that have closed last. A late value is a dead letter only if one of them may lack it (E971).
 *
 * State: `!ended` has the ends of the last `REMEMBERED` sessions, each with a hash of its key, and a time by which all others had ended.
 */

import { ringHash, type StateStore } from 'threadkeeper/plugin';
import { adoptEntry } from '../../../core/events/operators/moved-entries.ts';
import type { StepEntries, StepScope } from '../step.ts';
import type { WindowResult } from '../windows/windows.ts';

const ENDED = '!ended';
const REMEMBERED = 64;

type End = readonly [hash: number, endMs: number];
type Ended = readonly [othersMs: number, ends: readonly End[]];

/** Call it before each value. A step that has run without the entry may have closed any session so far. */
export function beginClosed({ state, watermarkMs }: StepScope): void {
  if (state.get(ENDED) === undefined) state.put(ENDED, [Math.max(watermarkMs, Number.MIN_SAFE_INTEGER), []]);
}

export function noteClosed(results: readonly WindowResult[], state: StateStore): void {
  const closed = results.length === 0 ? results : results.filter(({ early }) => early === undefined);
  const ended = closed.length === 0 ? undefined : (state.get(ENDED) as Ended | undefined);
  if (ended !== undefined)
    state.put(ENDED, joined(ended, [ended[0], closed.map(({ key, endMs }) => [ringHash(key), endMs])]));
}

/** Whether a value of this time may belong to a closed session. @param openMs  the start of its key's first open one */
export function mayBeInClosed({ key, timeMs }: { key: string; timeMs: number }, openMs: number, state: StateStore) {
  const [othersMs, ends] = state.get(ENDED) as Ended;
  const hash = ringHash(key);
  // A key's sessions don't overlap, so those before the open one have ended by its start.
  return (timeMs < othersMs && timeMs <= openMs) || ends.some((end) => end[0] === hash && timeMs < end[1]);
}

function joined(own: Ended, other: Ended): Ended {
  const ends = [...own[1], ...other[1]].sort((a, b) => b[1] - a[1]);
  return [Math.max(own[0], other[0], ends[REMEMBERED]?.[1] ?? -Infinity), ends.slice(0, REMEMBERED)];
}

export function withClosedSessions(others: StepEntries): StepEntries {
  const adoptOther = others.moves?.adopt ?? adoptEntry;
  return {
    ...others,
    moves: {
      ...others.moves,
      adopt(entry, state) {
        const own = entry.name === ENDED ? (state.get(ENDED) as Ended | undefined) : undefined;
        if (own === undefined) adoptOther(entry, state);
        else state.put(ENDED, joined(own, entry.value as Ended));
      },
    },
  };
}
