/** `model-queue-worker.js URL SLOTS`: each job is a request to the test, which decides when and how it ends. */

import { defineApp } from 'threadkeeper';
import { defineJob } from 'threadkeeper/workflow';

const [, , url, slots] = process.argv;
const job = defineJob({
  name: 'job',
  concurrency: Number(slots),
  retry: { attempts: 1 },
  async run({ data }, { key, signal }) {
    const response = await fetch(`${url}?${new URLSearchParams({ key, data: String(data) })}`, { signal });
    if ((await response.text()) !== 'done') throw new Error('down');
    return data;
  },
});
const app = defineApp({ handlers: [job], connectTimeoutMs: 120_000 });
await app.start();
// The app's own listener comes first, so no further job begins once this is printed.
process.on('SIGTERM', () => {
  void app.stop();
  setImmediate(() => console.log('stopping'));
});
