/** Counts the events of each key, replies with the count, and keeps a timer that is due in the year 2999. */

import { defineHandler } from 'threadkeeper/plugin';

export default defineHandler<undefined, number>({
  name: 'counting',
  state: true,
  create: () => ({
    handle: (_, { state = 0 }) => ({
      state: state + 1,
      timers: { idle: { at: '2999-01-01T00:00:00Z' } },
      reply: state + 1,
    }),
    onTimer: () => ({ state: null }),
  }),
});
