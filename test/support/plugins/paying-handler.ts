/** An effect outside the transaction: waits `waitMs`, then appends the event's id to the file `paid`. `started` has the calls. */

import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { defineHandler, fields, number } from 'threadkeeper/plugin';

export default defineHandler({
  name: 'paying',
  options: fields({ waitMs: number({ min: 0 }) }),
  concurrency: 8,
  create: ({ waitMs }, { directory }) => ({
    async handle({ id }, { signal }) {
      appendFileSync(join(directory, 'started'), `${id}\n`);
      await delay(waitMs * (0.5 + Math.random()), undefined, { signal });
      appendFileSync(join(directory, 'paid'), `${id}\n`);
    },
  }),
});
