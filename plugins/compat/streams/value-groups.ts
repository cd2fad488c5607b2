/**
 * Release 0.2.0 has stored the waiting values of `lookup` and `process` in groups of up to 128. A group becomes single values when its
 * first one is due, within that event's transaction (E718).
 *
 * State: `<shared>w<number>` holds a group, sorted by time and number. Its *cursor* is an entry among the single values, in the place of
 * the group's next one. The values before that have left.
 */

import { type StateStore, timeKey } from 'threadkeeper/plugin';
import { type ErasedKeys, SHARED, type SharedValue } from '../../../core/events/operators/shared-entries.ts';
import { type TimedEntry, TimeIndex } from '../../../core/events/operators/time-index.ts';
import { invariant } from '../../../core/kit/assert.ts';

const WAITING = new TimeIndex({ prefix: 'w' });
const GROUP = `${SHARED}w`;
const NUMBER_LENGTH = timeKey(0).length;

/** `keyAt` and `ofAt` are positions in the group's lists. */
type Member = readonly [
  timeMs: number,
  number: number,
  keyAt: number,
  ofAt: number,
  id: string,
  value: unknown,
  rare?: object,
];

interface Group extends SharedValue {
  readonly of: readonly unknown[];
  readonly members: readonly Member[];
}

interface Cursor {
  /** The number in the group's name. */
  readonly group: number;
  /** The position of its next value. */
  readonly at: number;
}

export function isCursor(value: unknown): value is Cursor {
  // A whole event may have any attribute.
  return typeof value === 'object' && value !== null && 'group' in value && !('id' in value);
}

/** The single values that an entry of the index stands for. */
export function singlesOf(state: StateStore, entry: TimedEntry): readonly TimedEntry[] {
  if (!isCursor(entry.value)) return [entry];
  const group = state.get(GROUP + entry.value.group) as Group | undefined;
  invariant(group !== undefined, 'E718: a cursor has its group', { number: entry.value.group });
  return group.members.slice(entry.value.at).map(([timeMs, number, keyAt, ofAt, id, value, rare]) => ({
    timeMs,
    rest: timeKey(number) + group.keys[keyAt],
    value: { id, of: group.of[ofAt], value, ...rare },
  }));
}

/** Replaces a cursor and its group by single values. */
export function splitAt(state: StateStore, cursor: TimedEntry, erased?: ErasedKeys): void {
  const singles = singlesOf(state, cursor);
  state.delete(GROUP + (cursor.value as Cursor).group);
  WAITING.delete(state, cursor.timeMs, cursor.rest);
  for (const { timeMs, rest, value } of singles)
    if (erased?.has(rest.slice(NUMBER_LENGTH)) !== true) WAITING.add(state, timeMs, rest, value);
}

/** See `SplitEntry`. */
export function splitValueGroup(name: string, state: StateStore, erased?: ErasedKeys): void {
  const places = (state.get(name) as Group).members.map(([timeMs, number]) => ({ timeMs, rest: timeKey(number) }));
  const entries = places.map((place) => ({ ...place, value: state.get(WAITING.nameOf(place.timeMs, place.rest)) }));
  const cursor = entries.find(({ value }) => isCursor(value));
  invariant(cursor !== undefined, 'E718: a group has its cursor', { name });
  splitAt(state, cursor, erased);
}
