/** Waits as long as a call to a service may take, and prints the size of each event's data. */

import { setTimeout as delay } from 'node:timers/promises';
import { defineHandler } from 'threadkeeper/plugin';

export default defineHandler({
  name: 'size',
  create: (_options, { log }) => ({
    async handle({ data }) {
      await delay(50);
      log.info(`handled ${typeof data === 'string' ? data.length : 0} characters`);
    },
  }),
});
