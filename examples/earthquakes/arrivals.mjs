/** Passes each earthquake on without its time, so it gets the present one. `replay` repeats 2018's times, which a window would call late. */

import { defineHandler } from 'threadkeeper/plugin';

export default defineHandler({
  name: 'arrivals',
  flow: () => ({ outputs: [{ topic: 'arrivals', option: 'topic', gets: 'all' }] }),
  create: () => ({
    handle: ({ type, partitionkey, data }) => ({
      events: [{ topic: 'arrivals', event: { type, partitionkey, data } }],
    }),
  }),
});
