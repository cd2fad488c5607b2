/** Counts the events of each key, and emits the count. */

import { defineHandler } from 'threadkeeper/plugin';

export default defineHandler<undefined, number>({
  name: 'tally',
  state: true,
  create: () => ({
    handle(_, { state }) {
      const count = (state ?? 0) + 1;
      return { state: count, events: [{ topic: 'tallies', event: { type: 'tally', data: count } }] };
    },
  }),
});
