/** Rows that leave, as items: which nulls are deletions, and how a deletion waits among values (deletions.ts has the rules). */

import { isTombstone } from '../../core/events/envelope/forwarded-record.ts';
import { hasOnlyBytes, type Item, withValue } from './item.ts';
import { REASONS, type Reason, type Routes } from './routes.ts';
import type { Drop, StepNode } from './step.ts';

/** For an item whose value is null: whether it passes this input as a deletion. */
export function isDeletion(item: Item, { ofNull }: Routes): boolean {
  if (ofNull === 'value' || hasOnlyBytes(item)) return false;
  return ofNull === 'deletion' || !lacksData(item);
}

/** For an item whose value is null: whether that stands for an event without data, and is no value of an event or a function. */
export function lacksData(item: Item): boolean {
  return item.isOriginal && isTombstone(item.cause);
}

/** An original null stays one, so that `to` forwards its record, and a table recognizes bytes that nothing has decoded. */
export function dropOf(item: Item, reason: Reason, fromMs = -Infinity): Drop {
  return { item: item.value === null ? item : withValue(item, null), reason, fromMs };
}

/** No field of yours begins with a NUL. */
const LEAVES = '\u0000leaves';

/** The value of a row that leaves, while it waits in `lookup` or for a call. So it is stored and ordered like the values around it. */
interface Packed {
  readonly [LEAVES]: Reason;
  /** Only for a window's result. */
  readonly fromMs?: number;
  /** Its last value, if a step needs that. */
  readonly last?: unknown;
}

export function packedDrop({ item, reason, fromMs }: Drop): Item {
  return withValue(item, { [LEAVES]: reason, ...(fromMs > -Infinity && { fromMs }) } satisfies Packed);
}

export function packedValue(item: Item, reason: Reason): Item {
  return withValue(item, { [LEAVES]: reason, last: item.value } satisfies Packed);
}

export interface Leaving {
  readonly drop: Drop;
  readonly last: Item | null;
}

/** Null for any other item. */
export function unpacked(item: Item): Leaving | null {
  const packed = item.value as Packed | null;
  const reason = packed?.[LEAVES];
  if (packed === null || reason === undefined || !REASONS.includes(reason)) return null;
  const last = packed.last === undefined ? null : withValue(item, packed.last);
  return { drop: dropOf(item, reason, packed.fromMs), last };
}

/** The item as a user sees it: a row that leaves has its last value, or null. */
export function shown(item: Item): Item {
  const leaving = unpacked(item);
  return leaving === null ? item : (leaving.last ?? leaving.drop.item);
}

/** What `shown` leaves out: why the row leaves, what it had as its last value, and `fromMs`. Null if the item is not packed. */
export function packingOf(item: Item): string | null {
  const leaving = unpacked(item);
  if (leaving === null) return null;
  const { drop, last } = leaving;
  return `${drop.reason} ${last === null ? 'none' : last.value === null ? 'null' : 'value'} ${drop.fromMs}`;
}

/** Undoes `shown`. If an edit has put a value in the place of a null, the row stays with that value. */
export function repacked(item: Item, packing: string): Item {
  const [reason, last, fromMs] = packing.split(' ') as [Reason, string, string];
  if (last !== 'value' && item.value !== null) return item;
  return last === 'none' ? packedDrop({ item, reason, fromMs: Number(fromMs) }) : packedValue(item, reason);
}

/** Passes on an item that may be packed. */
export function passUnpacked(item: Item, node: StepNode): void {
  const leaving = unpacked(item);
  if (leaving === null) node.next(item);
  else if (leaving.last === null) node.drop(leaving.drop);
  else node.nextLast(leaving.last, leaving.drop.reason);
}
