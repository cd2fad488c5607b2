/**
 * A stream has one clock. A window and a join have their own too, but that is pinned (step-state.ts): it only remembers how far the
 * step's time has come.
 */

import type { StateStore } from 'threadkeeper/plugin';
import { CLOCK_ENTRY, resetClock, rewindPinnedClock } from '../../../core/events/operators/event-clock.ts';
import type { StepScope } from '../step.ts';
import { forgetFormerTimes, type StoredTime } from './former-times.ts';

/** The rules that `pinnedClock` has. The state records them with a window's options. */
export const PINNED_TIME = { outOfOrderMs: 0, aheadMs: 1e15, idleMs: null, holds: 'pinned' } as const;

export const PINNED_CLOCK: StoredTime = { name: CLOCK_ENTRY, rewind: rewindPinnedClock };

export function restartTime(state: StateStore): void {
  resetClock(state);
  forgetFormerTimes(state);
}

/** Lets the pinned clock move to the step's time. */
export function advanced<Scope extends StepScope>(scope: Scope): Scope {
  scope.state.limits.advancedMs = scope.watermarkMs;
  return scope;
}
