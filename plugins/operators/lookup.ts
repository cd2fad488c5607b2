/**
 * The `lookup` operator: joins events with a table that is made of events too: the newest event of a key is its row.
 *
 *     { "use": "lookup", "options": { "table": { "part": "type", "is": "customer" }, "as": "customer" } }
 *
 * A row's data is the event's data; null data deletes the row, and bytes are `{ "data_base64": … }`.
 * Events of the table end here. Rows and events must be in one topic, under
 * the key that joins them. An event whose part `by` is absent, `null` or empty has no row; a row without it is
 * [discarded](pipelines.md#discarded-events).
 */

import {
  type CloudEvent,
  condition,
  defineOperator,
  discardWithoutKey,
  fields,
  keyAt,
  oneOf,
  optional,
  partitionCheck,
  text,
} from 'threadkeeper/plugin';

const options = fields({
  /** Which events are rows. */
  table: condition(),
  /** Part of the event that names its row. */
  by: text('partitionkey'),
  /** Field of the event's data that takes the row. */
  as: text('row'),
  /** An event without a row may `pass`, with null in that field, or `drop`. */
  missing: oneOf(['pass', 'drop'], 'pass'),
  /** Topic for discarded events; without it, they are only counted. */
  discarded: optional(text()),
});

export default defineOperator({
  name: 'lookup',
  options,
  create({ table, by, as, missing, discarded }, { log }) {
    const checkPartition = partitionCheck(log, by, 'events miss their rows');
    return {
      apply(event, { state, partition }) {
        const key = keyAt(event, by);
        if (key !== null) checkPartition(key, partition);
        if (table(event)) {
          if (key === null) return [discardWithoutKey(event, by, discarded)];
          const data = dataOf(event);
          if (data === null) state.delete(key);
          else state.put(key, data);
          return [];
        }
        const row = key === null ? undefined : state.get(key);
        if (row === undefined && missing === 'drop') return [];
        const data = { ...fieldsOf(dataOf(event)), [as]: row ?? null };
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
