/**
 * Release 0.2.0 has stored the values of the step `join` in groups of up to 64, with any keys. A group becomes single values when one of
 * its keys gets a value, or when its first value is due, within that event's transaction (E741). A key has values in at most four groups.
 *
 * | entry | holds |
 * |---|---|
 * | `SHARED <number>` | the values, in the order of their times |
 * | `h <number>` | the hashes of their keys |
 * | `m <number>` | a letter for each value that has not expired: waiting, matched, or replaced by a duplicate |
 * | `g <time> <number>` | orders the groups by the first of those values |
 * | `!groups` | how many there are |
 */

import { ringHash, type StateStore } from 'threadkeeper/plugin';
import { type Cell, type CellStore, opened } from '../../../core/events/operators/cells.ts';
import { type ErasedKeys, SHARED, type SharedValue } from '../../../core/events/operators/shared-entries.ts';
import { TimeIndex } from '../../../core/events/operators/time-index.ts';
import {
  type Expired,
  type JoinValues,
  type Layout,
  type Side,
  SingleValues,
  type Span,
  type Waiting,
} from '../../streams/matching/join-values.ts';

const HEADS = new TimeIndex({ prefix: 'g' });
const HASHES = 'h';
const MARKS = 'm';
const SUMMARY = '!groups';
/** A hash and a position in the list of groups share the 53 bits of a number. */
const POSITIONS = 2 ** 21;
/** How many due groups one call splits. */
const SPLITS_MAX = 2;

interface StoredGroup extends SharedValue {
  readonly sides: string;
  /** Each as its distance from the one before. */
  readonly times: readonly number[];
  /** 0 repeats the one before. */
  readonly sources: readonly (string | 0)[];
  readonly ids: readonly string[];
  readonly payloads: readonly unknown[];
}

interface Summary {
  readonly count: number;
}

/** The values of a join in a state that may have such groups. */
export function valuesWithGroups<Payload>(layout: Layout): (state: StateStore) => JoinValues<Payload> {
  const open = (state: CellStore) => new GroupedValues(state, new SingleValues<Payload>(state, layout));
  return (state) => {
    const grouped = opened(state, open);
    return grouped.summary.value === undefined ? grouped.singles : grouped;
  };
}

/** See `SplitEntry`. */
export function splitJoinGroup(name: string, state: StateStore, erased?: ErasedKeys): void {
  const singles = new SingleValues(state as CellStore, { goesAlone: () => false, repeatsPlaces: false });
  split(state, name.slice(SHARED.length), singles, erased);
}

class GroupedValues<Payload> implements JoinValues<Payload> {
  readonly entries = Infinity;
  readonly singles: SingleValues<Payload>;
  readonly summary: Cell<Summary>;
  readonly #state: StateStore;
  /** It may list groups that are gone. It lacks one only if an undo has brought that back, and then the count is higher. */
  #index: ReturnType<typeof indexOf> | null = null;

  constructor(state: CellStore, singles: SingleValues<Payload>) {
    this.#state = state;
    this.singles = singles;
    this.summary = state.cell(SUMMARY);
  }

  put(waiting: Waiting<Payload>): void {
    this.#splitOf(waiting.key);
    this.singles.put(waiting);
  }

  isFull(span: Span, max: number): boolean {
    this.#splitOf(span.key);
    return this.singles.isFull(span, max);
  }

  match(span: Span): readonly Waiting<Payload>[] {
    this.#splitOf(span.key);
    return this.singles.match(span);
  }

  ofKey(side: Side, key: string, max: number): readonly Waiting<Payload>[] {
    const members = this.#groupsOf(key).flatMap((number) => membersOf<Payload>(this.#state, number).waiting);
    const own = members.filter((one) => one.side === side && one.key === key);
    return [...own, ...this.singles.ofKey(side, key, max)].sort((a, b) => a.timeMs - b.timeMs).slice(0, max);
  }

  get firstMs(): number {
    return Math.min(this.singles.firstMs, HEADS.firstMs(this.#state));
  }

  firstAloneMs(): number {
    return Math.min(this.singles.firstAloneMs(), HEADS.firstMs(this.#state));
  }

  countDue(untilMs: number, max: number): number {
    let count = this.singles.countDue(untilMs, max);
    for (const { rest } of HEADS.in(this.#state).oldest(untilMs, max)) {
      if (count >= max) break;
      count += membersOf(this.#state, rest).waiting.filter(({ timeMs }) => timeMs <= untilMs).length;
    }
    return Math.min(count, max);
  }

  takeDue(untilMs: number): Expired<Payload> {
    const heads = HEADS.in(this.#state);
    for (const { rest } of heads.oldest(untilMs, SPLITS_MAX)) split(this.#state, rest, this.singles);
    // Only the index of single values has those of one time in their order.
    const hasMore = heads.oldest(untilMs, 1).length > 0;
    return hasMore ? { ...this.singles.takeDue(heads.firstMs - 1), hasMore } : this.singles.takeDue(untilMs);
  }

  #splitOf(key: string): void {
    for (const number of this.#groupsOf(key)) split(this.#state, number, this.singles);
  }

  /** The numbers of the groups in which the key may have values. */
  #groupsOf(key: string): readonly string[] {
    if (this.#index === null || this.#index.numbers.length < (this.summary.value?.count ?? 0))
      this.#index = indexOf(this.#state);
    const { numbers, hashes } = this.#index;
    const lowest = hashOf(key) * POSITIONS;
    let at = hashes.length;
    for (let low = 0; low < at;) {
      const middle = (low + at) >>> 1;
      if ((hashes[middle] as number) < lowest) low = middle + 1;
      else at = middle;
    }
    const found = new Set<string>();
    for (; (hashes[at] ?? Infinity) < lowest + POSITIONS; at += 1)
      found.add(numbers[(hashes[at] as number) - lowest] as string);
    return [...found].filter((number) => this.#state.get(MARKS + number) !== undefined);
  }
}

/** It reads no group. */
function indexOf(state: StateStore): { readonly numbers: readonly string[]; readonly hashes: Float64Array } {
  const all = state.range(HASHES, `${HASHES}:`);
  const lists = all.map(([, text]) => Buffer.from(text as string, 'base64'));
  const hashes = new Float64Array(lists.reduce((sum, { length }) => sum + length / 4, 0));
  let count = 0;
  for (const [position, bytes] of lists.entries())
    for (let at = 0; at < bytes.length; at += 4) hashes[count++] = bytes.readUInt32LE(at) * POSITIONS + position;
  return { numbers: all.map(([name]) => name.slice(HASHES.length)), hashes: hashes.sort() };
}

function hashOf(key: string): number {
  const product = Math.imul(1 ^ ringHash(key), 0x9e3779b1);
  return (product ^ (product >>> 16)) >>> 0;
}

/** @returns its time in `HEADS`, and the values that still wait in it */
function membersOf<Payload>(state: StateStore, number: string) {
  const { keys, sides, times, sources, ids, payloads } = state.get(SHARED + number) as StoredGroup;
  const marks = state.get(MARKS + number) as string;
  const expired = keys.length - marks.length;
  const waiting: Waiting<Payload>[] = [];
  let [timeMs, headMs, source] = [0, 0, ''];
  for (const [at, key] of keys.entries()) {
    const [ownSource, mark = '-'] = [sources[at], marks[at - expired]];
    timeMs += times[at] as number;
    if (typeof ownSource === 'string') source = ownSource;
    if (at === expired) headMs = timeMs;
    if (mark === '-') continue;
    const [side, id, payload] = [sides[at] === 'l' ? 'left' : 'right', ids[at] as string, payloads[at]] as const;
    waiting.push({ side, key, timeMs, source, id, payload: payload as Payload, isMatched: mark === 'm' });
  }
  return { headMs, waiting };
}

function split<Payload>(state: StateStore, number: string, singles: SingleValues<Payload>, erased?: ErasedKeys): void {
  const { headMs, waiting } = membersOf<Payload>(state, number);
  const summary = state.get(SUMMARY) as Summary;
  HEADS.delete(state, headMs, number);
  for (const prefix of [SHARED, HASHES, MARKS]) state.delete(prefix + number);
  if (summary.count === 1) state.delete(SUMMARY);
  else state.put(SUMMARY, { ...summary, count: summary.count - 1 });
  for (const one of waiting) if (erased?.has(one.key) !== true) singles.put(one);
}
