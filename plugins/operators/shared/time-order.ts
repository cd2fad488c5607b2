/**
 * Gives an operator its events in the order of their times, in a reprocess with `countLate` (E531). That is for one whose outputs depend
 * on the order, and which has no watermark to pin. Its events wait in its table until all are read, and ticks then release them.
 * plugins/streams/postponed.ts does the same for all steps of a stream.
 *
 * State: `<time> <partition><offset><number><key>` holds an event.
 */

import {
  type CloudEvent,
  eventTimeMs,
  type Operator,
  type OperatorOutput,
  type OperatorScope,
  type StepContext,
  type TickScope,
} from 'threadkeeper/plugin';
import { type RecordJson, recordJsonOf, withRecordJson } from '../../../core/events/envelope/record-json.ts';
import { TimeIndex } from '../../../core/events/operators/time-index.ts';

const POSTPONED = new TimeIndex({ prefix: '\u0001postponed\u0000' });
const DIGITS = 16;
/** One event may let an operator delete a few hundred expired entries. */
const CHANGES_ENOUGH = 1000;
const EVENTS_MAX = 200;

interface Postponed {
  readonly event: CloudEvent;
  readonly record?: RecordJson;
}

interface TimeOrderRules {
  /** Whose entry a waiting event is, for an erase and a growth. */
  readonly keyOf: (event: CloudEvent) => string;
}

/** @param operator  it has no `tick`, and at most one output for each event */
export function inTimeOrder(operator: Operator, { keyOf }: TimeOrderRules, { countsLate }: StepContext): Operator {
  const keyOfEntry = (name: string) => POSTPONED.restOf(name)?.slice(3 * DIGITS) ?? operator.keyOfEntry?.(name) ?? null;
  if (countsLate !== true) return { ...operator, keyOfEntry };
  // An earlier operator may make several events of one.
  let number = 0;
  const postpone = (event: CloudEvent, { state, place, nowMs }: OperatorScope): void => {
    const parts = [place?.partition ?? 0, Math.max(0, place?.offset ?? 0), ++number];
    const rest = parts.map((part) => String(part).padStart(DIGITS, '0')).join('') + keyOf(event);
    const record = recordJsonOf(event);
    const attributes = Object.fromEntries(Object.entries(event).filter(([, value]) => value !== undefined));
    POSTPONED.add(state, eventTimeMs(event, nowMs), rest, { event: attributes, ...(record && { record }) });
  };
  return {
    ...operator,
    keyOfEntry,
    onlyReads: false,
    apply(event, scope) {
      if (scope.state.limits?.isPinned !== true && POSTPONED.firstMs(scope.state) === Infinity)
        return operator.apply(event, scope);
      postpone(event, scope);
      return [];
    },
    tick: (scope) => (scope.state.limits?.isPinned === true ? [] : release(operator, scope)),
  };
}

function release(operator: Operator, scope: TickScope): readonly OperatorOutput[] {
  const { state } = scope;
  const [outputs, changedBefore] = [[] as OperatorOutput[], state.changedKeys ?? 0];
  for (const { timeMs, rest, value } of POSTPONED.peek(state, EVENTS_MAX)) {
    if ((state.changedKeys ?? 0) - changedBefore >= CHANGES_ENOUGH) break;
    const { event, record } = value as Postponed;
    POSTPONED.delete(state, timeMs, rest);
    outputs.push(...operator.apply(withRecordJson(event, record), scope));
  }
  if (POSTPONED.firstMs(state) < Infinity) scope.tickAgain?.();
  return outputs;
}
