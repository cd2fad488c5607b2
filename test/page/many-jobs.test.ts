/** An app with 30 job types in a real browser: you find the queue that hangs, and the job that has failed. */

import { once } from 'node:events';
import type { Page } from 'playwright-core';
import { NonRetryableError } from '../../core/hooks/index.ts';
import { defineJob, runsOf } from '../../plugins/workflow/index.ts';
import { eventually } from '../support/eventually.ts';
import { assert } from '../support/suite.ts';
import { assertAccessible, browserSuite, lookAt, type Served, SIZES, servePage } from './browser.ts';
import { Looking } from './looking.ts';

const t = browserSuite('page/many-jobs');
const ending = new AbortController();
const ended = once(ending.signal, 'abort');
let isRepaired = false;

const video = defineJob({ name: 'video', run: async () => void (await ended) });
const webhook = defineJob({
  name: 'webhook',
  schedule: '0 3 29 2 *',
  retry: { attempts: 1 },
  onFailure() {},
  run(_, { key }) {
    if (key === 'later') throw Object.assign(new Error('too many'), { usesAttempt: false, retryAfterMs: 3_600_000 });
    if (key === 'fine' || isRepaired) return;
    if (key === 'gone') throw new NonRetryableError('the address is gone');
    throw new Error('fetch failed', { cause: Object.assign(new Error('no route'), { code: 'EHOSTUNREACH' }) });
  },
});
const unused = Array.from({ length: 28 }, (_, at) => defineJob({ name: `report-${at + 1}`, run() {} }));
let looking: Looking;
let served: Served;
let page: Page;

const open = (view: string) => page.goto(`${served.address}#/${view}`);
const button = (name: string) => page.getByRole('button', { name, exact: true });
const row = (name: string | RegExp) => page.getByRole('row', { name });
const tile = (hasText: RegExp) => page.locator('.tiles .card', { hasText });

t.before(async () => {
  const pipelines = [...unused, video, webhook].map((use) => ({
    name: use.name,
    topic: use.name,
    handler: { use, concurrency: 2 },
  }));
  served = await servePage({ propagator: 'log', pipelines });
  for (const key of ['a', 'b', 'c', 'd', 'e']) await runsOf(served.runtime, video).start(undefined, { key });
  const webhooks = runsOf(served.runtime, webhook);
  for (const key of ['fine', 'later', 'gone', 'schedule']) await webhooks.start({ shop: 7, apiKey: 'k-123' }, { key });
  await eventually(async () => (await webhooks.counts()).failed === 2);
  looking = await Looking.begin();
  page = await looking.at(served.address, { viewport: SIZES.desktop, locale: 'en-US' });
});

t.after(async () => {
  ending.abort();
  await looking.end();
  await served.runtime.close();
});

t('the opening view is short, has the problems first, and finds a job that has never run', async () => {
  const first = (name: string) => page.getByRole('row').nth(1).getByRole('link', { name, exact: true }).waitFor();
  await row('report-1 No runs').waitFor();
  await first('webhook');
  await lookAt(page, 'many-jobs');
  assert.ok(Number(await page.evaluate('document.body.scrollHeight')) < 1400);
  await assertAccessible(page);
  await button('Waiting').click();
  await first('video');
  await page.getByLabel('Filter by name').fill('-28');
  await first('report-28');
  await page.getByLabel('Filter by name').fill('');
  await button('Show 18 more').click();
  await row('report-28').waitFor();
});

t('a queue counts its finished jobs, and neither starts, failures nor waits', async () => {
  await open('pipelines?name=webhook');
  await tile(/^Jobs done1 /).waitFor();
  await open('pipelines?name=video');
  await tile(/^Jobs done0 0 per second/).waitFor();
  await page.locator('figcaption', { hasText: /^Jobs per second0 done/ }).waitFor();
  await runsOf(served.runtime, video).start(undefined, { key: 'f' });
  const history = async (): Promise<{ handled: number[]; progress: { handled: number[] } }> =>
    JSON.parse(await (await fetch(`${served.address}api/pipelines.history?params={"pipeline":"video"}`)).text());
  await eventually(async () => (await history()).handled.some(Boolean), { everyMs: 200 });
  assert.not.ok((await history()).progress.handled.some(Boolean));
});

t('a list says that it loads, and tells waiting from running', async () => {
  await open('runs?pipeline=video&phase=running');
  await row(/Running .* waited .* ran /)
    .nth(1)
    .waitFor();
  const seen = page.getByText('Loading…').waitFor();
  await page.route('**/runs.newest', async (route) => {
    if (route.request().postDataJSON().phase === 'waiting') await seen;
    await route.continue();
  });
  await open('runs?pipeline=video&phase=waiting');
  await seen;
  await row(/Waiting .* waited [\d.]+ \w+ Cancel/)
    .first()
    .waitFor();
});

t('a schedule shows its last result, with clocks of 24 hours', async () => {
  await open('schedules');
  await row(/Failed .*\d\d:\d\d:\d\d fetch failed/).waitFor();
  assert.is(await row(/[AP]M/).count(), 0);
});

t('a request for many runs searches the causes only if it asks for that', async () => {
  const retried = async (more: object): Promise<number> => {
    const body = JSON.stringify({ pipeline: 'webhook', error: 'no route', ...more });
    const headers = { 'content-type': 'application/json' };
    const response = await fetch(`${served.address}api/runs.retryAll`, { method: 'POST', headers, body });
    return JSON.parse(await response.text()).retried;
  };
  assert.equal([await retried({}), await retried({ inCauses: true })], [0, 1]);
  await eventually(async () => (await runsOf(served.runtime, webhook).get('schedule'))?.phase === 'failed');
});

t('a failed job shows its data without secrets, and a retry covers what its dialog says', async () => {
  await open('runs?pipeline=webhook&phase=failed');
  await row(/gone \{"shop":7,"apiKey":"\(hidden\)"\} .* waited .* ran /).waitFor();
  await lookAt(page, 'failed-jobs', button('Remove run').first());
  for (const name of ['Remove run', 'Cancel run', 'Remove all that match'])
    assert.match((await button(name).first().getAttribute('class')) ?? '', 'danger');
  await page.getByLabel('Error contains').fill('ehostunreach');
  await row('gone').waitFor({ state: 'detached' });
  await row('Cause: no route').waitFor();
  await page.getByLabel('Error contains').fill('');
  await row('gone').waitFor();
  isRepaired = true;
  await button('Retry all that match').click();
  await page.getByText('includes any that threw a NonRetryableError').waitFor();
  await button('Retry 2 runs').click();
  await page.getByText('2 of 2 runs retried').waitFor();
  await runsOf(served.runtime, webhook).result('gone');
});

t('a lock shows its holder and the number of its waiters', async () => {
  const calls = Array.from({ length: 5 }, () => served.runtime.lock('/locks/stock', () => ended));
  const client = served.runtime.client();
  await eventually(async () => (await client.exists('/locks/stock'))?.numChildren === 5);
  await open('sessions');
  await page.getByRole('link', { name: '/locks/stock' }).click();
  await page
    .getByRole('region', { name: 'Holder and waiters' })
    .filter({ hasText: /this process.*Waiters4/ })
    .waitFor();
  await lookAt(page, 'lock');
  await button('Show 5 znodes').click();
  await row('-lock-').nth(4).waitFor();
  ending.abort();
  await Promise.all(calls);
});

t.run();
