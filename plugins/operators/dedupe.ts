/**
 * The `dedupe` operator: drops duplicate events.
 *
 *     { "use": "dedupe", "options": { "by": ["data.order"], "withinMs": 600000 } }
 *
 * Duplicates must have the same key, to share a partition. If a part in `by` is absent, `null` or empty, the event is never a duplicate,
 * and the log warns once. An event whose time is far behind or ahead of the others is remembered from the time it arrives.
 */

import {
  DEFAULT_AHEAD_MS,
  defineOperator,
  EventClock,
  eventTimeMs,
  fields,
  keyAt,
  list,
  number,
  partitionCheck,
  partOf,
  type StateStore,
  text,
  type ValuesOf,
  warnOnce,
} from 'threadkeeper/plugin';
import { adoptEntry, type EntryMoves } from '../../core/events/operators/moved-entries.ts';
import { type DueEntries, TimeIndex } from '../../core/events/operators/time-index.ts';
import type { HeldItem } from '../../core/hooks/operator.ts';
import { type ChangeEffects, StateDefinition } from '../../core/hooks/state-definition.ts';

const shape = {
  /** Parts of the event that identify a duplicate. An empty list means `source` and `id`. */
  by: list(text()),
  /** How long an event is remembered, in event time. */
  withinMs: number({ min: 1, otherwise: 3_600_000 }),
  /** Maximum events to remember per partition. The oldest are forgotten first. */
  keysMax: number({ min: 1, whole: true, otherwise: 100_000 }),
};

const changeEffects: ChangeEffects<ValuesOf<typeof shape>> = {
  by: 'Events are remembered by their old parts until they expire, so their duplicates may pass',
  withinMs: 'Remembered events expire by the new span. Those that are forgotten stay so',
  keysMax: 'If it is smaller, the oldest events are forgotten',
};

/**
 * State: `e/<identity>` holds the time from which an event is remembered, and `t/<time>/<identity>` orders events by it. Where that is
 * not the event's own time, the value is a list of both.
 */
type SeenTimes = number | readonly [sinceMs: number, timeMs: number];
const BY_EVENT = 'e/';
const BY_TIME = new TimeIndex({ prefix: 't/', separator: '/' });
const COUNT = '!count';

/** Each partition keeps its own count, and orders the events that it gets. */
const MOVES: EntryMoves = {
  adopt(entry, state) {
    const { name, value } = entry;
    if (name === COUNT || BY_TIME.restOf(name) !== null) return;
    if (!name.startsWith(BY_EVENT)) adoptEntry(entry, state);
    else if (state.get(name) === undefined) remember(state, name.slice(BY_EVENT.length), value as SeenTimes);
  },
  onLeaving: uncount,
};

export default defineOperator({
  name: 'dedupe',
  options: fields(shape),
  changeEffects,
  create(options, { log }) {
    const { by, withinMs, keysMax } = options;
    const definition = new StateDefinition({ options, effects: changeEffects, log });
    const parts = by.length === 0 ? ['source', 'id'] : by;
    const clock = new EventClock({
      outOfOrderMs: withinMs,
      idleMs: null,
      aheadMs: DEFAULT_AHEAD_MS,
      onRestart: warnOnce(log),
    });
    const checkPartition = partitionCheck(log, parts.join(' and '), 'duplicates pass');
    const [warnAbsent, warnFull] = [warnOnce(log), warnOnce(log)];
    const keyIndex = parts.indexOf('partitionkey');
    return {
      keyOfEntry(name) {
        const identity = name.startsWith(BY_EVENT) ? name.slice(BY_EVENT.length) : BY_TIME.restOf(name);
        return keyIndex < 0 || identity === null ? null : JSON.parse(identity)[keyIndex];
      },
      // Entries sort by their first part. A key in another one has to be searched for.
      ...(keyIndex <= 0 && { inspect }),
      onErase: uncount,
      moves: MOVES,
      onlyReads: true,
      apply(event, { state, partition, nowMs }) {
        const absent = by.find((part) => keyAt(event, part) === null);
        if (absent !== undefined) {
          warnAbsent(`event ${event.id} has no ${absent}: such events pass without a check for duplicates`);
          return [{ event, topic: null }];
        }
        const identity = JSON.stringify(parts.map((part) => partOf(event, part)));
        checkPartition(identity, partition);
        definition.record(state);
        const timeMs = eventTimeMs(event, nowMs);
        const observed = clock.observe(state, timeMs, nowMs);
        const watermarkMs = observed ?? clock.atTick({ state, nowMs, runningMs: 0 });
        forget(state, BY_TIME.takeDue(state, watermarkMs - 1));
        const before = state.get(BY_EVENT + identity) as SeenTimes | undefined;
        if (before !== undefined) {
          const sinceMs = typeof before === 'number' ? before : before[0];
          const isNear = typeof before === 'number' || Math.abs(timeMs - before[1]) <= withinMs;
          if (sinceMs >= watermarkMs && isNear) return [];
          state.delete(BY_TIME.nameOf(sinceMs, identity));
          forgetOne(state, identity);
        }
        if (makeRoom(state, keysMax)) {
          warnFull(`more than ${keysMax} events within withinMs: duplicates of the oldest pass. Raise keysMax`);
        }
        const isOffTime = observed === null || timeMs < watermarkMs;
        remember(state, identity, isOffTime ? [watermarkMs + withinMs, timeMs] : timeMs);
        return [{ event, topic: null }];
      },
    };
  },
});

function inspect(key: string, state: StateStore, max: number): readonly HeldItem[] {
  const spellings = String(Number(key)) === key ? [JSON.stringify(key), key] : [JSON.stringify(key)];
  const heads = spellings.flatMap((first) => [`${BY_EVENT}[${first},`, `${BY_EVENT}[${first}]`]);
  return heads
    .flatMap((head) => state.range(head, `${head}\uffff`, max))
    .map(([name, value]) => {
      const seen = value as SeenTimes;
      const start = new Date(typeof seen === 'number' ? seen : seen[1]).toISOString();
      return { kind: 'seen event', start, value: JSON.parse(name.slice(BY_EVENT.length)) };
    });
}

function remember(state: StateStore, identity: string, value: SeenTimes): void {
  state.put(BY_EVENT + identity, value);
  state.put(BY_TIME.nameOf(typeof value === 'number' ? value : value[0], identity), 0);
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
function uncount(name: string, state: StateStore): void {
  if (name.startsWith(BY_EVENT)) state.put(COUNT, countIn(state) - 1);
}

function countIn(state: StateStore): number {
  const count = state.get(COUNT);
  return typeof count === 'number' ? count : 0;
}
