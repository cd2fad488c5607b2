/** Counts each region's earthquakes in its state. A timer ends the count when the region has been quiet, and reports a busy one. */

import { defineHandler, fields, number } from 'threadkeeper/plugin';

export default defineHandler({
  name: 'regions',
  state: fields({ count: number(), strongest: number() }),
  options: fields({ quietMs: number({ min: 1 }) }),
  create: ({ quietMs }) => ({
    handle: ({ data }, { state = { count: 0, strongest: data.mag } }) => ({
      state: { count: state.count + 1, strongest: Math.max(state.strongest, data.mag) },
      timers: { quiet: { afterMs: quietMs } }, // replaces the region's last timer
    }),
    onTimer({ key }, { state }) {
      const event = { type: 'quiet', partitionkey: key, data: { region: key, ...state } };
      return { state: null, events: state.count < 3 ? [] : [{ topic: 'reports', event }] };
    },
  }),
});
