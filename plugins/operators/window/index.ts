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
  checked,
  DEFAULT_AHEAD_MS,
  defineOperator,
  fields,
  flag,
  number,
  object,
  optional,
  record,
  text,
} from 'threadkeeper/plugin';
import type { ChangeEffects } from '../../../core/hooks/state-definition.ts';
import { aggregateField, hasPieces } from './aggregates.ts';
import { countDueWindows } from './due-windows.ts';
import { groupOfFixed, onFixedErased } from './fixed-windows.ts';
import { overlapOf } from './grids.ts';
import { WINDOW_MOVES } from './moves.ts';
import { layoutOf, WindowOperator, type WindowOptions } from './operator.ts';
import { groupOfPiece } from './pieces.ts';
import { ENDS, groupOfSession, releaseSession } from './sessions.ts';
import { zoneField } from './zones.ts';

const size = number({ min: 1, max: 1e12, whole: true });

/** The maximum number of hopping windows per event. */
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
  create(options, context) {
    const operator = new WindowOperator(options, changeEffects, context);
    return {
      apply: (event, scope) => operator.apply(event, scope),
      tick: (scope) => operator.tick(scope),
      timed: operator.timed,
      onlyReads: operator.onlyReads,
      countDue: (state, ms, max) => countDueWindows(state, ms, max) + ENDS.countDue(state, ms, max),
      keyOfEntry: (name) => groupOfFixed(name) ?? groupOfSession(name) ?? groupOfPiece(name),
      moves: WINDOW_MOVES,
      onErase: (name, state) =>
        groupOfFixed(name) === null ? releaseSession(state, name) : onFixedErased(state, name),
      inspect: (key, state, max) => operator.inspect(key, state, max),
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
