/**
 * The step `scan`: a running total for each key.
 *
 * `add` may change the total that it gets, so it usually gets a copy. An undo then only has to put the old entry back. A large total
 * that goes only to `keep` is copied once for each batch instead, and `add` changes that *draft* in place. An undo rebuilds the draft:
 * it calls `add` again for the key's earlier values of this batch (drafts.ts).
 */

import { fields, partitionCheck } from 'threadkeeper/plugin';
import { copyOf } from '../../../core/events/operators/state-values.ts';
import { charsMaxOf } from '../../../core/events/state/kept-values.ts';
import { asResultOf, type LentValue } from '../item.ts';
import { Seed } from '../seed.ts';
import { NAME_OPTION, type StepKind, userFunction, validated } from '../step.ts';
import { storable } from '../stored.ts';
import { type Add, addToDraft } from './drafts.ts';
import { KEY_TABLE_ENTRIES, KeyTable, TTL_OPTION } from './key-table.ts';
import { MixedOrder } from './mixed-order.ts';

const OPTIONS = fields({ ...NAME_OPTION, ...TTL_OPTION });

export const scan = {
  entries: KEY_TABLE_ENTRIES,
  plan(givenAdd: unknown, givenSeed: unknown, options: unknown) {
    const add = userFunction<Add>(givenAdd, 'add');
    const seed = new Seed(givenSeed);
    const { name, ttlMs } = validated(OPTIONS, options);
    const totals = new KeyTable(ttlMs);
    return {
      name,
      hasState: true,
      create({ context, isOnlyKept }) {
        const checkPartition = partitionCheck(context.log, 'key', 'each partition has its own total');
        const order = new MixedOrder(context);
        return {
          ...totals.members('total'),
          push(item, node) {
            const { state } = node;
            const { key, timeMs } = item;
            const cell = totals.cellOf(state, key);
            if (cell?.changedIn !== state.table.batch) checkPartition(key, node.partition);
            const before = totals.valueIn(cell, timeMs, seed.value);
            const isObject = typeof before === 'object';
            // `keep` would discard a total without a key, and a discard needs its own copy.
            const lends = isOnlyKept && key !== '';
            const drafted = isObject && lends ? addToDraft(add, before, item, state) : null;
            const total = drafted === null ? add(isObject ? copyOf(before) : before, item.value, item) : drafted.total;
            const stored = drafted === null ? storable(total, 'the total') : total;
            const newestMs = totals.write(state, key, cell, stored, timeMs);
            if (newestMs > timeMs) order.onOlderValue(node.nowMs);
            const isLent = lends && typeof stored === 'object' && stored !== null;
            const lent = isLent ? (drafted?.lent ?? new StoredTotal(stored)) : undefined;
            node.next(asResultOf(item, total, newestMs, lent));
          },
        };
      },
    };
  },
} satisfies StepKind;

/** Nothing changes a total in the state, so `keep` needs no second check and no copy. */
class StoredTotal implements LentValue {
  declare readonly charsMax: number;
  declare private readonly total: unknown;

  constructor(total: unknown) {
    this.charsMax = charsMaxOf(total);
    this.total = total;
  }

  read(): unknown {
    return this.total;
  }

  expectRead(): void {}
}
