/**
 * The `sample` operator: lets a share of the events pass, the same ones at every replay.
 *
 *     { "use": "sample", "options": { "rate": 0.01, "by": "partitionkey" } }
 */

import { defineOperator, fields, keyAt, number, partOf, ringHash, text } from 'threadkeeper/plugin';

const options = fields({
  /** Share of the events that pass. */
  rate: number({ min: 0, max: 1 }),
  /** Part of the event whose hash decides; with `partitionkey`, all events of a key pass or none. Where it is absent, the id decides. */
  by: text('id'),
});

export default defineOperator({
  name: 'sample',
  options,
  stateless: true,
  create: ({ rate, by }) => ({
    apply(event) {
      const value = keyAt(event, by) === null ? event.id : partOf(event, by);
      const decides = typeof value === 'object' ? JSON.stringify(value) : String(value);
      return ringHash(decides) / 2 ** 32 < rate ? [{ event, topic: null }] : [];
    },
  }),
});
