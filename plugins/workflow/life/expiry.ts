/** When an ended run is deleted. */

import type { RunExpiry } from '../../../core/events/entries/run-kind.ts';
import type { TimerSetting, ViewedKey } from '../../../core/hooks/index.ts';
import { isWholeRun } from '../../compat/workflow/formats.ts';
import { parentOf } from '../../runs/ids.ts';
import { hasEnded } from '../../runs/run-state.ts';
import { isHead } from '../stored/head.ts';
import type { StoredStart } from '../stored/records.ts';
import { Run } from '../stored/run.ts';

/** The timer `forget`. @param sinceMs  default: from now */
export function forgetAfter(keepMs: number, sinceMs?: number): TimerSetting | null {
  if (keepMs === Infinity) return null;
  return sinceMs === undefined ? { afterMs: keepMs } : { at: sinceMs + keepMs };
}

/** @param keepMs  only if the definition sets it */
export function expiryOf(keepMs = Infinity): RunExpiry {
  return {
    timer: 'forget',
    keepMs: { done: keepMs, failed: keepMs },
    dueMsOf({ state }: ViewedKey): number | undefined {
      if (!isHead(state) && !isWholeRun(state)) return undefined;
      const refusedAtMs = isHead(state) ? state.refusedAtMs : undefined;
      if (state.status === 'not-started') return (refusedAtMs ?? Infinity) + keepMs;
      if (!hasEnded(state)) return undefined;
      return Math.max(state.endedAtMs ?? Infinity, refusedAtMs ?? 0) + keepMs;
    },
    isKept: ({ state }) => isHead(state) && state.earlyCount !== undefined,
    endedAtMsOf,
    originOf({ entries }) {
      const { partition, offset, event } = entries.get<StoredStart>('start') ?? {};
      return { partition, offset, parent: parentOf(event) };
    },
    childrenNeededBy,
  };
}

/** It needs no definition, so a pool that runs only the children can ask too. */
export function childrenNeededBy({ state, entries }: ViewedKey): readonly string[] {
  if (!isHead(state) || hasEnded(state)) return [];
  const { steps } = new Run(state, entries.list());
  return [...steps.values()].filter(({ status }) => status === 'pending').flatMap(({ child }) => child?.key ?? []);
}

function endedAtMsOf({ state, entries }: ViewedKey): number | undefined {
  if (!isHead(state) && !isWholeRun(state)) return undefined;
  const refusedAtMs = isHead(state) ? state.refusedAtMs : undefined;
  // The key of a refused start may have early events, which wait for its redrive.
  if (state.status === 'not-started') return entries.list({ limit: 1 }).length === 0 ? refusedAtMs : undefined;
  // If a repair has ended the run, its next turn responds to its callers.
  if (!hasEnded(state) || state.callers.length > 0) return undefined;
  return Math.max(state.endedAtMs ?? 0, refusedAtMs ?? 0);
}
