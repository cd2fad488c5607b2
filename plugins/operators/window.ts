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
 * UTC. If late events update a window, it is emitted again with `revision` 1, 2 … in its data. With `by`, it gathers a group's
 * events [from all partitions](streams.md#partitions). Events without the `by` part form a group with the empty key.
 *
 * | rule of `aggregates` | result |
 * |---|---|
 * | `{ "by": "count" }` | the number of events, or with `of`, the number that have that part, unless it is `null` or `false` |
 * | `{ "by": "sum", "of": "data.total" }`, also `min`, `max`, `mean` | the aggregate of a numeric part |
 * | `{ "by": "max", "of": "data.price", "take": "data.bidder" }`, also `min` | that part of the event with the extreme value. In a tie, the earliest event wins, and then the part whose JSON sorts first |
 * | `{ "by": "first", "of": "data.city" }`, also `last` | the value of the first or last event, by event time |
 * | `{ "by": "collect", "of": "id", "max": 100 }` | the values in order of arrival: all, or the first `max` (at most 10,000). Without `max`, an event fails if its window's list would exceed 900 kB |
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
 * If events have their own time, the last windows stay open until later ones come, unless you set `idleMs`. Events that are late or too early are
 * [discarded](windows.md#late-values). A result that [a change of the options](changing-streams.md#deploy-a-change) may have
 * touched has the attribute `partial`.
 *
 * With `lateMs`, an event that was on its way through your app's pipelines corrects its window even after that time. A
 * hopping window stores each event once if it has only `count`, `sum`, `min`, `max`, `mean`, `first` and `last`. Other
 * aggregates and `early` store it for each window, and with `distinct`, `percentile` or `early`, more than 1,000
 * overlapping windows are refused.
 */

import {
  type CloudEvent,
  DEFAULT_AHEAD_MS,
  defineOperator,
  discardLate,
  discardTooEarly,
  eventTimeMs,
  fields,
  flag,
  number,
  type OperatorOutput,
  optional,
  partOf,
  text,
  type ValuesOf,
} from 'threadkeeper/plugin';
import { hasFilledTime } from '../../core/events/envelope/envelope.ts';
import { lackingStepsIn } from '../../core/events/results/set-aside.ts';
import {
  AHEAD_FIELD,
  aheadRulesOf,
  DISCARDED_FIELD,
  makesErasedKey,
  partlyLateDiscard,
  setAside,
} from '../../core/hooks/keyed-operators.ts';
import type { ChangeEffects } from '../../core/hooks/state-definition.ts';
import { keepsOnlyNumbers } from '../streams/windows/aggregates.ts';
import { hasClosedFirst } from '../streams/windows/grids.ts';
import { faultOf, LAYOUT_EFFECTS, LAYOUT_FIELDS, layoutOf } from '../streams/windows/layout.ts';
import { holdsOf } from '../streams/windows/outlook.ts';
import { joiningParts } from '../streams/windows/parts.ts';
import { eventOf } from '../streams/windows/results.ts';
import { countDue, WINDOW_ENTRIES, Windowing } from '../streams/windows/windowing.ts';
import type { TimedValue, WindowResult } from '../streams/windows/windows.ts';

const shape = {
  ...LAYOUT_FIELDS,
  /** How far an event may be ahead of the system clock. By default a minute, and it then moves event time only to when it was stored. */
  aheadMs: AHEAD_FIELD,
  /** Topic for events that it cannot take, or `null` to drop them. By default, they become dead letters. */
  discarded: DISCARDED_FIELD,
  /** Topic for late events, instead of `discarded`. */
  late: optional(text()),
  /** After this long without events, event time follows the system clock. By default, after five seconds if their senders give them no time. */
  idleMs: optional(number({ min: 1, max: 1e12, whole: true })),
  /** Whether windows stay open for events that are on their way through your app's pipelines. By default they do, unless you set `late` or `lateMs`. */
  hold: optional(flag()),
  /** Event type. */
  type: text('window'),
};

type WindowOptions = ValuesOf<typeof shape>;

const changeEffects: ChangeEffects<WindowOptions> = {
  ...LAYOUT_EFFECTS,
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
    const { by, type, early, discarded } = options;
    const rules = {
      effects: changeEffects,
      holds: holdsOf(options),
      ahead: aheadRulesOf(options.aheadMs, context.clock),
    };
    const windowing = new Windowing(
      { ...rules, options: { ...options, aheadMs: options.aheadMs ?? DEFAULT_AHEAD_MS } },
      context,
    );
    // With a topic for late events, one that has counted is no discard.
    const makesLetters = discarded === undefined && options.late === null;
    const form = { type, round: context.round, hasFinal: early };
    const emitted = (results: readonly WindowResult[], timeMs?: number): readonly OperatorOutput[] =>
      results.map((result) => ({ event: eventOf(result, form, timeMs), topic: null, isResult: true }));
    return {
      ...WINDOW_ENTRIES,
      moves: joiningParts((state) => windowing.layoutIn(state)),
      apply(event, scope) {
        // Its closed windows stay closed, and its open ones would count it twice.
        const redriven = lackingStepsIn(event);
        if (redriven !== null) return [partlyLate(redriven.event)];
        const value = timedValueOf(event, by, scope.nowMs);
        if (makesErasedKey(context.erasedKeys, { event, key: value.key }, scope)) return [];
        const counted = windowing.add(value, scope);
        if (counted === null) return [setAside(discardTooEarly(event, null), discarded)];
        const outputs = emitted(counted.results, value.timeMs);
        if (!counted.isLate)
          return makesLetters && !value.isFilled && hasClosedFirst(options, value.timeMs, counted.finalMs)
            ? [...outputs, partlyLate(event)]
            : outputs;
        if (!value.isFilled) return [...outputs, lateOutput(event, counted.watermarkMs, options)];
        // It counts in the first open window.
        const timeMs = Math.ceil(counted.watermarkMs);
        return [...outputs, ...emitted(windowing.add({ ...value, timeMs }, scope)?.results ?? [], timeMs)];
      },
      tick: (scope) => emitted(windowing.tick(scope)),
      timed: windowing.timed,
      onlyReads: keepsOnlyNumbers(layoutOf(options).aggregates),
      countDue,
      inspect: (key, state, max) => windowing.inspect(key, state, max),
    };
  },
});

function timedValueOf(event: CloudEvent, by: string | null, nowMs: number): TimedValue {
  return {
    key: groupOf(event, by),
    timeMs: eventTimeMs(event, nowMs),
    isFilled: hasFilledTime(event),
    id: event.id,
    part: (path) => partOf(event, path),
  };
}

function partlyLate(event: CloudEvent): OperatorOutput {
  return { event, topic: null, discard: partlyLateDiscard(event.id, event.time), letter: 'partly' };
}

/** With a topic of their own, late events are part of the design, however many there are. */
function lateOutput(
  event: CloudEvent,
  watermarkMs: number,
  { late, discarded }: Pick<WindowOptions, 'late' | 'discarded'>,
): OperatorOutput {
  const { discard, ...output } = setAside(discardLate(event, watermarkMs, null), late ?? discarded);
  return { ...output, ...(discard && { discard: { ...discard, isExpected: late !== null } }) };
}

export function groupOf(event: CloudEvent, by: string | null): string {
  const value = partOf(event, by ?? 'partitionkey');
  if (value === undefined || value === null) return '';
  return typeof value === 'object' ? JSON.stringify(value) : String(value);
}
