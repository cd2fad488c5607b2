/** The steps that hold one value for each key: `scan`, `combineLatest` and `keep`. */

import { type CloudEvent, discardWithoutKey, fields, partitionCheck } from 'threadkeeper/plugin';
import { copyOf } from '../../../core/events/operators/state-values.ts';
import {
  asOf,
  contextOf,
  isoOf,
  keyIn,
  NAME_OPTION,
  type Output,
  ownEvent,
  passed,
  rankOf,
  type StepPlan,
  storable,
  timeOf,
  userFunction,
  validated,
  withRank,
  withValue,
} from '../step.ts';
import type { ValueContext } from '../types.ts';
import { KeyTable, TTL_OPTION } from './key-table.ts';
import { MixedOrder } from './mixed-order.ts';
import { fromSide } from './stateless.ts';

const OPTIONS = fields({ ...NAME_OPTION, ...TTL_OPTION });

export function scan(givenAdd: unknown, givenSeed: unknown, options: unknown): StepPlan {
  const add = userFunction<(total: unknown, value: unknown, context: ValueContext) => unknown>(givenAdd, 'add');
  const seed = storable(givenSeed, 'the seed');
  const { name, ttlMs } = validated(OPTIONS, options);
  const totals = new KeyTable(ttlMs);
  return {
    name,
    hasState: true,
    create({ context: ofStep }) {
      const checkPartition = partitionCheck(ofStep.log, 'key', 'each partition has its own total');
      const order = new MixedOrder(ofStep);
      return {
        ...totals.members('total'),
        apply(event, { state, partition }) {
          const context = contextOf(event);
          checkPartition(context.key, partition);
          const before = totals.get(state, context.key, context.time);
          const total = add(copyOf(before === undefined ? seed : before), event.data, context);
          const newestMs = totals.put(state, context.key, storable(total, 'the total'), context.time);
          if (newestMs > context.time) order.onOlderValue();
          return passed(asOf(withValue(event, total), newestMs));
        },
      };
    },
  };
}

type Side = { readonly value: unknown; readonly rankMs: number } | null;

export function combineLatest(options: unknown): StepPlan {
  const { name, ttlMs } = validated(OPTIONS, options);
  const pairs = new KeyTable(ttlMs);
  return {
    name,
    hasState: true,
    create: ({ discarded }) => ({
      ...pairs.members('latest values'),
      apply(event, { state }, side) {
        const [key, timeMs, rankMs] = [keyIn(event), timeOf(event), rankOf(event)];
        if (key === '') return [{ ...discardWithoutKey(event, 'key', discarded), event }];
        const before = (pairs.get(state, key, timeMs) ?? [null, null]) as readonly Side[];
        if (rankMs < (before[side]?.rankMs ?? rankMs)) return [];
        const after = before.with(side, { value: storable(event.data, 'the value'), rankMs });
        const [left = null, right = null] = after.map((one) => copyOf(one?.value));
        const newestMs = pairs.put(state, key, after, timeMs);
        if (left === null && right === null) pairs.delete(state, key);
        return passed(asOf(withValue(fromSide(event, side), { left, right }), newestMs));
      },
    }),
  };
}

/** The values are in the state of a handler (around.ts). With a `ttlMs`, the step notes their times, and sends `null` for an expired one. */
export function keep(options: unknown): StepPlan {
  const { ttlMs } = validated(fields(TTL_OPTION), options);
  const times = new KeyTable(ttlMs);
  return {
    hasState: ttlMs !== null,
    create: ({ context, discarded }) => ({
      ...(ttlMs !== null && times.members('time of the kept value')),
      apply(event, { state }) {
        if (keyIn(event) === '') return [{ ...discardWithoutKey(event, 'key', discarded), event }];
        if (ttlMs !== null) times.put(state, keyIn(event), null, timeOf(event));
        return [{ event: withValue(lasting(event), storable(event.data, 'the value')), topic: null, isKept: true }];
      },
      takeDue: (scope) =>
        times.expire(scope).map(({ key, atMs }): Output => {
          const expiry = { type: 'expiry', id: `${key}@${atMs}`, time: isoOf(atMs), data: null };
          return { event: withRank(ownEvent(context, key, expiry), Infinity), topic: null, isKept: true };
        }),
    }),
  };
}

/** The steps have counted the event, so its result must not expire on its way to the handler. */
function lasting(event: CloudEvent): CloudEvent {
  if (event.expiresat === undefined) return event;
  const { expiresat: _, ...attributes } = event;
  return attributes as CloudEvent;
}
