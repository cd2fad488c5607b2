/**
 * The `lookup` operator: enriches events from a table that is built from other events. The latest event for each key is its row.
 *
 *     { "use": "lookup", "options": { "table": { "part": "type", "is": "customer" }, "as": "customer" } }
 *
 * A row is the event's data. Null data deletes the row, and binary data appears as `{ "data_base64": … }`. Table events are not passed on.
 * Rows and events must be in the same topic, keyed by the join key: use [`merge`](joins-and-windows.md#join-two-topics) to bring them there.
 * An event whose `by` part is absent, `null` or empty matches no row. A
 * row without that part is [discarded](reference/operators.md#discarded-events).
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
  warnOnce,
} from 'threadkeeper/plugin';

const options = fields({
  /** Selects the events that are rows. */
  table: condition(),
  /** Part of the event that identifies its row. */
  by: text('partitionkey'),
  /** Field of the event's data to put the row in. */
  as: text('row'),
  /** What to do with an event that has no row: `pass` it on with null in that field, or `drop` it. */
  missing: oneOf(['pass', 'drop'], 'pass'),
  /** Topic for discarded events. By default, they are only counted. */
  discarded: optional(text()),
});

export default defineOperator({
  name: 'lookup',
  options,
  create({ table, by, as, missing, discarded }, { log, onMissingRow }) {
    const missed = new MissedRows(warnOnce(log));
    const checkPartition = partitionCheck(log, by, 'events miss their rows');
    return {
      keyOfEntry: (name) => name,
      apply(event, { state, partition }) {
        const key = keyAt(event, by);
        if (key !== null) checkPartition(key, partition);
        if (table(event)) {
          if (key === null) return [discardWithoutKey(event, by, discarded)];
          const data = dataOf(event);
          if (data === null) state.delete(key);
          else state.put(key, data);
          if (data !== null) missed.onRow(key, event);
          return [];
        }
        const row = key === null ? undefined : state.get(key);
        if (row === undefined) {
          onMissingRow?.();
          if (key !== null) missed.onMiss(key, event);
        }
        if (row === undefined && missing === 'drop') return [];
        const data = { ...fieldsOf(dataOf(event)), [as]: row ?? null };
        const bytesGone = event.data_base64 === undefined ? {} : { data_base64: undefined, datacontenttype: undefined };
        return [{ event: { ...event, ...bytesGone, data }, topic: null }];
      },
    };
  },
});

/** A sample of the keys is enough for one warning. */
const MISSED_KEYS_MAX = 4096;

/** Notices a row that comes after an event that should have found it. */
class MissedRows {
  readonly #warn: (text: string) => void;
  /** By key: the time of the last event that found no row. */
  readonly #times = new Map<string, CloudEvent['time']>();

  constructor(warn: (text: string) => void) {
    this.#warn = warn;
  }

  onMiss(key: string, { time }: CloudEvent): void {
    if (this.#times.size >= MISSED_KEYS_MAX) this.#times.clear();
    this.#times.set(key, time);
  }

  onRow(key: string, { id, time = '' }: CloudEvent): void {
    const missedAt = this.#times.get(key);
    this.#times.delete(key);
    if (missedAt !== undefined && Date.parse(time) < Date.parse(missedAt))
      this.#warn(
        `lookup: row ${id} from ${time} came after an event from ${missedAt}, which found no row: bring rows and events together with merge`,
      );
  }
}

/** Null for an event without data. */
function dataOf({ data = null, data_base64 }: CloudEvent): unknown {
  return data_base64 === undefined ? data : { data_base64 };
}

/** Data that are not an object become the field `value`. */
function fieldsOf(data: unknown): Readonly<Record<string, unknown>> {
  return typeof data === 'object' && data !== null && !Array.isArray(data) ? { ...data } : { value: data };
}
