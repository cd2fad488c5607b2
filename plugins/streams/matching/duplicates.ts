/**
 * Remembers identities for a span of event time, for the operator and the step `dedupe`. It has its own clock, which only says what to
 * forget.
 *
 * State: `e/<identity>` holds the time from which an identity is remembered, and `t/<time>/<identity>` orders them by it. Where that is
 * not the value's own time, the entry is a list of both. A third member is the digest of a value that may also come through another topic.
 */

import {
  DEFAULT_AHEAD_MS,
  EventClock,
  type OperatorScope,
  type PluginLog,
  type StateStore,
  warnOnce,
} from 'threadkeeper/plugin';
import { adoptEntry, type EntryMoves } from '../../../core/events/operators/moved-entries.ts';
import { type DueEntries, TimeIndex } from '../../../core/events/operators/time-index.ts';
import type { InspectedItem } from '../../../core/hooks/operator.ts';

export const DEDUPE_EFFECTS = {
  withinMs: 'Remembered events expire by the new span. Those that are forgotten stay so',
};

type SeenTimes = number | readonly [sinceMs: number, timeMs: number | null, digest?: string];
const BY_EVENT = 'e/';
const BY_TIME = new TimeIndex({ prefix: 't/', separator: '/' });
const COUNT = '!count';

/** Each partition keeps its own count, and orders the events that it gets. */
export const DEDUPE_MOVES: EntryMoves = {
  adopt(entry, state) {
    const { name, value } = entry;
    if (name === COUNT || BY_TIME.restOf(name) !== null) return;
    if (!name.startsWith(BY_EVENT)) adoptEntry(entry, state);
    else if (state.get(name) === undefined) remember(state, name.slice(BY_EVENT.length), value as SeenTimes);
  },
  onLeaving: uncount,
};

interface DedupeRules {
  readonly withinMs: number;
  /** With so many identities, the oldest are forgotten. */
  readonly keysMax: number;
}

export class Duplicates {
  readonly #rules: DedupeRules;
  readonly #clock: EventClock;
  readonly #warnFull: (text: string) => void;

  constructor(rules: DedupeRules, log: PluginLog) {
    const time = { outOfOrderMs: rules.withinMs, idleMs: null, aheadMs: DEFAULT_AHEAD_MS };
    this.#rules = rules;
    this.#clock = new EventClock({ ...time, onRestart: warnOnce(log) });
    this.#warnFull = warnOnce(log);
  }

  /** Remembers an identity, which is a list as JSON. @returns false for a duplicate */
  add(identity: string, timeMs: number, { state, nowMs }: OperatorScope, digest?: string): boolean {
    const { withinMs, keysMax } = this.#rules;
    const observed = this.#clock.observe(state, timeMs, nowMs);
    const watermarkMs = observed ?? this.#clock.atTick({ state, nowMs, runningMs: 0 });
    forget(state, BY_TIME.takeDue(state, watermarkMs - 1));
    const before = state.get(BY_EVENT + identity) as SeenTimes | undefined;
    if (before !== undefined) {
      if (this.#stillCounts(before, timeMs, watermarkMs)) return false;
      state.delete(BY_TIME.nameOf(sinceMsOf(before), identity));
      forgetOne(state, identity);
    }
    if (makeRoom(state, keysMax))
      this.#warnFull(`more than ${keysMax} events within withinMs: duplicates of the oldest pass. Raise keysMax`);
    const isOffTime = observed === null || timeMs < watermarkMs;
    const times = isOffTime ? ([watermarkMs + withinMs, timeMs] as const) : ([timeMs, null] as const);
    remember(state, identity, digest !== undefined ? [...times, digest] : isOffTime ? times : timeMs);
    return true;
  }

  /** Whether it remembers an identity with this digest. It changes nothing. */
  has(identity: string, timeMs: number, { state, nowMs }: OperatorScope, digest: string | undefined): boolean {
    const seen = state.get(BY_EVENT + identity) as SeenTimes | undefined;
    if (typeof seen !== 'object' || seen[2] !== digest) return false;
    return this.#stillCounts(seen, timeMs, this.#clock.atTick({ state, nowMs, runningMs: 0 }));
  }

  #stillCounts(seen: SeenTimes, timeMs: number, watermarkMs: number): boolean {
    const ownMs = typeof seen === 'number' ? null : seen[1];
    return sinceMsOf(seen) >= watermarkMs && (ownMs === null || Math.abs(timeMs - ownMs) <= this.#rules.withinMs);
  }
}

function sinceMsOf(seen: SeenTimes): number {
  return typeof seen === 'number' ? seen : seen[0];
}

/** The parts of an entry's identity. Null for an entry without one. */
export function identityOfEntry(name: string): readonly string[] | null {
  const identity = name.startsWith(BY_EVENT) ? name.slice(BY_EVENT.length) : BY_TIME.restOf(name);
  return identity === null ? null : JSON.parse(identity);
}

/** The identities that begin with this key. */
export function inspectSeen(key: string, state: StateStore, max: number): readonly InspectedItem[] {
  const spellings = String(Number(key)) === key ? [JSON.stringify(key), key] : [JSON.stringify(key)];
  const heads = spellings.flatMap((first) => [`${BY_EVENT}[${first},`, `${BY_EVENT}[${first}]`]);
  return heads
    .flatMap((head) => state.range(head, `${head}\uffff`, max))
    .map(([name, value]) => {
      const seen = value as SeenTimes;
      const start = new Date(typeof seen === 'number' ? seen : (seen[1] ?? seen[0])).toISOString();
      return { kind: 'seen event', start, value: JSON.parse(name.slice(BY_EVENT.length)) };
    });
}

function remember(state: StateStore, identity: string, value: SeenTimes): void {
  state.put(BY_EVENT + identity, value);
  state.put(BY_TIME.nameOf(sinceMsOf(value), identity), 0);
  state.put(COUNT, countIn(state) + 1);
}

/** Forgets the oldest events if one more would be too many. @returns whether it did */
function makeRoom(state: StateStore, keysMax: number): boolean {
  const over = countIn(state) + 1 - keysMax;
  if (over > 0) forget(state, BY_TIME.takeDue(state, Number.POSITIVE_INFINITY, over));
  return over > 0;
}

function forget(state: StateStore, { entries }: DueEntries): void {
  for (const { rest: identity } of entries) forgetOne(state, identity);
}

function forgetOne(state: StateStore, identity: string): void {
  state.delete(BY_EVENT + identity);
  state.put(COUNT, countIn(state) - 1);
}

/** Call it before an entry is deleted from outside. */
export function uncount(name: string, state: StateStore): void {
  if (name.startsWith(BY_EVENT)) state.put(COUNT, countIn(state) - 1);
}

function countIn(state: StateStore): number {
  const count = state.get(COUNT);
  return typeof count === 'number' ? count : 0;
}
