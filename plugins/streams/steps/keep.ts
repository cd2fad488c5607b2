/** The step `keep`. Its values become key records in the commit of the steps (core/events/state/kept-values.ts). */

import { type CloudEvent, fields } from 'threadkeeper/plugin';
import { copyOf } from '../../../core/events/operators/state-values.ts';
import { EXPIRY_RANK, type KeptValue, mayBeTooLarge } from '../../../core/events/state/kept-values.ts';
import { type Item, ownItem, withValue } from '../item.ts';
import { letterOf } from '../letters.ts';
import { partialLabelIn, watchEarlyHops } from '../notices/kept-windows.ts';
import { leaving, type Output, type StepKind, type StepScope, validated, withoutKey } from '../step.ts';
import { storable } from '../stored.ts';
import { KEY_TABLE_ENTRIES, KeyTable, TTL_OPTION } from './key-table.ts';
import { bytesGuard } from './undecoded.ts';

/** With a `ttlMs`, the step notes the times of the values, and deletes an expired one. */
export const keep = {
  isEnd: true,
  entries: KEY_TABLE_ENTRIES,
  plan(options: unknown) {
    const { ttlMs } = validated(fields(TTL_OPTION), options);
    const times = new KeyTable(ttlMs);
    return {
      hasState: ttlMs !== null,
      create(setup) {
        const { name, context, discarded } = setup;
        const [refusalOf, watchHops] = [bytesGuard(setup), watchEarlyHops(setup)];
        const place = `${context.pipeline}/${name}`;
        const kept = (item: Item) => leaving({ event: item.cause, topic: null, kept: new KeptItem('', item, place) });
        const apply = (item: Item, { state }: StepScope): readonly Output[] => {
          if (item.key === '') return withoutKey(item, discarded);
          const refusal = refusalOf(item);
          if (refusal !== null) return refusal;
          watchHops?.(item);
          if (ttlMs !== null) times.put(state, item.key, null, item.timeMs);
          return kept(withValue(item, item.lent === undefined ? storable(item.value, 'the value') : item.value));
        };
        return {
          ...(ttlMs !== null && times.members('time of the kept value')),
          apply,
          release: ({ item }, scope) => apply(item, scope),
          takeDue: (scope) =>
            times.expire(scope).flatMap(({ key, atMs }) => {
              const expiry = ownItem(context, 'expiry', { value: null, key, timeMs: atMs, id: `${key}@${atMs}` });
              return kept({ ...expiry, rankMs: EXPIRY_RANK });
            }),
        };
      },
    };
  },
} satisfies StepKind;

class KeptItem implements KeptValue {
  readonly table: string;
  readonly key: string;
  readonly charsMax: number | undefined;
  readonly rankMs: number;
  readonly #item: Item;
  readonly #place: string;

  /** @param place  where the redrive of its dead letter continues */
  constructor(table: string, item: Item, place: string) {
    this.table = table;
    this.key = item.key;
    this.charsMax = item.lent?.charsMax;
    this.rankMs = item.rankMs;
    this.#item = item;
    this.#place = place;
    if (mayBeTooLarge(this.charsMax ?? 0)) item.lent?.expectRead();
  }

  get value(): unknown {
    return this.#item.lent?.read() ?? this.#item.value;
  }

  get partial(): string | undefined {
    return partialLabelIn(this.#item);
  }

  /** The steps have counted the event, so its result must not expire. */
  toEvent(): CloudEvent {
    const item = this.#item.lent === undefined ? this.#item : { ...this.#item, value: copyOf(this.value) };
    const { expiresat: _, ...lasting } = letterOf({ type: 'result', item }, this.#place);
    return lasting as CloudEvent;
  }
}
