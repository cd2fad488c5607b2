/**
 * The `split` operator: turns each element of a list in an event into an event of its own.
 *
 *     { "use": "split", "options": { "part": "data.items", "type": "item" } }
 *
 * The new ids are `<id>#1`, `<id>#2` and so on. An event without the list passes through unchanged, and an empty list produces no events.
 */

import { defineOperator, type EventInit, fields, keyAt, optional, partOf, text } from 'threadkeeper/plugin';

const options = fields({
  /** Part of the event that contains the list, such as `data.items`. */
  part: text(),
  /** Type of the new events. By default, the original type. */
  type: optional(text()),
  /** Part of the new event to use as its key. By default, the original key. */
  key: optional(text()),
});

export default defineOperator({
  name: 'split',
  options,
  stateless: true,
  create: ({ part, type, key }) => ({
    apply(event) {
      const elements = partOf(event, part);
      if (!Array.isArray(elements)) return [{ event, topic: null }];
      return elements.map((data: unknown, index) => {
        const one: EventInit = { ...event, id: `${event.id}#${index + 1}`, data, ...(type === null ? {} : { type }) };
        const partitionkey = key === null ? null : keyAt(one, key);
        return { event: partitionkey === null ? one : { ...one, partitionkey }, topic: null };
      });
    },
  }),
});
