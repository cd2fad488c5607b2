/** The step `scan`: a running total for each key. */

import { fields, partitionCheck } from 'threadkeeper/plugin';
import { copyOf } from '../../../core/events/operators/state-values.ts';
import { asOf, contextOf, withValue } from '../item.ts';
import { NAME_OPTION, passed, type StepKind, userFunction, validated } from '../step.ts';
import { storable } from '../stored.ts';
import type { ValueContext } from '../types.ts';
import { KEY_TABLE_ENTRIES, KeyTable, TTL_OPTION } from './key-table.ts';
import { MixedOrder } from './mixed-order.ts';

const OPTIONS = fields({ ...NAME_OPTION, ...TTL_OPTION });

export const scan = {
  entries: KEY_TABLE_ENTRIES,
  plan(givenAdd: unknown, givenSeed: unknown, options: unknown) {
    const add = userFunction<(total: unknown, value: unknown, context: ValueContext) => unknown>(givenAdd, 'add');
    const seed = storable(givenSeed, 'the seed');
    const { name, ttlMs } = validated(OPTIONS, options);
    const totals = new KeyTable(ttlMs);
    return {
      name,
      hasState: true,
      create({ context }) {
        const checkPartition = partitionCheck(context.log, 'key', 'each partition has its own total');
        const order = new MixedOrder(context);
        return {
          ...totals.members('total'),
          apply(item, { state, partition }) {
            const { key, timeMs } = item;
            checkPartition(key, partition);
            const before = totals.get(state, key, timeMs);
            const total = add(copyOf(before === undefined ? seed : before), item.value, contextOf(item));
            const newestMs = totals.put(state, key, storable(total, 'the total'), timeMs);
            if (newestMs > timeMs) order.onOlderValue();
            return passed(asOf(withValue(item, total), newestMs));
          },
        };
      },
    };
  },
} satisfies StepKind;
