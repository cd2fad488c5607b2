/** The step `combineLatest`: each key's latest value from both sides. */

import { fields } from 'threadkeeper/plugin';
import { copyOf } from '../../../core/events/operators/state-values.ts';
import { asOf, fromSide, withValue } from '../item.ts';
import { NAME_OPTION, NOTHING, passed, type StepKind, validated, withoutKey } from '../step.ts';
import { type StoredValue, storedValue, valueIn } from '../stored.ts';
import { KEY_TABLE_ENTRIES, KeyTable, TTL_OPTION } from './key-table.ts';

const OPTIONS = fields({ ...NAME_OPTION, ...TTL_OPTION });

type Side = (StoredValue & { readonly rankMs: number }) | null;

export const combineLatest = {
  entries: KEY_TABLE_ENTRIES,
  plan(options: unknown) {
    const { name, ttlMs } = validated(OPTIONS, options);
    const pairs = new KeyTable(ttlMs);
    return {
      name,
      hasState: true,
      create: ({ discarded }) => ({
        ...pairs.members('latest values'),
        apply(item, { state }, side) {
          const { key, timeMs, rankMs } = item;
          if (key === '') return withoutKey(item, discarded);
          const before = (pairs.get(state, key, timeMs) ?? [null, null]) as readonly Side[];
          if (rankMs < (before[side]?.rankMs ?? rankMs)) return NOTHING;
          const after = before.with(side, { ...storedValue(item.value, 'the value'), rankMs });
          const [left = null, right = null] = after.map((one) => one && copyOf(valueIn(one)));
          const newestMs = pairs.put(state, key, after, timeMs);
          if (left === null && right === null) pairs.delete(state, key);
          return passed(asOf(withValue(fromSide(item, side), { left, right }), newestMs));
        },
      }),
    };
  },
} satisfies StepKind;
