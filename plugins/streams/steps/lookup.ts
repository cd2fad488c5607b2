/**
 * The step `lookup`. Rows go into the operator of that name at once, with its history. Values wait for their time, so that no row
 * which is still on time comes after them.
 *
 * State: the operator's entries after `r`, the waiting values, and with a `ttlMs`, `x <time> <key>` for each row.
 */

import {
  type CloudEvent,
  discardWithoutKey,
  fields,
  number,
  type Operator,
  type StepContext,
} from 'threadkeeper/plugin';
import { copyOf } from '../../../core/events/operators/state-values.ts';
import { TimeIndex } from '../../../core/events/operators/time-index.ts';
import lookupOperator from '../../operators/lookup.ts';
import {
  isoOf,
  keyIn,
  NAME_OPTION,
  ownEvent,
  passed,
  SPAN,
  type StepPlan,
  type StepScope,
  storable,
  timeOf,
  validated,
  withValue,
} from '../step.ts';
import { partOfState } from '../step-state.ts';
import { BuiltIn } from './built-in.ts';
import { TTL_OPTION } from './key-table.ts';
import { addWaiting, keyOfWaiting, takeWaiting, WAITING, waitingOf } from './waiting.ts';

const TABLE = { table: { part: 'type', is: 'row' } };
const LOOKUP = new BuiltIn(lookupOperator, TABLE);
const ROWS = 'r';
const EXPIRIES = new TimeIndex({ prefix: 'x' });
const OPTIONS = fields({ ...NAME_OPTION, ...TTL_OPTION, historyMs: number({ ...SPAN, otherwise: 86_400_000 }) });

interface Row {
  readonly value: unknown;
  readonly timeMs: number;
}

export function keyOfLookupEntry(name: string, context: StepContext): string | null {
  if (name.startsWith(ROWS)) return LOOKUP.eraser(context).keyOfEntry?.(name.slice(ROWS.length)) ?? null;
  return EXPIRIES.restOf(name) ?? keyOfWaiting(name);
}

export function lookup(options: unknown): StepPlan {
  const { name, ttlMs: givenTtlMs, historyMs } = validated(OPTIONS, options);
  const ttlMs = givenTtlMs ?? Infinity;
  const checked = LOOKUP.check({ ...TABLE, historyMs });
  return {
    name,
    hasState: true,
    create({ context: { onMissingRow, ...context }, discarded }) {
      const operator = LOOKUP.create(checked, context);
      const expire = (scope: StepScope): void => {
        for (const { rest: key, timeMs } of EXPIRIES.takeDue(scope.state, scope.watermarkMs - ttlMs).entries) {
          const expiry = ownEvent(context, key, { id: 'expiry', time: isoOf(timeMs + ttlMs) });
          if (rowFor(operator, expiry, scope)?.timeMs === timeMs) setRow(operator, expiry, null, scope);
        }
      };
      return {
        apply(event, scope, side) {
          const [key, timeMs] = [keyIn(event), timeOf(event)];
          if (side === 0) addWaiting(scope.state, event);
          else if (key === '') return [{ ...discardWithoutKey(event, 'key', discarded), event }];
          else if (event.data === null) setRow(operator, event, null, scope);
          else {
            setRow(operator, event, { value: storable(event.data, 'the row'), timeMs }, scope);
            if (ttlMs < Infinity) scope.state.put(EXPIRIES.nameOf(timeMs, key), 0);
          }
          return [];
        },
        outlook(state) {
          const timeMs = WAITING.firstMs(state);
          const dueMs = ttlMs < Infinity ? Math.min(timeMs, EXPIRIES.firstMs(state) + ttlMs) : timeMs;
          return { dueMs, pending: { timeMs, fromMs: timeMs }, spanMs: 0 };
        },
        takeDue(scope) {
          if (ttlMs < Infinity) expire(scope);
          return takeWaiting(scope.state, scope.watermarkMs);
        },
        release(event, scope) {
          const row = rowFor(operator, event, scope);
          const right = row === null || row.timeMs + ttlMs <= timeOf(event) ? null : copyOf(row.value);
          if (right === null) onMissingRow?.();
          return passed(withValue(event, { left: event.data, right }));
        },
        countDue: (state, ms, max) => WAITING.countDue(state, ms, max),
        inspect(key, state, max) {
          const rows = operator.inspect?.(key, partOfState(state, ROWS), max) ?? [];
          return [...rows.map((row) => ({ ...row, value: (row.value as Row).value })), ...waitingOf(key, state)];
        },
      };
    },
  };
}

function apply(operator: Operator, event: CloudEvent, scope: StepScope) {
  return operator.apply(event, { ...scope, state: partOfState(scope.state, ROWS) });
}

function setRow(operator: Operator, event: CloudEvent, row: Row | null, scope: StepScope): void {
  apply(operator, { ...withValue(event, row), type: 'row' }, scope);
}

function rowFor(operator: Operator, event: CloudEvent, scope: StepScope): Row | null {
  const [found] = apply(operator, { ...withValue(event, {}), type: 'value' }, scope);
  return (found?.event.data as { readonly row: Row | null } | undefined)?.row ?? null;
}
