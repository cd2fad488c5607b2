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
import { asResultOf, fromSide, type Item } from '../item.ts';
import { OF_ONE_BRANCH } from '../routes.ts';
import type { Step, StepKind, StepNode, StepScope, StepSetup } from '../step.ts';
import { NAME_OPTION, validated, withoutKey } from '../step.ts';
import { type StoredValue, storedValue, valueIn } from '../stored.ts';
import { KEY_TABLE_ENTRIES, KeyTable, TTL_OPTION, VALUE } from './key-table.ts';
import { bytesGuard } from './undecoded.ts';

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

function latestStep(pairs: KeyTable, setup: StepSetup): Step {
  const { discarded } = setup;
  const failsAsBytes = bytesGuard(setup);
  const members = pairs.members('latest values');
  /** @returns the new pair. Null if the item is older than its side's value */
  const replace = (item: Item, node: StepNode, side: number, before: Pair) => {
    const { key, timeMs, rankMs, value } = item;
    const { state, nowMs } = node;
    if (rankMs < (before[side]?.rankMs ?? rankMs)) return null;
    const own = { ...storedValue(value, 'the value'), rankMs };
    const [left = null, right = null] = before.with(side, own).map((one) => one && copyOf(valueIn(one)));
    const untilMs = left === null && right === null ? Math.floor(nowMs) + DELETION_MS : null;
    const newestMs = pairs.put(state, key, before.with(side, untilMs === null ? own : { ...own, untilMs }), timeMs);
    if (untilMs !== null) {
      state.put(DELETIONS.nameOf(untilMs, key), 0);
      // A backlog gets no ticks, so each deletion forgets more than it adds.
      forgetDeleted(pairs, node, 2);
    }
    return asResultOf(fromSide(item, side), { left, right }, newestMs);
  };
  const pairOf = ({ key, timeMs }: Item, { state }: StepNode) =>
    (pairs.get(state, key, timeMs) ?? [null, null]) as Pair;
  return {
    ...members,
    push(item, node, side) {
      if (item.key === '') node.refuse(withoutKey(item, discarded));
      else emit(replace(item, node, side, pairOf(item, node)), node);
    },
    drop({ item, reason, fromMs }, node, side) {
      if (failsAsBytes(item, node, side)) return;
      const before = pairOf(item, node);
      const own = before[side] ?? null;
      if ((own?.rankMs ?? -Infinity) < fromMs) return;
      const pair = replace(item, node, side, before);
      // A filter also drops the values of keys that have never passed it.
      if (!OF_ONE_BRANCH.includes(reason) || (own !== null && valueIn(own) !== null)) emit(pair, node);
    },
    tidies: true,
    takeDue(node) {
      if (forgetDeleted(pairs, node, DUE_MAX)) node.tickAgain?.();
      members.takeDue?.(node);
    },
  };
}

function emit(pair: Item | null, node: StepNode): void {
  if (pair === null) return;
  const { left, right } = pair.value as Record<'left' | 'right', unknown>;
  if (left === null && right === null) node.nextLast(pair, 'deleted');
  else node.next(pair);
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
