/** `web-or-worker.js ROLE`: a worker counts each job in its key's state. A web process adds jobs, and prints each that is acknowledged. */

import { writeSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { defineApp } from 'threadkeeper';
import { defineHandler } from 'threadkeeper/plugin';

const [, , role] = process.argv;
const print = (line: string): void => void writeSync(1, `${line}\n`);
const jobs = defineHandler<undefined, number>({
  name: 'jobs',
  state: true,
  concurrency: 8,
  create: () => ({
    async handle(_, { state = 0 }) {
      print('ran');
      await pause(10);
      return { state: state + 1 };
    },
  }),
});
const options = role === 'bare' ? {} : { handlers: [jobs], pipelines: role === 'worker' };
const app = defineApp({ ...options, connectTimeoutMs: 120_000 });

let isOpen = true;
if (role !== 'worker') process.on('SIGTERM', () => (isOpen = false));
await app.start();
if (role !== 'worker') {
  for (let count = 0; isOpen; count++) {
    const partitionkey = `${process.pid}-${count}`;
    await pause(20);
    await app.publish('jobs', { type: 'job', partitionkey });
    print(`added ${partitionkey}`);
  }
  await app.stop();
}
