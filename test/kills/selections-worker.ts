/** A worker whose jobs append their data to `ran.txt`. Those with negative data fail, and multiples of 7 wait for a day. */

import { appendFileSync } from 'node:fs';
import { defineApp, RetryLaterError } from 'threadkeeper';
import { defineJob } from 'threadkeeper/workflow';

const job = defineJob({
  name: 'job',
  concurrency: 10,
  retry: { attempts: 1 },
  run({ data }) {
    appendFileSync('ran.txt', `${data}\n`);
    if (Number(data) % 7 === 0) throw new RetryLaterError('not yet', 86_400_000, { usesAttempt: false });
    if (Number(data) < 0) throw new Error('down');
  },
});
await defineApp({ handlers: [job], connectTimeoutMs: 120_000, log() {} }).start();
