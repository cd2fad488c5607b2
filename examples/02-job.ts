/**
 * A job runs in the background. Its first attempt fails, it is retried, and the caller gets its result.
 *
 * Run it: node dist/examples/02-job.js
 */

import { defineApp } from 'threadkeeper';
import { defineJob, runsOf } from 'threadkeeper/workflow';

const mail = defineJob({
  name: 'mail',
  retry: { attempts: 3, delayMs: 100 },
  async run({ data }, { attempt }) {
    if (attempt === 1) throw new Error('the mail server is busy');
    return `mailed ${data} in attempt ${attempt}`;
  },
});

// Without `config`, an app reads your rc file and keeps its data in ./data.
const app = defineApp({ handlers: [mail], config: { ensemble: { inMemory: true } } });
const mails = runsOf(app, mail);

const { key } = await mails.start('ada');
console.log(await mails.result(key));

await app.stop();
