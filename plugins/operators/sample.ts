/**
 * The `sample` operator: keeps a fraction of the events, and chooses the same ones on every replay.
 *
 *     { "use": "sample", "options": { "rate": 0.01, "by": "partitionkey" } }
 */

import { defineOperator, fields, keyAt, number, partOf, ringHash, text } from 'threadkeeper/plugin';

const options = fields({
  /** Fraction of the events to keep. */
  rate: number({ min: 0, max: 1 }),
  /** Part of the event to hash. With `partitionkey`, a key's events are all kept or all dropped. If it is absent, the id is used. */
  by: text('id'),
});

export default defineOperator({
  name: 'sample',
  options,
  stateless: true,
  create: ({ rate, by }) => ({
    onlyReads: true,
    apply(event) {
      const value = keyAt(event, by) === null ? event.id : partOf(event, by);
      const decides = typeof value === 'object' ? JSON.stringify(value) : String(value);
      return ringHash(decides) / 2 ** 32 < rate ? [{ event, topic: null }] : [];
    },
  }),
});
