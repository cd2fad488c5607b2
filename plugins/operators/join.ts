/**
 * The `join` operator: pairs events from two streams that have the same key and are close in time.
 *
 *     {
 *       "use": "join",
 *       "options": {
 *         "left": { "part": "type", "is": "order" },
 *         "right": { "part": "type", "is": "payment" },
 *         "withinMs": 3600000
 *       }
 *     }
 *
 * A pair's data is `{ left, right }`, with the data of each event, or null for a missing side. Its time is that of the later event. Both
 * streams must be in the same topic: use [`merge`](operators.md#a-join) to bring them there. An event that belongs to neither
 * stream passes through unchanged.
 *
 * As in SQL, an event whose `by` part is absent, `null` or empty matches nothing. It is emitted on its own if `unmatched` includes its
 * side, and [discarded](windows.md#late-values) otherwise. Events that are too early, or too late to find a match, are discarded
 * too.
 */

import type { StateStore } from 'threadkeeper/plugin';
import {
  type CloudEvent,
  condition,
  DEFAULT_AHEAD_MS,
  defineOperator,
  discardLate,
  discardTooEarly,
  discardWithoutKey,
  type EventInit,
  eventTimeMs,
  fields,
  flag,
  keyAt,
  number,
  oneOf,
  optional,
  partitionCheck,
  text,
  type ValuesOf,
} from 'threadkeeper/plugin';
import { hasFilledTime } from '../../core/events/envelope/envelope.ts';
import { JoinSides } from '../../core/events/notices/join-sides.ts';
import { type CellStore, opened } from '../../core/events/operators/cells.ts';
import {
  AHEAD_FIELD,
  aheadRulesOf,
  DISCARDED_FIELD,
  makesErasedKey,
  setAside,
} from '../../core/hooks/keyed-operators.ts';
import { type ChangeEffects, StateDefinition } from '../../core/hooks/state-definition.ts';
import { keyOfJoinEntry, type Side, SingleValues, type Waiting } from '../streams/matching/join-values.ts';
import { idOfPair, JOIN_EFFECTS, Joining, sidesAlone } from '../streams/matching/joining.ts';

const ms = { min: 0, max: 1e12, whole: true };

const shape = {
  /** Selects the events of the left stream. */
  left: condition(),
  /** Selects the events of the right stream. */
  right: condition(),
  /** Part of the event to join on. With another than the key, it gathers the events [from all partitions](streams.md#partitions). */
  by: text('partitionkey'),
  /** Maximum time between the two events, in event time. */
  withinMs: number(ms),
  /** How late an event may arrive and still be matched. */
  outOfOrderMs: number({ ...ms, otherwise: 0 }),
  /** The side whose unmatched events are emitted, as in an outer join. */
  unmatched: oneOf(['none', 'left', 'right', 'both'], 'none'),
  /** Maximum number of events per key and side that wait close together in time. Any further event fails. */
  perKeyMax: number({ min: 1, max: 100_000, whole: true, otherwise: 1000 }),
  /** After this long without events, event time follows the system clock. By default, after five seconds if their senders give them no time. */
  idleMs: optional(number({ ...ms, min: 1 })),
  /** How far an event may be ahead of the system clock. By default a minute, and it then moves event time only to when it was stored. */
  aheadMs: AHEAD_FIELD,
  /** Topic for events that it cannot take, or `null` to drop them. By default, they become dead letters. */
  discarded: DISCARDED_FIELD,
  /** Whether events wait for partners that are on their way through your app's pipelines. */
  hold: flag(true),
  /** Type of the pairs. */
  type: text('join'),
};

const KEEP_SIDES = 'Waiting events keep their side and key';

const changeEffects: ChangeEffects<ValuesOf<typeof shape>> = {
  left: KEEP_SIDES,
  right: KEEP_SIDES,
  by: KEEP_SIDES,
  withinMs: JOIN_EFFECTS.withinMs,
  outOfOrderMs: 'Waiting events expire by the new watermark. Those that have expired stay gone',
  unmatched: JOIN_EFFECTS.unmatched,
  perKeyMax: null,
  idleMs: null,
  hold: null,
  aheadMs: null,
  discarded: null,
  type: null,
};

export default defineOperator({
  name: 'join',
  options: fields(shape),
  changeEffects,
  create(options, { log, clock, followNotices, erasedKeys }) {
    const { left, right, by, discarded, type } = options;
    const definition = new StateDefinition({
      options: { ...options, aheadMs: options.aheadMs ?? DEFAULT_AHEAD_MS },
      effects: changeEffects,
      log,
    });
    const holds = options.hold ? 'watermark' : 'nothing';
    const goesAlone = sidesAlone(options);
    const open = (state: CellStore) => new SingleValues<WaitingEvent>(state, { goesAlone, repeatsPlaces: true });
    const values = (state: StateStore) => opened(state, open);
    const joining = new Joining({ ...options, ...aheadRulesOf(options.aheadMs, clock), holds }, values, log);
    const checkPartition = partitionCheck(log, by, 'they are not joined');
    const sideOf = (event: CloudEvent): Side | null => (left(event) ? 'left' : right(event) ? 'right' : null);
    const sides = followNotices && new JoinSides(options, followNotices);
    const paired = (side: Side, event: CloudEvent, other: CloudEvent | null) =>
      output(side === 'left' ? pair(event, other, type) : pair(other, event, type));
    const alone = ({ side, payload }: Waiting<WaitingEvent>) => ({
      ...paired(side, payload.event, null),
      isResult: true,
    });
    return {
      keyOfEntry: keyOfJoinEntry,
      timed: joining.timed,
      countDue: (state, ms, max) => joining.countDue(state, ms, max),
      inspect: (key, state, max) => joining.inspect(key, state, max, shown),
      apply(event, scope) {
        const side = sideOf(event);
        const timeMs = eventTimeMs(event, scope.nowMs);
        sides?.see(side, event.type, timeMs);
        if (side === null) return [output(event)];
        const key = keyAt(event, by);
        if (key === null)
          return [
            goesAlone(side) ? paired(side, event, null) : setAside(discardWithoutKey(event, by, null), discarded),
          ];
        if (makesErasedKey(erasedKeys, { event, key }, scope)) return [];
        definition.record(scope.state);
        const joined = joining.add(
          { side, key, timeMs, isFilled: hasFilledTime(event), source: event.source, id: event.id, payload: { event } },
          scope,
        );
        if (joined === null) return [setAside(discardTooEarly(event, null), discarded)];
        checkPartition(key, scope.partition);
        const expired = joined.alone.map(alone);
        if (joined.partners === null)
          return [...expired, setAside(discardLate(event, joined.watermarkMs, null), discarded)];
        return [...expired, ...joined.partners.map((other) => paired(side, event, other.payload.event))];
      },
      tick(scope) {
        if (joining.hasBegun(scope.state)) definition.record(scope.state);
        return joining.tick(scope).map(alone);
      },
    };
  },
});

interface WaitingEvent {
  readonly event: CloudEvent;
}

function shown({ payload: { event } }: Waiting<WaitingEvent>) {
  return { name: event.id, start: event.time, value: event.data ?? null };
}

function output(event: EventInit) {
  return { event, topic: null };
}

function pair(left: CloudEvent | null, right: CloudEvent | null, type: string): EventInit {
  const both = [left, right].filter((event) => event !== null);
  const time = both
    .flatMap((event) => event.time ?? [])
    .sort((a, b) => Date.parse(a) - Date.parse(b))
    .at(-1);
  const key = both.find((event) => event.partitionkey !== undefined)?.partitionkey;
  return {
    type,
    id: idOfPair(left, right),
    data: { left: left?.data ?? null, right: right?.data ?? null },
    ...(time === undefined ? {} : { time }),
    ...(time !== undefined && both.every(hasFilledTime) && { filledtime: time }),
    ...(key === undefined ? {} : { partitionkey: key }),
  };
}
