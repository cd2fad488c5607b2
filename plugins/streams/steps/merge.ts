/**
 * The step `merge`. It has no state, unless a branch can take its own rows back (row-steps.ts). Then it notes which branch has written
 * each key's latest row, and passes on only that branch's deletion. The tables behind it end up the same in any order of arrival.
 *
 * State: `r <key>` holds a `Row`. One that has left stays for a day, as in `keep`, and `x <time> <key>` says when that ends by the
 * system clock.
 */

import { DUE_MAX, TimeIndex } from '../../../core/events/operators/time-index.ts';
import { DELETION_MS } from '../../../core/events/state/kept-values.ts';
import { fromSide, type Item, withRank } from '../item.ts';
import { OF_ONE_BRANCH } from '../routes.ts';
import type { Drop, Step, StepKind, StepNode, StepPlan, StepScope } from '../step.ts';

const ROW = 'r';
const DELETIONS = new TimeIndex({ prefix: 'x' });

interface Row {
  /** Of the key's latest value. Null if it has had none. */
  readonly rankMs: number | null;
  /** The input that has brought that value. Null if the row has left. */
  readonly side: number | null;
  /** By input: the rank of its latest deletion. */
  readonly deleted: Readonly<Record<number, number>>;
  /** Only if it has left: when to forget it. */
  readonly untilMs?: number;
}

const NO_ROW: Row = { rankMs: null, side: null, deleted: {} };

const MERGING: Step = {
  push: (item, node, side) => node.next(fromSide(item, side)),
  drop: (drop, node, side) => node.drop({ ...drop, item: fromSide(drop.item, side) }),
};

export const merge = {
  keepsType: true,
  entries: { keyOfEntry: (name) => (name.startsWith(ROW) ? name.slice(ROW.length) : DELETIONS.restOf(name)) },
  plan: (): StepPlan => ({ create: () => MERGING }),
} satisfies StepKind;

const MERGING_ROWS: Step = {
  push(item, node, side) {
    if (item.key === '' || noteValue(item, node, side)) node.next(fromSide(item, side));
    else node.nextLast(fromSide(item, side), 'deleted');
  },
  drop(drop, node, side) {
    const own = OF_ONE_BRANCH.includes(drop.reason) ? ownDrop(drop, node, side) : drop;
    if (own === null) return;
    if (!OF_ONE_BRANCH.includes(drop.reason)) noteValue(drop.item, node, side);
    node.drop({ ...own, item: fromSide(own.item, side) });
  },
  tidies: true,
  takeDue(node) {
    if (forgetDeleted(node, DUE_MAX)) node.tickAgain?.();
  },
};

export function mergeOfRows(name: string): StepPlan {
  return { name, hasState: true, past: { reachMs: 0 }, create: () => MERGING_ROWS };
}

/** @returns false if its branch has already taken it back, because a later deletion has overtaken it */
function noteValue({ key, rankMs, value }: Item, node: StepNode, side: number): boolean {
  const row = rowOf(node, key);
  if (rankMs < (row.rankMs ?? rankMs)) return true;
  const stays = rankMs >= (row.deleted[side] ?? rankMs);
  setRow(node, key, row, { rankMs, side: stays && value !== null ? side : null, deleted: row.deleted });
  return stays;
}

/** Null unless its branch has written the row. */
function ownDrop(drop: Drop, node: StepNode, side: number): Drop | null {
  const { item, reason, fromMs } = drop;
  const row = rowOf(node, item.key);
  const { rankMs } = row;
  const removes = row.side === side && rankMs !== null && rankMs >= fromMs && rankMs <= item.rankMs;
  // A window's result says nothing about the results of earlier windows.
  if (reason === 'withdrawn' && !removes) return null;
  const latest = reason === 'withdrawn' ? {} : { [side]: Math.max(item.rankMs, row.deleted[side] ?? -Infinity) };
  setRow(node, item.key, row, { rankMs, side: removes ? null : row.side, deleted: { ...row.deleted, ...latest } });
  // With the row's own rank, it keeps out no value of another branch that is still on its way.
  return removes ? { ...drop, item: withRank(item, rankMs) } : null;
}

function rowOf({ state }: StepScope, key: string): Row {
  return (state.get(ROW + key) as Row | undefined) ?? NO_ROW;
}

function setRow(scope: StepScope, key: string, before: Row, after: Row): void {
  const { state, nowMs } = scope;
  if (before.untilMs !== undefined) DELETIONS.delete(state, before.untilMs, key);
  if (after.side !== null) return state.put(ROW + key, after);
  const untilMs = Math.floor(nowMs) + DELETION_MS;
  state.put(ROW + key, { ...after, untilMs });
  DELETIONS.add(state, untilMs, key, 0);
  // A backlog gets no ticks, so each deletion forgets more than it adds.
  forgetDeleted(scope, 2);
}

/** @returns whether more may be due */
function forgetDeleted(scope: StepScope, max: number): boolean {
  const { entries, hasMore } = DELETIONS.takeDue(scope.state, Math.floor(scope.nowMs), max);
  // While an erase runs, the key may have a new row.
  for (const { timeMs, rest: key } of entries) if (rowOf(scope, key).untilMs === timeMs) scope.state.delete(ROW + key);
  return hasMore;
}
