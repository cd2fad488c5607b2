/**
 * The `keyBy` operator: gives events another key. A later operator with state then gets each key's events from all partitions.
 *
 *     { "use": "keyBy", "options": { "by": "data.customer" } }
 *
 * An event fails if that part is not a string or a number.
 */

import { type CloudEvent, defineOperator, fields, partOf, text } from 'threadkeeper/plugin';

const options = fields({
  /** Part of the event to use as the key. */
  by: text(),
});

export default defineOperator({
  name: 'keyBy',
  options,
  stateless: true,
  create: ({ by }) => ({
    onlyReads: true,
    apply: (event) => [{ event: { ...event, partitionkey: keyOf(event, by) }, topic: null }],
  }),
});

function keyOf(event: CloudEvent, part: string): string {
  const key = partOf(event, part);
  if (typeof key === 'string' || Number.isFinite(key)) return String(key);
  throw new TypeError(`event ${event.id}: ${part} is ${JSON.stringify(key) ?? 'absent'}, not a string or a number`);
}
