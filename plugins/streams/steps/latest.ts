/**
 * The step `combineLatest`: each key's latest value from both sides.
 *
 * State: a `KeyTable` of pairs. A pair without values leaves its ranks for a day, as a deleted key does in `keep`, and `d <time> <key>`
 * says when that ends by the system clock.
 */

import { fields } from 'threadkeeper/plugin';
import { copyOf } from '../../../core/events/operators/state-values.ts';
import { DUE_MAX, TimeIndex } from '../../../core/events/operators/time-index.ts';
import { DELETION_MS } from '../../../core/events/state/kept-values.ts';
import type { StoredRows } from '../../../core/hooks/backfill-access.ts';
import { asResultOf, fromSide } from '../item.ts';
import type { Step, StepKind, StepScope, StepSetup } from '../step.ts';
import { NAME_OPTION, validated, withoutKey } from '../step.ts';
import { type StoredValue, storedValue, valueIn } from '../stored.ts';
import { KEY_TABLE_ENTRIES, KeyTable, TTL_OPTION, VALUE } from './key-table.ts';

const OPTIONS = fields({ ...NAME_OPTION, ...TTL_OPTION });
const DELETIONS = new TimeIndex({ prefix: 'd' });

interface Side extends StoredValue {
  readonly rankMs: number;
  /** Only for the side whose deletion has left the pair without values: when to forget it. */
  readonly untilMs?: number;
}

type Pair = readonly (Side | null)[];

export const combineLatest = {
  entries: { keyOfEntry: (name) => DELETIONS.restOf(name) ?? KEY_TABLE_ENTRIES.keyOfEntry(name) },
  plan(options: unknown) {
    const { name, ttlMs } = validated(OPTIONS, options);
    return { name, hasState: true, create: (setup) => latestStep(new KeyTable(ttlMs), setup) };
  },
} satisfies StepKind;

export const LATEST_ROWS: StoredRows = {
  prefix: VALUE,
  isNewer(stored, other, side) {
    const [own, theirs] = [stored, other].map((entry) => (entry as { value: Pair } | undefined)?.value[side] ?? null);
    return own != null && (theirs == null ? own.value !== null : own.rankMs > theirs.rankMs);
  },
};

function latestStep(pairs: KeyTable, { discarded }: StepSetup): Step {
  const members = pairs.members('latest values');
  return {
    ...members,
    push(item, node, side) {
      const { key, timeMs, rankMs, value } = item;
      const { state, nowMs } = node;
      if (key === '') return node.refuse(withoutKey(item, discarded));
      const before = (pairs.get(state, key, timeMs) ?? [null, null]) as Pair;
      if (rankMs < (before[side]?.rankMs ?? rankMs)) return;
      const own = { ...storedValue(value, 'the value'), rankMs };
      const [left = null, right = null] = before.with(side, own).map((one) => one && copyOf(valueIn(one)));
      const untilMs = left === null && right === null ? Math.floor(nowMs) + DELETION_MS : null;
      const newestMs = pairs.put(state, key, before.with(side, untilMs === null ? own : { ...own, untilMs }), timeMs);
      if (untilMs !== null) {
        state.put(DELETIONS.nameOf(untilMs, key), 0);
        // A backlog gets no ticks, so each deletion forgets more than it adds.
        forgetDeleted(pairs, node, 2);
      }
      node.next(asResultOf(fromSide(item, side), { left, right }, newestMs));
    },
    tidies: true,
    takeDue(node) {
      if (forgetDeleted(pairs, node, DUE_MAX)) node.tickAgain?.();
      members.takeDue?.(node);
    },
  };
}

/** @returns whether more may be due */
function forgetDeleted(pairs: KeyTable, { state, nowMs }: StepScope, max: number): boolean {
  const { entries, hasMore } = DELETIONS.takeDue(state, Math.floor(nowMs), max);
  for (const { rest: key } of entries) {
    // The key may have had values since.
    const sides = (pairs.get(state, key, -Infinity) ?? []) as Pair;
    if (sides.every((one) => one === null || (valueIn(one) === null && (one.untilMs ?? 0) <= nowMs)))
      pairs.delete(state, key);
  }
  return hasMore;
}
