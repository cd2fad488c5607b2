/** Adds up for how long each fridge was too warm today, in UTC. It gets the mean temperature of each window. */

import { defineHandler } from 'threadkeeper/plugin';

const SAFE_CELSIUS = 8;

export default defineHandler({
  name: 'cold-chain',
  state: true,
  create: () => ({
    handle({ data: { start, end, celsius } }, { state }) {
      // The window's day, and not the clock's, so that a reprocess gives the same answer.
      const day = start.slice(0, 10);
      const before = state?.day === day ? state.warmSeconds : 0;
      const seconds = celsius > SAFE_CELSIUS ? (Date.parse(end) - Date.parse(start)) / 1000 : 0;
      return { state: { day, warmSeconds: before + seconds } };
    },
  }),
});
