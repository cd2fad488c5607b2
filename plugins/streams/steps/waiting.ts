/**
 * The values that wait until a step's time has reached them. Those of equal times keep the order of their arrival.
 *
 * State: `w <time> <number><key>` holds an item, and `!next` the next number.
 */

import { type CloudEvent, type StateStore, timeKey } from 'threadkeeper/plugin';
import { adoptEntry, type MovedEntry } from '../../../core/events/operators/moved-entries.ts';
import { type TimedEntry, TimeIndex } from '../../../core/events/operators/time-index.ts';
import { earlier, NOT_PENDING } from '../../../core/events/operators/timed-operator.ts';
import type { InspectedItem } from '../../../core/hooks/operator.ts';
import { type Item, inheritedBy, isoOf, timeTextOf } from '../item.ts';
import { restoredItem } from '../letters.ts';
import { NOTHING, type Output, type Step, type StepEntries } from '../step.ts';
import { type StoredValue, storedValue, valueIn, withoutDates } from '../stored.ts';

export const WAITING = new TimeIndex({ prefix: 'w' });
const NEXT = '!next';
const NUMBER_LENGTH = timeKey(0).length;
/** No index leads from a key to its values, so a look inside reads only the oldest. */
export const INSPECTED_MAX = 10_000;

/** What its entry's name does not say of an item. */
interface StoredItem extends StoredValue {
  readonly id: string;
  /** The other attributes that its event will have. */
  readonly of: Readonly<Record<string, unknown>>;
  /** Only if `isoOf` spells it differently. */
  readonly time?: string;
  /** Only if it is not its time. */
  readonly rankMs?: number;
}

/** An item has these itself, or they are the same for all. */
const NOT_INHERITED = new Set(['specversion', 'id', 'time', 'partitionkey', 'data']);

/** @throws TypeError for a value that cannot be stored */
export function addWaiting(state: StateStore, item: Item): void {
  put(state, item, storedValue(item.value, 'the value'));
}

/** For a result, whose value nobody will change. */
export function putWaiting(state: StateStore, item: Item): void {
  const { value, dates } = withoutDates(item.value);
  put(state, item, dates.length === 0 ? { value } : { value, dates });
}

function put(state: StateStore, item: Item, value: StoredValue): void {
  const number = Number(state.get(NEXT) ?? 0);
  state.put(WAITING.nameOf(item.timeMs, timeKey(number) + item.key), storedItem(item, value));
  state.put(NEXT, number + 1);
}

/** Takes the oldest value, if it is due. */
export function takeWaiting(state: StateStore, watermarkMs: number): readonly Output[] {
  const entry = WAITING.takeFirst(state, watermarkMs);
  return entry === undefined ? NOTHING : [{ type: 'result', item: itemIn(entry) }];
}

function storedItem(item: Item, { value, dates }: StoredValue): StoredItem {
  const { id, timeMs, timeText, rankMs } = item;
  const cause = inheritedBy(item);
  const of: Record<string, unknown> = {};
  for (const name in cause) if (!NOT_INHERITED.has(name)) of[name] = cause[name];
  const stored: { -readonly [Name in keyof StoredItem]: StoredItem[Name] } = { id, of, value };
  if (dates !== undefined) stored.dates = dates;
  if (timeText !== null && timeText !== isoOf(timeMs)) stored.time = timeText;
  if (rankMs !== timeMs) stored.rankMs = rankMs;
  return stored;
}

function itemIn({ timeMs, rest, value }: TimedEntry): Item {
  const stored = value as StoredItem | CloudEvent;
  // Release 0.1.2 has stored the whole event.
  if ('specversion' in stored) return restoredItem(stored, stored.data);
  const { id, of, time: timeText = null, rankMs = timeMs } = stored;
  const cause = { specversion: '1.0', id, ...of } as CloudEvent;
  const key = rest.slice(NUMBER_LENGTH);
  return { value: valueIn(stored), key, timeMs, timeText, rankMs, id, cause, isOriginal: true };
}

/** A window or a join takes many results from its state at once. Those for which a pass has no room wait here, and go first in the next. */
export function withBacklog(step: Step): Step {
  return {
    ...step,
    outlook(state) {
      const [own, timeMs] = [step.outlook?.(state) ?? null, WAITING.firstMs(state)];
      if (timeMs === Infinity) return own;
      const { dueMs = Infinity, pending = NOT_PENDING, spanMs = 0 } = own ?? {};
      return { dueMs: Math.min(dueMs, timeMs), pending: earlier(pending, { timeMs, fromMs: timeMs - spanMs }), spanMs };
    },
    takeDue(scope) {
      const waiting = takeWaiting(scope.state, scope.watermarkMs);
      return waiting.length > 0 ? waiting : (step.takeDue?.(scope) ?? NOTHING);
    },
  };
}

/** For a kind of step in which values wait. @param others  the rules for its other entries */
export function withWaitingEntries(others: StepEntries): StepEntries {
  const keyOfWaiting = (name: string): string | null => WAITING.restOf(name)?.slice(NUMBER_LENGTH) ?? null;
  const adoptOther = others.moves?.adopt ?? adoptEntry;
  return {
    ...others,
    keyOfEntry: (name) => keyOfWaiting(name) ?? others.keyOfEntry(name),
    moves: {
      ...others.moves,
      adopt(entry, state) {
        if (entry.name === NEXT) adoptHighest(entry, state);
        else if (keyOfWaiting(entry.name) === null) adoptOther(entry, state);
        else adoptEntry(entry, state);
      },
    },
  };
}

/** For a number that only rises. */
export function adoptHighest({ name, value }: MovedEntry, state: StateStore): void {
  state.put(name, Math.max(Number(value), Number(state.get(name) ?? -Infinity)));
}

export function waitingOf(key: string, state: StateStore): readonly InspectedItem[] {
  const own = WAITING.peek(state, INSPECTED_MAX).filter(({ rest }) => rest.slice(NUMBER_LENGTH) === key);
  return own.map(itemIn).map((item) => ({ kind: 'waiting value', start: timeTextOf(item), value: item.value }));
}
