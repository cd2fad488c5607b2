/** The steps that hold each key's latest values: `combineLatest` and `keep`. */

import { type CloudEvent, fields } from 'threadkeeper/plugin';
import { copyOf } from '../../../core/events/operators/state-values.ts';
import { asOf, eventOf, fromSide, type Item, ownItem, withValue } from '../item.ts';
import { RANK_MARK } from '../letters.ts';
import { leaving, NAME_OPTION, NOTHING, type Output, passed, type StepKind, validated, withoutKey } from '../step.ts';
import { type StoredValue, storable, storedValue, valueIn } from '../stored.ts';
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

/** The values are in the state of a handler (around.ts). With a `ttlMs`, the step notes their times, and sends `null` for an expired one. */
export const keep = {
  isEnd: true,
  entries: KEY_TABLE_ENTRIES,
  plan(options: unknown) {
    const { ttlMs } = validated(fields(TTL_OPTION), options);
    const times = new KeyTable(ttlMs);
    return {
      hasState: ttlMs !== null,
      create: ({ context, discarded }) => ({
        ...(ttlMs !== null && times.members('time of the kept value')),
        apply(item, { state }) {
          if (item.key === '') return withoutKey(item, discarded);
          if (ttlMs !== null) times.put(state, item.key, null, item.timeMs);
          return kept(withValue(item, storable(item.value, 'the value')));
        },
        takeDue: (scope) =>
          times.expire(scope).flatMap(({ key, atMs }) => {
            const expiry = ownItem(context, 'expiry', { value: null, key, timeMs: atMs, id: `${key}@${atMs}` });
            return kept({ ...expiry, rankMs: Infinity });
          }),
      }),
    };
  },
} satisfies StepKind;

/** The steps have counted the event, so its result must not expire on its way to the handler. */
function kept(item: Item): readonly Output[] {
  const { expiresat: _, ...lasting } = eventOf(item);
  const event = item.rankMs === item.timeMs ? lasting : { ...lasting, [RANK_MARK]: String(item.rankMs) };
  return leaving({ event: event as CloudEvent, topic: null });
}
