/** A queue of jobs in a real browser: its schedule, its pause, and the end of an outage. */

import { defineJob, runsOf } from '../../plugins/workflow/index.ts';
import { assert } from '../support/suite.ts';
import { browserSuite, type Served, servePage } from './browser.ts';
import { Looking } from './looking.ts';

const t = browserSuite('page/queue');
const HOUR = 3_600_000;
const mail = defineJob({
  name: 'mail',
  schedule: '0 3 29 2 *',
  retry: { delayMs: HOUR },
  run(_, { attempt }) {
    if (attempt === 1) throw new Error('the server is down');
  },
});
let looking: Looking;
let served: Served;

t.before(async () => {
  served = await servePage({ propagator: 'log', pipelines: [{ name: 'mail', topic: 'mail', handler: mail }] });
  looking = await Looking.begin();
});

t.after(async () => {
  await looking.end();
  await served.runtime.close();
});

t('a queue shows its schedule, and you can end all its backoffs, also in a pause', async () => {
  const mails = runsOf(served.runtime, mail);
  for (const key of ['ada', 'bob']) await mails.start(undefined, { key });
  await mails.start(undefined, { key: 'later', delayMs: HOUR });
  const page = await looking.at(`${served.address}#/runs?pipeline=mail&phase=delayed`);
  const button = (name: string) => page.getByRole('button', { name, exact: true });
  await page.getByText('0 3 29 2 *').waitFor();
  await button('Retry').nth(1).waitFor();
  await button('Pause queue mail').click();
  await button('Resume queue mail').waitFor();
  assert.ok(await mails.isPaused());
  await button('Retry all that match').click();
  await button('Retry 2 runs').click();
  await page.getByText('2 of 2 runs retried').waitFor();
  await page.keyboard.press('Escape');
  await button('Resume queue mail').click();
  await page.getByRole('link', { name: 'Done 2', exact: true }).waitFor();
  assert.is((await mails.get('later'))?.phase, 'delayed');
});

t.run();
