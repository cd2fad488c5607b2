/**
 * The `window` operator: aggregates events by key over windows of event time, and emits each window when it closes.
 *
 *     {
 *       "use": "window",
 *       "options": { "tumbling": { "sizeMs": 60000 }, "aggregates": { "mean": { "by": "mean", "of": "data.celsius" } } }
 *     }
 *
 * Choose one of `tumbling`, `hopping`, `days` and `session`. A window emits an event whose data has `{ key, start, end }` and the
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
 *
 * As in SQL, `sum`, `min`, `max` and `mean` ignore missing values (absent, `null`, an empty string, `NA`, `N/A`, `NaN`, `-`), and are
 * `null` if all are missing. Any other value that is not a number fails the event.
 *
 * Without new events, event time does not advance and the last windows stay open, unless you set `idleMs`. Events that are late or too early are
 * [discarded](reference/operators.md#discarded-events).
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
  number,
  object,
  optional,
  partitionCheck,
  partOf,
  record,
  text,
  timeZone,
  type ValuesOf,
  warnOnce,
} from 'threadkeeper/plugin';
import { type AggregateRules, aggregateField } from './aggregates.ts';
import { DayGrid, evenGrid } from './grids.ts';
import { type ClosedWindow, FixedWindows, keyOfEntry, SessionWindows, type Windows } from './windows.ts';

const size = number({ min: 1, max: 1e12, whole: true });

/** The maximum number of hopping windows per event. Each one is an entry in the state. */
const OVERLAP_MAX = 100_000;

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
  days: optional(object({ timezone: timeZone(), count: number({ min: 1, max: 366, whole: true, otherwise: 1 }) })),
  /** Windows that close after a gap in a key's events: `{ "gapMs": 30000 }`. */
  session: optional(object({ gapMs: size })),
  /** Part of the event to group by. By default, the event's key. */
  by: optional(text()),
  /** A rule for each result field, as above. By default, `count` is the number of events. */
  aggregates: optional(record(aggregateField)),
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
  /** Event type. */
  type: text('window'),
};

type WindowOptions = ValuesOf<typeof shape>;

const COUNT_ONLY: AggregateRules = { count: { by: 'count', of: null, take: null, max: 1 } };

export default defineOperator({
  name: 'window',
  options: fields(shape, faultOf),
  create(options, { log, round }) {
    const { by, discarded, late, type, outOfOrderMs, idleMs, aheadMs } = options;
    const clock = new EventClock({ outOfOrderMs, idleMs, aheadMs, onRestart: warnOnce(log) });
    const checkPartition = partitionCheck(log, by ?? 'key', 'each partition emits its own share of their window');
    const windows = windowsOf(options);
    const emitted = (closed: readonly ClosedWindow[]) =>
      closed.map((window) => ({ event: eventOf(window, type, round), topic: null }));
    return {
      apply(event, { state, partition, nowMs }) {
        const timeMs = eventTimeMs(event, nowMs);
        // An event never moves the watermark past its own windows.
        const watermarkMs = clock.observe(state, timeMs, nowMs);
        if (watermarkMs === null) return [discardTooEarly(event, discarded)];
        const key = groupOf(event, by);
        checkPartition(key, partition);
        const { isLate, amended } = windows.add(state, { event, key, timeMs }, watermarkMs);
        const { closed } = windows.close(state, watermarkMs);
        const outputs = emitted(amended.length === 0 ? closed : [...amended, ...closed]);
        return isLate ? [...outputs, discardLate(event, watermarkMs, late ?? discarded)] : outputs;
      },
      keyOfEntry,
      tick(scope) {
        const { closed, reachedMs } = windows.close(scope.state, clock.atTick(scope));
        clock.keep(scope.state, reachedMs);
        return emitted(closed);
      },
    };
  },
});

function faultOf({ tumbling, hopping, days, session, lateMs }: WindowOptions): string | null {
  if ([tumbling, hopping, days, session].filter((kind) => kind !== null).length !== 1) {
    return 'one of tumbling, hopping, session, days';
  }
  return session === null || lateMs === 0 ? null : 'outOfOrderMs instead of lateMs: closed sessions are not amended';
}

function windowsOf({ tumbling, hopping, days, session, aggregates, lateMs }: WindowOptions): Windows {
  const rules = aggregates ?? COUNT_ONLY;
  if (session !== null) return new SessionWindows(session.gapMs, rules);
  const sizeMs = tumbling?.sizeMs ?? hopping?.sizeMs ?? 0;
  const grid = days === null ? evenGrid({ sizeMs, everyMs: hopping?.everyMs ?? sizeMs }) : new DayGrid(days);
  return new FixedWindows({ grid, lateMs }, rules);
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

/** A window that is emitted again has the same id after a crash, and a new one after a reprocess. */
function eventOf({ key, startMs, endMs, revision, results }: ClosedWindow, type: string, round: string | undefined) {
  const [start, end] = [startText(startMs), endText(endMs)];
  const amended = revision === 0 ? {} : { revision };
  return {
    type,
    id: `${key}@${start}/${end}${revision === 0 ? '' : `~${revision}`}${round === undefined ? '' : `~p${round}`}`,
    time: end,
    data: { key, start, end, ...results, ...amended },
    ...(key === '' ? {} : { partitionkey: key }),
  };
}
