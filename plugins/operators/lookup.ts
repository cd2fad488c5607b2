/**
 * The `lookup` operator: enriches events from a table that is built from other events. The latest event for each key is its row.
 *
 *     { "use": "lookup", "options": { "table": { "part": "type", "is": "customer" }, "as": "customer" } }
 *
 * A row is the event's data. Null data deletes the row, and binary data appears as `{ "data_base64": … }`. Table events are not passed on.
 * Rows and events must be in the same topic: use [`merge`](operators.md#a-join) to bring them there.
 * An event whose `by` part is absent, `null` or empty matches no row. A
 * row without that part is [discarded](windows.md#late-values).
 *
 * An event gets the row that arrived last, whatever their times. With `historyMs`, it gets [the row that was valid at its time](joins.md#look-up-a-row).
 *
 * For example, a price is 4 from 08:00 and 5 from 12:00, and a sale of 11:00 arrives after both. By default the sale
 * gets 5, and the log warns once. With `historyMs`, it gets 4. That time is measured by the events, and not by the
 * rows. An event older than its key's first row gets none, and one whose row may no longer be kept is late. `status`
 * counts events without a row as `withoutRow`.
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
  type Operator,
  oneOf,
  optional,
  partitionCheck,
  text,
  type ValuesOf,
} from 'threadkeeper/plugin';
import { DISCARDED_FIELD, makesErasedKey, setAside } from '../../core/hooks/keyed-operators.ts';
import { type ChangeEffects, StateDefinition } from '../../core/hooks/state-definition.ts';
import {
  beforeHistory,
  inspectRows,
  keyOfRowEntry,
  LatestRows,
  MissedRows,
  ROW_EFFECTS,
  RowHistory,
} from '../streams/matching/rows.ts';
import { inTimeOrder } from './shared/time-order.ts';

const shape = {
  /** Selects the events that are rows. */
  table: condition(),
  /** Part of the event that identifies its row. With another than the key, it gathers the events [from all partitions](streams.md#partitions). */
  by: text('partitionkey'),
  /** Field of the event's data to put the row in. */
  as: text('row'),
  /** What to do with an event that has no row: `pass` it on with null in that field, or `drop` it. */
  missing: oneOf(['pass', 'drop'], 'pass'),
  /** Gives each event the row that was valid at its time, and keeps a row for this long after it is replaced, in event time. */
  historyMs: optional(number({ min: 1, max: 1e12, whole: true })),
  /** Topic for events that it cannot take, or `null` to drop them. By default, they become dead letters. */
  discarded: DISCARDED_FIELD,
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
  create(options, context) {
    const { log, onMissingRow, erasedKeys } = context;
    const { table, by, as, missing, historyMs, discarded } = options;
    const definition = new StateDefinition({ options, effects: changeEffects, log });
    const rows = historyMs === null ? new LatestRows(log) : new RowHistory(historyMs, log);
    const missed = new MissedRows(log);
    const checkPartition = partitionCheck(log, by, 'events miss their rows');
    const operator: Operator = {
      keyOfEntry: keyOfRowEntry,
      inspect: inspectRows,
      apply(event, scope) {
        const key = keyAt(event, by);
        if (key !== null) checkPartition(key, scope.partition);
        definition.record(scope.state);
        const at = key === null ? null : { key, timeMs: eventTimeMs(event, scope.nowMs), id: event.id };
        if (table(event)) {
          if (at === null) return [setAside(discardWithoutKey(event, by, null), discarded)];
          if (makesErasedKey(erasedKeys, { event, key: at.key }, scope)) return [];
          const data = dataOf(event);
          rows.set(at, data, scope);
          if (data !== null) missed.onRow(at);
          return [];
        }
        const row = at === null ? null : rows.validAt(at, scope);
        if (at !== null && row === undefined)
          return [setAside({ event, topic: null, discard: beforeHistory(at) }, discarded)];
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
    // Without a history, an event gets the row that has arrived last, whatever their times.
    return historyMs === null ? operator : inTimeOrder(operator, { keyOf: (event) => keyAt(event, by) ?? '' }, context);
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
