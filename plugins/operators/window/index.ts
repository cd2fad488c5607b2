/**
 * The `window` operator: aggregates events by key over windows of event time, and emits each window when it closes.
 *
 *     {
 *       "use": "window",
 *       "options": { "tumbling": { "sizeMs": 60000 }, "aggregates": { "mean": { "by": "mean", "of": "data.celsius" } } }
 *     }
 *
 * Choose one of `tumbling`, `hopping`, `days`, `months` and `session`. A window emits an event whose data has `{ key, start, end }` and the
 * aggregates. Its time is the end of the window, and its key is the group. Tumbling and hopping windows are aligned to the Unix epoch in
 * UTC. If late events update a window, it is emitted again with `revision` 1, 2 … in its data. All events of a group must be in the same
 * partition. Events without the `by` part form a group with the empty key.
 *
 * | rule of `aggregates` | result |
 * |---|---|
 * | `{ "by": "count" }` | the number of events, or with `of`, the number that have a value in that part |
 * | `{ "by": "sum", "of": "data.total" }`, also `min`, `max`, `mean` | the aggregate of a numeric part |
 * | `{ "by": "max", "of": "data.price", "take": "data.bidder" }`, also `min` | that part of the event with the extreme value. In a tie, the earliest event wins, and then the part whose JSON sorts first |
 * | `{ "by": "first", "of": "data.city" }`, also `last` | the value of the first or last event, by event time |
 * | `{ "by": "collect", "of": "id", "max": 100 }` | the values in order of arrival, at most `max` (default 100, at most 10,000) |
 * | `{ "by": "distinct", "of": "data.user" }` | the exact number of different values. It ignores an absent value, `null` and an empty string. `1` and `"1"` differ |
 * | `{ "by": "percentile", "of": "data.ms", "p": 95 }` | the lowest value that at least `p` percent of the values don't exceed, within 1 %. `p` is from 0 to 100 |
 *
 * As in SQL, `sum`, `min`, `max`, `mean` and `percentile` ignore missing values (absent, `null`, an empty string, `NA`, `N/A`, `NaN`, `-`), and are
 * `null` if all are missing. Any other value that is not a number fails the event.
 *
 * With `early`, each event also emits its open windows as they are so far, with the event's time and an id of its own. All results then have
 * `final` in their data: `false` for an early one, and `true` once the window has closed. A session's `start` and `end` move as it grows.
 *
 * For `days` and `months`, each event can bring its time zone: `"timezone": { "part": "data.zone" }`. An event without a valid zone fails.
 * A key whose events name several zones has a window for each start and end.
 *
 * Without new events, event time does not advance and the last windows stay open, unless you set `idleMs`. Events that are late or too early are
 * [discarded](reference/operators.md#discarded-events). A result that [a change of the options](reference/operators.md#changing-the-options) may have
 * touched has the attribute `partial`.
 */

import {
  type CloudEvent,
  checked,
  DEFAULT_AHEAD_MS,
  defineOperator,
  discardLate,
  discardTooEarly,
  EventClock,
  eventTimeMs,
  fields,
  flag,
  number,
  type OperatorOutput,
  object,
  optional,
  partitionCheck,
  partOf,
  record,
  type StateStore,
  text,
  type ValuesOf,
  warnOnce,
} from 'threadkeeper/plugin';
import { DUE_MAX } from '../../../core/events/operators/time-index.ts';
import type { HeldItem } from '../../../core/hooks/operator.ts';
import { type ChangeEffects, StateDefinition } from '../../../core/hooks/state-definition.ts';
import { type AggregateRules, aggregateField, hasPieces } from './aggregates.ts';
import { CHANGE_ENTRY, type Change, changeIn, type Layout, nextChange } from './changes.ts';
import { groupOfFixed, OPEN, releaseFixed } from './fixed-windows.ts';
import { holdsOf, timedWindows } from './outlook.ts';
import { endChange, windowsUnder } from './partition-windows.ts';
import { groupOfPiece, sweep } from './pieces.ts';
import { ENDS, groupOfSession, releaseSession } from './sessions.ts';
import type { HeldWindow, WindowResult } from './windows.ts';
import { zoneField } from './zones.ts';

const size = number({ min: 1, max: 1e12, whole: true });

/** The maximum number of hopping windows per event. Each one is an entry in the state. */
const OVERLAP_MAX = 100_000;
/** The same if each of them emits an early result, or stores pieces. */
const COSTLY_OVERLAP_MAX = 1000;

const shape = {
  /** Consecutive windows: `{ "sizeMs": 60000 }`. */
  tumbling: optional(object({ sizeMs: size })),
  /** Overlapping windows: `{ "sizeMs": 60000, "everyMs": 10000 }`. An event counts in every window that covers it. */
  hopping: optional(
    checked(object({ sizeMs: size, everyMs: size }), ({ sizeMs, everyMs }) => {
      if (everyMs > sizeMs) return 'everyMs of at most sizeMs: events between two windows would count in none';
      return sizeMs / everyMs > OVERLAP_MAX ? `a larger everyMs: an event may count in ${OVERLAP_MAX} windows` : null;
    }),
  ),
  /** Calendar days: `{ "timezone": "Europe/Berlin" }`, by default in UTC. With `"count": 7`, weeks that start on Monday. */
  days: optional(object({ timezone: zoneField(), count: number({ min: 1, max: 366, whole: true, otherwise: 1 }) })),
  /** Calendar months: `{ "timezone": "Europe/Berlin" }`, by default in UTC. With `"count": 3`, quarters, and with 12, years. */
  months: optional(object({ timezone: zoneField(), count: number({ min: 1, max: 12, whole: true, otherwise: 1 }) })),
  /** Windows that close after a gap in a key's events: `{ "gapMs": 30000 }`. */
  session: optional(object({ gapMs: size })),
  /** Part of the event to group by. By default, the event's key. */
  by: optional(text()),
  /** A rule for each result field, as above. By default, `count` is the number of events. */
  aggregates: optional(record(aggregateField)),
  /** Whether to emit the results so far after each event, too. */
  early: flag(false),
  /** How far an event may be behind the newest one in its partition and still be on time. */
  outOfOrderMs: number({ min: 0, max: 1e12, whole: true, otherwise: 0 }),
  /** How long late events can still update a closed window. Does not apply to sessions. */
  lateMs: number({ min: 0, max: 1e12, whole: true, otherwise: 0 }),
  /** How far an event may be ahead of the system clock. */
  aheadMs: number({ min: 0, max: 1e15, whole: true, otherwise: DEFAULT_AHEAD_MS }),
  /** Topic for discarded events. By default, they are only counted. */
  discarded: optional(text()),
  /** Topic for late events, instead of `discarded`. */
  late: optional(text()),
  /** After this long without events, event time follows the system clock. */
  idleMs: optional(number({ min: 1, max: 1e12, whole: true })),
  /** Whether windows stay open for events that are on their way through your app's pipelines. By default they do, unless you set `late` or `lateMs`. */
  hold: optional(flag()),
  /** Event type. */
  type: text('window'),
};

type WindowOptions = ValuesOf<typeof shape>;

const COUNT_ONLY: AggregateRules = { count: { by: 'count', of: null, take: null, max: 100, p: null } };

const PARTIAL = 'Results that the change may have touched have the attribute partial';
const KEEP_BOUNDS = `Open windows keep their start and end, and new events count in the new windows. ${PARTIAL}`;
const REOPENS = `If it is larger, late events can open windows again that were emitted. ${PARTIAL}`;

const changeEffects: ChangeEffects<WindowOptions> = {
  tumbling: KEEP_BOUNDS,
  hopping: KEEP_BOUNDS,
  days: KEEP_BOUNDS,
  months: KEEP_BOUNDS,
  session: `Open sessions continue under the new gap, or end without one. ${PARTIAL}`,
  by: `Open windows keep their groups. ${PARTIAL}`,
  aggregates: `In open windows, an aggregate with a new name or a new "by" begins empty, and the others continue. ${PARTIAL}`,
  early: null,
  outOfOrderMs: REOPENS,
  lateMs: REOPENS,
  aheadMs: null,
  discarded: null,
  late: null,
  idleMs: null,
  hold: null,
  type: null,
};

export default defineOperator({
  name: 'window',
  options: fields(shape, faultOf),
  changeEffects,
  create(options, { log, round }) {
    const { by, discarded, late, type, outOfOrderMs, lateMs, idleMs, aheadMs } = options;
    const holds = holdsOf(options);
    const clock = new EventClock({ outOfOrderMs, idleMs, aheadMs, onRestart: warnOnce(log), holds });
    const checkPartition = partitionCheck(log, by ?? 'key', 'each partition emits its own share of their window');
    const definition = new StateDefinition({ options, effects: changeEffects, log });
    const layout = layoutOf(options);
    const windowsIn = windowsUnder(layout);
    const storesPieces = hasPieces(layout.aggregates);
    // An event deletes more pieces than it can add, so a backlog frees them too.
    const sweepMax = DUE_MAX + (storesPieces ? 3 * overlapOf(options) * Object.keys(layout.aggregates).length : 0);
    const form = { type, round, hasFinal: options.early };
    /** @param timeMs  for early results, that of their event */
    const emitted = (results: readonly WindowResult[], timeMs?: number) =>
      results.map((result) => ({ event: eventOf(result, form, timeMs), topic: null, isResult: true }));
    /** @param before  the options that the state was written under, if they were others */
    const changeAfter = (state: StateStore, before: WindowOptions | null): Change | null => {
      const progress = before === null ? null : clock.progress(state);
      if (before === null || progress === null) return changeIn(state);
      return nextChange({ ...progress, open: changeIn(state), before: layoutOf(before), after: layout });
    };
    const recordOptions = (state: StateStore): Change | null => {
      const before = definition.record(state);
      const change = changeAfter(state, before);
      if (before !== null && change !== null) state.put(CHANGE_ENTRY, JSON.stringify(change));
      return change;
    };
    return {
      apply(event, { state, partition, nowMs, tickAgain }) {
        const change = recordOptions(state);
        const windows = windowsIn(change);
        const timeMs = eventTimeMs(event, nowMs);
        // An event never moves the watermark past its own windows.
        const watermarkMs = clock.observe(state, timeMs, nowMs);
        if (watermarkMs === null) return [discardTooEarly(event, discarded)];
        const finalMs = holds === 'final' ? clock.finalMs({ state, nowMs }) : watermarkMs;
        const key = groupOf(event, by);
        checkPartition(key, partition);
        // Closing first makes room in a full state. But an event behind the watermark may belong to a window that is due.
        const closedFirst = timeMs >= watermarkMs ? windows.close(state, watermarkMs, finalMs) : null;
        if (storesPieces || change !== null) sweep(state, sweepMax);
        const { isLate, amended, early } = windows.add(state, { event, key, timeMs }, watermarkMs, finalMs);
        const closing = closedFirst ?? windows.close(state, watermarkMs, finalMs);
        if (closing.hasMore) tickAgain?.();
        if (change !== null) endChange(state, change, closing, finalMs - lateMs);
        const results = closedFirst === null ? [amended, early, closing.closed] : [amended, closing.closed, early];
        const outputs = results.some(({ length }) => length > 0) ? emitted(results.flat(), timeMs) : [];
        return isLate ? [...outputs, lateOutput(event, watermarkMs, { late, discarded })] : outputs;
      },
      tick(scope) {
        const { state } = scope;
        // A partition without events stores nothing.
        const windows = windowsIn(clock.progress(state) === null ? null : recordOptions(state));
        const watermarkMs = clock.atTick(scope);
        const finalMs = holds === 'final' ? clock.finalMs(scope) : watermarkMs;
        const { closed, reachedMs, hasMore } = windows.close(state, watermarkMs, finalMs);
        clock.keepBoth(state, reachedMs, Math.min(reachedMs, finalMs));
        if (sweep(state, sweepMax) || hasMore) scope.tickAgain?.();
        return emitted(closed);
      },
      timed: timedWindows(clock, layout, holds),
      countDue: (state, ms, max) => OPEN.countDue(state, ms, max) + ENDS.countDue(state, ms, max),
      keyOfEntry: (name) => groupOfFixed(name) ?? groupOfSession(name) ?? groupOfPiece(name),
      onErase: (name, state) =>
        groupOfFixed(name) === null ? releaseSession(state, name) : releaseFixed(state, state.get(name)),
      inspect: (key, state, max) =>
        windowsIn(changeAfter(state, definition.earlier(state)))
          .heldBy(state, key, max)
          .map(itemOf),
    };
  },
});

function faultOf(options: WindowOptions): string | null {
  const { tumbling, hopping, days, months, session, lateMs, early } = options;
  const { aggregates } = layoutOf(options);
  if ([tumbling, hopping, days, months, session].filter((kind) => kind !== null).length !== 1) {
    return 'one of tumbling, hopping, session, days, months';
  }
  if (early && Object.hasOwn(aggregates, 'final'))
    return 'another name for the aggregate "final": early sets that field';
  if ((early || hasPieces(aggregates)) && overlapOf(options) > COSTLY_OVERLAP_MAX) {
    return `a larger everyMs: with early, distinct or percentile, an event may count in ${COSTLY_OVERLAP_MAX} windows`;
  }
  return session === null || lateMs === 0 ? null : 'outOfOrderMs instead of lateMs: closed sessions are not amended';
}

/** In how many windows an event counts at most. */
function overlapOf({ hopping }: WindowOptions): number {
  return hopping === null ? 1 : Math.ceil(hopping.sizeMs / hopping.everyMs);
}

function layoutOf(options: WindowOptions): Layout {
  return { ...options, aggregates: options.aggregates ?? COUNT_ONLY };
}

/** With a topic of their own, late events are part of the design, however many there are. */
function lateOutput(
  event: CloudEvent,
  watermarkMs: number,
  { late, discarded }: Pick<WindowOptions, 'late' | 'discarded'>,
): OperatorOutput {
  const { discard, ...output } = discardLate(event, watermarkMs, late ?? discarded);
  return { ...output, ...(discard && { discard: { ...discard, isExpected: late !== null } }) };
}

function groupOf(event: CloudEvent, by: string | null): string {
  const value = partOf(event, by ?? 'partitionkey');
  if (value === undefined || value === null) return '';
  return typeof value === 'object' ? JSON.stringify(value) : String(value);
}

/** The windows of all groups close together, with the same times. */
function timeFormatter(): (ms: number) => string {
  let last = { ms: Number.NaN, text: '' };
  return (ms) => {
    if (ms !== last.ms) last = { ms, text: new Date(ms).toISOString() };
    return last.text;
  };
}

const [startText, endText] = [timeFormatter(), timeFormatter()];

function itemOf({ startMs, endMs, results, isOpen, isPartial }: HeldWindow): HeldItem {
  const kind = `${isOpen ? 'open' : 'closed'} window${isPartial ? ', partial' : ''}`;
  return { kind, start: startText(startMs), end: endText(endMs), value: results };
}

interface ResultForm {
  readonly type: string;
  readonly round: string | undefined;
  readonly hasFinal: boolean;
}

/** A window that is emitted again has the same id after a crash, and a new one after a reprocess. */
function eventOf(window: WindowResult, { type, round, hasFinal }: ResultForm, timeMs = window.endMs) {
  const { key, startMs, endMs, revision, results, isPartial, early } = window;
  const [start, end] = [startText(startMs), endText(endMs)];
  const isFinal = early === undefined;
  const version = isFinal ? (revision === 0 ? '' : `~${revision}`) : `~e${early}`;
  return {
    type,
    id: `${key}@${start}/${end}${version}${round === undefined ? '' : `~p${round}`}`,
    time: isFinal ? end : new Date(timeMs).toISOString(),
    data: { key, start, end, ...results, ...(revision > 0 && { revision }), ...(hasFinal && { final: isFinal }) },
    ...(key === '' ? {} : { partitionkey: key }),
    ...(isPartial ? { partial: true } : {}),
  };
}
