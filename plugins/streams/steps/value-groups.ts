/**
 * Waiting values that share one entry (E718). A group is sorted by time and number, and only an erase changes it.
 *
 * State: `<shared>w<number>` holds a group, with the number of its first value. Its *cursor* is an entry among the single values
 * (waiting.ts), in the place of the group's next one. So taking a value moves only that small entry, and a group is read only when it is due.
 * Bound: `VALUES_MAX` values, and `BYTES_MAX` of memory.
 */

import { type StateStore, timeKey } from 'threadkeeper/plugin';
import type { ErasedKeys } from '../../../core/events/operators/shared-entries.ts';
import { SHARED, type SharedValue } from '../../../core/events/operators/shared-entries.ts';
import { bytesOf } from '../../../core/events/operators/state-values.ts';
import type { TimedEntry } from '../../../core/events/operators/time-index.ts';
import type { InspectedItem } from '../../../core/hooks/operator.ts';
import { invariant } from '../../../core/kit/assert.ts';
import { timeTextOf } from '../item.ts';
import type { StepEntries } from '../step.ts';
import {
  INSPECTED_MAX,
  itemFrom,
  keyOfWaiting,
  putValue,
  type StoredItem,
  storedItem,
  WAITING,
  type WaitingValue,
  waitingValueIn,
  withWaitingEntries,
} from './waiting.ts';

const GROUP = `${SHARED}w`;
const VALUES_MAX = 128;
const BYTES_MAX = 64 << 10;
/** A group takes four records, and more if it leaves in pieces. A single value takes two. */
const VALUES_MIN = 8;
/** Groups may overlap in time, so a look inside has to read more than the values that it promises. */
const INSPECTED_IN_GROUPS_MAX = 5 * INSPECTED_MAX;

type Attributes = StoredItem['of'];
type Rare = Omit<StoredItem, 'id' | 'of' | 'value'>;
/** `keyAt` and `ofAt` are positions in the group's lists. */
type Member = readonly [
  timeMs: number,
  number: number,
  keyAt: number,
  ofAt: number,
  id: string,
  value: unknown,
  rare?: Rare,
];

interface Group extends SharedValue {
  readonly of: readonly Attributes[];
  readonly members: readonly Member[];
}

interface Cursor {
  /** The number in the group's name. */
  readonly group: number;
  /** The position of its next value. */
  readonly at: number;
}

/** The next value of a group. */
export interface GroupHead extends WaitingValue {
  readonly group: Group;
  readonly at: number;
}

export function isGroupHead(value: WaitingValue): value is GroupHead {
  return 'group' in value;
}

/** Null for a cursor. */
export function keyOfSingle(entry: TimedEntry): string | null {
  return isCursor(entry.value) ? null : keyOfWaiting(entry);
}

/** The value that an entry of `WAITING` stands for. */
export function firstValueOf(state: StateStore, entry: TimedEntry): WaitingValue {
  return isCursor(entry.value) ? headAt(groupOf(state, entry.value), entry.value.at) : waitingValueIn(entry);
}

/** Call it once that value is taken. @returns the group's next one, or null if it has deleted the group */
export function headAfter(state: StateStore, { group, at }: GroupHead): GroupHead | null {
  if (at + 1 < group.members.length) return headAt(group, at + 1);
  state.delete(GROUP + numberOf(group));
  return null;
}

export function putCursor(state: StateStore, { timeMs, number, group, at }: GroupHead): void {
  state.put(cursorNameOf(timeMs, number), { group: numberOf(group), at } satisfies Cursor);
}

/** Stores new values in groups, and singly where too few fit together. @param values  sorted */
export function putInGroups(state: StateStore, values: readonly WaitingValue[]): void {
  let draft = new GroupDraft();
  for (const value of values) {
    // A member has only one time.
    if (value.timeMs !== value.item.timeMs) putValue(state, value);
    else if (!draft.add(value)) {
      draft.putInto(state);
      draft = new GroupDraft();
      if (!draft.add(value)) putValue(state, value);
    }
  }
  draft.putInto(state);
}

class GroupDraft {
  readonly #values: WaitingValue[] = [];
  /** Each with its position. */
  readonly #keys = new Map<string, number>();
  readonly #of: Attributes[] = [];
  readonly #members: Member[] = [];
  #bytes = 0;

  /** @returns false if it has no room for that */
  add(waiting: WaitingValue): boolean {
    if (this.#members.length === VALUES_MAX) return false;
    const { timeMs, number, item } = waiting;
    const { id, of, value, dates, time, rankMs } = storedItem(item);
    const keyAt = this.#keys.get(item.key) ?? this.#keys.size;
    const hasNewOf = !hasSameMembers(of, this.#of.at(-1));
    const ofAt = this.#of.length - (hasNewOf ? 0 : 1);
    const member: Member =
      (dates ?? time ?? rankMs) === undefined
        ? [timeMs, number, keyAt, ofAt, id, value]
        : [timeMs, number, keyAt, ofAt, id, value, rareOf({ dates, time, rankMs })];
    const bytes = bytesOf(member) + item.key.length + (hasNewOf ? bytesOf(of) : 0);
    if (this.#bytes + bytes > BYTES_MAX) return false;
    this.#bytes += bytes;
    this.#keys.set(item.key, keyAt);
    if (hasNewOf) this.#of.push(of);
    this.#members.push(member);
    this.#values.push(waiting);
    return true;
  }

  putInto(state: StateStore): void {
    const [first] = this.#values;
    if (first === undefined || this.#values.length < VALUES_MIN) {
      for (const value of this.#values) putValue(state, value);
      return;
    }
    const group: Group = { keys: [...this.#keys.keys()], of: this.#of, members: this.#members };
    state.put(GROUP + first.number, group);
    putCursor(state, { ...first, group, at: 0 });
  }
}

function rareOf(all: Record<keyof Rare, unknown>): Rare {
  return Object.fromEntries(Object.entries(all).filter(([, value]) => value !== undefined));
}

function hasSameMembers(one: Attributes, other: Attributes | undefined): boolean {
  if (other === undefined) return false;
  for (const name in one) if (one[name] !== other[name]) return false;
  for (const name in other) if (!(name in one)) return false;
  return true;
}

function headAt(group: Group, at: number): GroupHead {
  const [timeMs, number, keyAt, ofAt, id, value, rare] = group.members[at] as Member;
  const stored = { id, of: group.of[ofAt] as Attributes, value };
  const item = itemFrom(rare === undefined ? stored : { ...stored, ...rare }, group.keys[keyAt] as string, timeMs);
  return { timeMs, number, item, group, at };
}

function isCursor(value: unknown): value is Cursor {
  // A whole event may have any attribute.
  return typeof value === 'object' && value !== null && 'group' in value && !('id' in value);
}

function cursorNameOf(timeMs: number, number: number): string {
  return WAITING.nameOf(timeMs, timeKey(number));
}

function numberOf({ members }: Group): number {
  return (members[0] as Member)[1];
}

function groupOf(state: StateStore, { group: number }: Cursor): Group {
  const group = state.get(GROUP + number) as Group | undefined;
  invariant(group !== undefined, 'E718: a cursor has its group', { number });
  return group;
}

/** For a kind of step whose values wait in groups. @param others  the rules for its other entries */
export function withGroupEntries(others: StepEntries): StepEntries {
  return { ...withWaitingEntries(others), splitEntry: splitGroup };
}

/** The values before its cursor have left. */
function splitGroup(name: string, state: StateStore, erased?: ErasedKeys): void {
  const group = state.get(name) as Group;
  const names = group.members.map(([timeMs, number]) => cursorNameOf(timeMs, number));
  const first = names.findIndex((one) => isCursor(state.get(one)));
  invariant(first >= 0, 'E718: a group has its cursor', { number: numberOf(group) });
  state.delete(name);
  state.delete(names[first] as string);
  const waiting = names.slice(first).map((_, at) => headAt(group, first + at));
  const kept = waiting.filter(({ item }) => erased?.has(item.key) !== true);
  if (erased === undefined) for (const value of kept) putValue(state, value);
  else putInGroups(state, kept);
}

/** How many values are due at that time, up to `max`. */
export function countDueValues(state: StateStore, untilMs: number, max: number): number {
  let count = 0;
  for (const { value } of WAITING.peek(state, WAITING.countDue(state, untilMs, max))) {
    if (count >= max) break;
    const members = isCursor(value) ? groupOf(state, value).members.slice(value.at) : null;
    count += members?.filter(([timeMs]) => timeMs <= untilMs).length ?? 1;
  }
  return Math.min(count, max);
}

export function waitingOf(key: string, state: StateStore): readonly InspectedItem[] {
  const own: WaitingValue[] = [];
  let read = 0;
  for (const entry of WAITING.peek(state, INSPECTED_MAX)) {
    if (keyOfSingle(entry) === key) own.push(waitingValueIn(entry));
    if (!isCursor(entry.value) || read >= INSPECTED_IN_GROUPS_MAX) continue;
    const group = groupOf(state, entry.value);
    read += group.members.length;
    for (let { at } = entry.value; at < group.members.length; at += 1)
      if (group.keys[(group.members[at] as Member)[2]] === key) own.push(headAt(group, at));
  }
  own.sort((one, other) => one.timeMs - other.timeMs || one.number - other.number);
  return own.map(({ item }) => ({ kind: 'waiting value', start: timeTextOf(item), value: item.value }));
}
