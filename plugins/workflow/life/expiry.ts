/** When an ended run is deleted. */

import type { TimerSetting, ViewedKey } from '../../../core/hooks/index.ts';
import { hasEnded } from '../../runs/run-state.ts';
import { isWholeRun } from '../earlier-releases/formats.ts';
import { isRetried } from '../earlier-releases/label-retry.ts';
import { isHead } from '../stored/head.ts';

/** The timer `forget`. @param sinceMs  default: from now */
export function forgetAfter(keepMs: number, sinceMs?: number): TimerSetting | null {
  if (keepMs === Infinity) return null;
  return sinceMs === undefined ? { afterMs: keepMs } : { at: sinceMs + keepMs };
}

/** @param keepMs  only if the definition sets it */
export function expiryOf(keepMs = Infinity) {
  return {
    timer: 'forget',
    keepMs: { done: keepMs, failed: keepMs },
    dueMsOf({ state, labels }: ViewedKey): number | undefined {
      if (!isHead(state) && !isWholeRun(state)) return undefined;
      const refusedAtMs = isHead(state) ? state.refusedAtMs : undefined;
      if (state.status === 'not-started') return (refusedAtMs ?? Infinity) + keepMs;
      if (!hasEnded(state) || isRetried(state, labels)) return undefined;
      return Math.max(state.endedAtMs ?? Infinity, refusedAtMs ?? 0) + keepMs;
    },
  };
}
