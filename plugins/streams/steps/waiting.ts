/**
 * The values that wait until a step's time has reached them. Those of equal times keep the order of their arrival.
 *
 * State: `w <time> <number><key>` holds an event, and `!next` the next number.
 */

import { type CloudEvent, type StateStore, timeKey } from 'threadkeeper/plugin';
import { copyOf } from '../../../core/events/operators/state-values.ts';
import { TimeIndex } from '../../../core/events/operators/time-index.ts';
import { earlier, NOT_PENDING } from '../../../core/events/operators/timed-operator.ts';
import type { HeldItem } from '../../../core/hooks/operator.ts';
import { keyIn, type Output, type Step, storable, timeOf } from '../step.ts';

export const WAITING = new TimeIndex({ prefix: 'w' });
export const NEXT = '!next';
const NUMBER_LENGTH = timeKey(0).length;
/** No index leads from a key to its values, so a look inside reads only the oldest. */
const INSPECTED_MAX = 10_000;

export function addWaiting(state: StateStore, event: CloudEvent): void {
  putWaiting(state, { ...event, data: storable(event.data, 'the value') });
}

/** For an event that nobody will change. */
export function putWaiting(state: StateStore, event: CloudEvent): void {
  const number = Number(state.get(NEXT) ?? 0);
  state.put(WAITING.nameOf(timeOf(event), timeKey(number) + keyIn(event)), event);
  state.put(NEXT, number + 1);
}

/** Takes the oldest value, if it is due. */
export function takeWaiting(state: StateStore, watermarkMs: number): readonly Output[] {
  const { entries } = WAITING.takeDue(state, watermarkMs, 1);
  return entries.map(({ value }) => ({ event: copyOf(value as CloudEvent), topic: null, isResult: true }));
}

/** A window or a join takes many results from its state at once. Those for which a pass has no room wait here, and go first in the next. */
export function withBacklog(step: Step): Step {
  return {
    ...step,
    outlook(state) {
      const [own, timeMs] = [step.outlook?.(state) ?? null, WAITING.firstMs(state)];
      if (timeMs === Infinity) return own;
      const { dueMs = Infinity, pending = NOT_PENDING, spanMs = 0 } = own ?? {};
      return { dueMs: Math.min(dueMs, timeMs), pending: earlier(pending, { timeMs, fromMs: timeMs - spanMs }), spanMs };
    },
    takeDue(scope) {
      const waiting = takeWaiting(scope.state, scope.watermarkMs);
      return waiting.length > 0 ? waiting : (step.takeDue?.(scope) ?? []);
    },
  };
}

export function keyOfWaiting(name: string): string | null {
  return WAITING.restOf(name)?.slice(NUMBER_LENGTH) ?? null;
}

export function waitingOf(key: string, state: StateStore): readonly HeldItem[] {
  const events = WAITING.peek(state, INSPECTED_MAX).map(({ value }) => value as CloudEvent);
  const own = events.filter((event) => keyIn(event) === key);
  return own.map(({ time, data }) => ({ kind: 'waiting value', start: time, value: data }));
}
