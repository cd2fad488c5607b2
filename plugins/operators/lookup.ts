/**
 * The `lookup` operator: enriches events from a table that is built from other events. The latest event for each key is its row.
 *
 *     { "use": "lookup", "options": { "table": { "part": "type", "is": "customer" }, "as": "customer" } }
 *
 * A row is the event's data. Null data deletes the row, and binary data appears as `{ "data_base64": … }`. Table events are not passed on.
 * Rows and events must be in the same topic, keyed by the join key: use [`merge`](reference/joins-and-windows.md#join-two-topics) to bring them there.
 * An event whose `by` part is absent, `null` or empty matches no row. A
 * row without that part is [discarded](reference/operators.md#discarded-events).
 *
 * An event gets the row that arrived last, whatever their times. With `historyMs`, it gets [the row that was valid at its time](reference/operators.md#rows-that-change).
 */

import {
  type CloudEvent,
  condition,
  defineOperator,
  discardWithoutKey,
  eventTimeMs,
  fields,
  keyAt,
  number,
  oneOf,
  optional,
  partitionCheck,
  text,
  type ValuesOf,
} from 'threadkeeper/plugin';
import { type ChangeEffects, StateDefinition } from '../../core/hooks/state-definition.ts';
import { inspectRows, keyOfRowEntry, LatestRows, MissedRows, ROW_EFFECTS, RowHistory } from './shared/rows.ts';

const shape = {
  /** Selects the events that are rows. */
  table: condition(),
  /** Part of the event that identifies its row. */
  by: text('partitionkey'),
  /** Field of the event's data to put the row in. */
  as: text('row'),
  /** What to do with an event that has no row: `pass` it on with null in that field, or `drop` it. */
  missing: oneOf(['pass', 'drop'], 'pass'),
  /** Gives each event the row that was valid at its time, and keeps a row for this long after it is replaced, in event time. */
  historyMs: optional(number({ min: 1, max: 1e12, whole: true })),
  /** Topic for discarded events. By default, they are only counted. */
  discarded: optional(text()),
};

const KEEPS_ROWS = 'Stored rows stay under their keys, and earlier events do not become rows';

const changeEffects: ChangeEffects<ValuesOf<typeof shape>> = {
  table: KEEPS_ROWS,
  by: KEEPS_ROWS,
  as: null,
  missing: null,
  ...ROW_EFFECTS,
  discarded: null,
};

export default defineOperator({
  name: 'lookup',
  options: fields(shape),
  changeEffects,
  create(options, { log, onMissingRow }) {
    const { table, by, as, missing, historyMs, discarded } = options;
    const definition = new StateDefinition({ options, effects: changeEffects, log });
    const rows = historyMs === null ? new LatestRows(log) : new RowHistory(historyMs, log);
    const missed = new MissedRows(log);
    const checkPartition = partitionCheck(log, by, 'events miss their rows');
    return {
      keyOfEntry: keyOfRowEntry,
      inspect: inspectRows,
      apply(event, scope) {
        const key = keyAt(event, by);
        if (key !== null) checkPartition(key, scope.partition);
        definition.record(scope.state);
        const at = key === null ? null : { key, timeMs: eventTimeMs(event, scope.nowMs), id: event.id };
        if (table(event)) {
          if (at === null) return [discardWithoutKey(event, by, discarded)];
          const data = dataOf(event);
          rows.set(at, data, scope);
          if (data !== null) missed.onRow(at);
          return [];
        }
        const row = at === null ? null : rows.validAt(at, scope);
        if (row === null) {
          onMissingRow?.();
          if (at !== null && event.time !== undefined) missed.onMiss(at);
        }
        if (row === null && missing === 'drop') return [];
        const data = { ...fieldsOf(dataOf(event)), [as]: row };
        const bytesGone = event.data_base64 === undefined ? {} : { data_base64: undefined, datacontenttype: undefined };
        return [{ event: { ...event, ...bytesGone, data }, topic: null }];
      },
    };
  },
});

/** Null for an event without data. */
function dataOf({ data = null, data_base64 }: CloudEvent): unknown {
  return data_base64 === undefined ? data : { data_base64 };
}

/** Data that are not an object become the field `value`. */
function fieldsOf(data: unknown): Readonly<Record<string, unknown>> {
  return typeof data === 'object' && data !== null && !Array.isArray(data) ? { ...data } : { value: data };
}
