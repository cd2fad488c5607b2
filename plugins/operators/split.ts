/**
 * The `split` operator: makes an event of each element of a list that an event carries.
 *
 *     { "use": "split", "options": { "part": "data.items", "type": "item" } }
 *
 * Each has the id of the original event with `#` and its number, from 1. An event without the list passes on unchanged; an empty list
 * makes no event.
 */

import { defineOperator, type EventInit, fields, keyAt, optional, partOf, text } from 'threadkeeper/plugin';

const options = fields({
  /** Part of the event that is the list, such as `data.items`. */
  part: text(),
  /** Type of the new events; without it, that of the original. */
  type: optional(text()),
  /** Part of the new event whose text becomes its key; without it, the original key. */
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
