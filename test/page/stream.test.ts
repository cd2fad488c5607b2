/** The screen of a pipeline with operators, in a real browser. */

import type { Page } from 'playwright-core';
import { definePipeline } from '../../plugins/streams/index.ts';
import { neighbour } from '../kills/deadly-steps.ts';
import { at, numbers, SUM, TEN_SECONDS, timeAt } from '../scenario/streams/support.ts';
import { eventually } from '../support/eventually.ts';
import { assert } from '../support/suite.ts';
import { assertAccessible, browserSuite, lookAt, type Served, servePage } from './browser.ts';
import { Looking } from './looking.ts';
import { callsBetween, usage } from './metered-calls.ts';

const t = browserSuite('page/stream');

let looking: Looking;
let served: Served;
let finishSlow = (): void => {};
const slow = new Promise<void>((resolve) => (finishSlow = resolve));
const MINUTE_MS = Math.floor(Date.now() / 60_000) * 60_000;

async function convert(event: { readonly partitionkey?: string }) {
  if (event.partitionkey === 'slow') await slow;
  return { events: [{ topic: 'readings', event }] };
}

const paired = definePipeline('paired', (from) => {
  const values = from(numbers);
  const totals = values.window(TEN_SECONDS, { name: 'totals' }).aggregate(SUM);
  values.filter((value) => value > 100).to('large');
  totals.join(from('limits'), { withinMs: 60_000 }).to('pairs');
});
const averages = {
  name: 'averages',
  topic: 'readings',
  operators: [{ use: 'map' }, { use: 'window', options: { tumbling: { sizeMs: 60_000 } } }],
  to: 'minutes',
};

t.before(async () => {
  const converting = { name: 'convert', topic: 'raw', handler: { use: convert, concurrency: 4, timeoutMs: 600_000 } };
  served = await servePage({ propagator: 'log', pipelines: [usage, paired, converting, averages] });
  await served.runtime.publish('calls', callsBetween(MINUTE_MS - 300_000, MINUTE_MS));
  await served.runtime.catchUp('usage');
  looking = await Looking.begin();
});

t.after(async () => {
  finishSlow();
  await looking.end();
  await served.runtime.close();
});

const pages: Page[] = [];
t.after.each(async () => {
  for (const page of pages.splice(0)) await page.context().close();
});

async function open(view: string, { address } = served): Promise<Page> {
  const page = await looking.at(`${address}#/${view}`);
  pages.push(page);
  return page;
}

const tableOf = (page: Page, name: string) => page.getByRole('table', { name, exact: true });

/** The first three cells of each step. */
async function stepsOn(page: Page): Promise<readonly string[]> {
  await tableOf(page, 'Steps').waitFor();
  const cells = await tableOf(page, 'Steps').locator('td:nth-child(-n + 3)').allTextContents();
  return cells.flatMap((_, at) => (at % 3 === 0 ? cells.slice(at, at + 3).join(' | ') : []));
}

t('a definition shows its steps in order with their counts and state, and the time of each partition', async () => {
  const page = await open('pipelines?name=usage');
  assert.equal(await stepsOn(page), [
    'from calls | 3,000 | 3,000',
    'dedupe after from | 3,000 | 2,940',
    'filter after dedupe | 2,940 | 2,790',
    'window after filter | 2,790 | 30',
    'to bills after window | 30 | 30',
    'keep after window | 30 | 30',
  ]);
  await tableOf(page, 'Steps').getByRole('row', { name: /^keep/ }).getByText('10 entries').waitFor();
  const close = tableOf(page, 'Event time').locator('td:nth-child(4) time').first();
  assert.is(await close.getAttribute('datetime'), new Date(MINUTE_MS - 60_000).toISOString());
  await tableOf(page, 'usage').getByRole('link', { name: 'acme' }).waitFor();
  await assertAccessible(page);
  await lookAt(page, 'stream-healthy', tableOf(page, 'Steps'), tableOf(page, 'Event time'));
});

t('a merged definition shows its inputs and branches, and the step that discards', async () => {
  await served.runtime.publish(numbers, [at(1, 'a', 1), at(12, 'a', 500)]);
  await served.runtime.catchUp('paired');
  await served.runtime.publish(numbers, at(2, 'a', 1));
  await served.runtime.catchUp('paired');
  const page = await open('pipelines?name=paired');
  assert.equal(await stepsOn(page), [
    'from numbers | 3 | 3',
    'totals window after from | 3 | 1',
    'filter after from | 3 | 1',
    'to large after filter | 1 | 1',
    'from limits | 0 | 0',
    'join after totals, from-2 | 1 | 0',
    'to pairs after join | 0 | 0',
  ]);
  await tableOf(page, 'Steps')
    .getByRole('row', { name: /^totals/ })
    .getByText('1 late')
    .waitFor();
  await lookAt(page, 'stream-branches', tableOf(page, 'Steps'));
});

t('a held watermark names what holds it, until that lets go', async () => {
  const page = await open('pipelines?name=averages');
  await tableOf(page, 'Event time').getByText('No event has come yet.').waitFor();
  const reading = (partitionkey: string, agoMs: number) => {
    return { type: 'reading', partitionkey, time: new Date(MINUTE_MS - agoMs).toISOString() };
  };
  const later = [230_000, 170_000, 110_000, 50_000].flatMap((ms) => [...'abcd'].map((key) => reading(key, ms)));
  await served.runtime.publish('raw', [reading('slow', 235_000), ...later]);
  const held = tableOf(page, 'Event time').getByText(/Held Pipeline convert/);
  await held.first().waitFor();
  await eventually(async () => (await stepsOn(page)).includes('window after map | 16 | 0'));
  await assertAccessible(page);
  await lookAt(page, 'stream-held', tableOf(page, 'Event time'));
  finishSlow();
  await eventually(async () => (await held.count()) === 0);
});

t('the overview lists a definition once, and no box of its graph cuts its steps', async () => {
  const page = await open('pipelines');
  await page.locator('.node.handler', { hasText: 'usage' }).getByText('6 steps, with window').waitFor();
  assert.is(await page.getByText('usage.handler').count(), 0);
  const cut =
    '[...document.querySelectorAll(".handler small")].filter((one) => one.scrollWidth > one.clientWidth).length';
  assert.is(await page.evaluate(cut), 0);
  await lookAt(page, 'stream-overview');
});

t("a key's screen shows its open windows and its kept value under the definition's name", async () => {
  const page = await open('key?key=acme');
  await page.getByRole('article', { name: 'Operators of usage' }).getByText('open window').first().waitFor();
  await page.getByRole('article', { name: 'usage', exact: true }).getByText('"units"').waitFor();
  await lookAt(page, 'stream-key');
});

t("a list of events has each event's own time, beside the time when it was stored", async () => {
  const page = await open('topics?topic=numbers');
  const times = page
    .getByRole('row')
    .filter({ has: page.getByRole('cell', { name: '500', exact: true }) })
    .locator('time');
  assert.is(await times.first().getAttribute('datetime'), timeAt(12));
  assert.ok(Date.parse((await times.last().getAttribute('datetime')) ?? '') >= MINUTE_MS);
  await lookAt(page, 'stream-events');
});

t('a reprocess shows what it will do, changes nothing before you confirm, and takes its options', async () => {
  const totals = () => served.runtime.pipelines.statusOf('paired').steps?.find(({ name }) => name === 'totals');
  const page = await open('pipelines?name=paired');
  await page.getByRole('button', { name: 'Reprocess' }).click();
  const dialog = page.getByRole('dialog');
  await dialog.getByLabel('Count late events').check();
  await dialog.getByText('Writes results to topic large again').waitFor();
  await assertAccessible(page);
  await lookAt(page, 'stream-reprocess', dialog);
  assert.is(totals()?.in, 3);
  await dialog.getByRole('button', { name: 'Reprocess' }).click();
  await dialog.waitFor({ state: 'detached' });
  await served.runtime.catchUp('paired');
  assert.equal([totals()?.in, totals()?.discarded], [6, { late: 1 }]);
});

t('a notice is shown on the overview and on its pipeline, which stays healthy', async () => {
  const operators = [{ use: 'filter', options: { where: { part: 'data.celcius', above: 30 } } }];
  const own = await servePage({ propagator: 'log', pipelines: [{ name: 'hot', topic: 'in', operators, to: 'out' }] });
  try {
    await own.runtime.publish(
      'in',
      Array.from({ length: 1500 }, () => ({ type: 'reading', data: { celsius: 35 } })),
    );
    const page = await open('pipelines', own);
    const notices = page.getByRole('list', { name: 'Notices' });
    await notices.getByRole('link', { name: 'hot' }).click();
    await tableOf(page, 'Steps').waitFor();
    await notices.getByText('(absent-part)').waitFor();
    await page.getByRole('link', { name: 'Healthy' }).waitFor();
    await assertAccessible(page);
    await lookAt(page, 'stream-notice', notices);
  } finally {
    await own.runtime.close();
  }
});

t('it shows the thread of each partition, and says why one is idle', async () => {
  const own = await servePage({ propagator: 'log', pipelines: [neighbour] });
  try {
    const page = await open('pipelines?name=neighbour', own);
    await tableOf(page, 'Threads').getByRole('row', { name: /^1 0 / }).waitFor();
    await tableOf(page, 'Threads')
      .getByRole('row', { name: /^2 none / })
      .waitFor();
    await page.getByText('it uses 1 of its 2 threads').waitFor();
    await assertAccessible(page);
    await lookAt(page, 'stream-threads', tableOf(page, 'Threads'));
  } finally {
    await own.runtime.close();
  }
});

t('a read-only page cannot reprocess', async () => {
  const ensemble = { ui: { port: 0, readOnly: true } };
  const readOnly = await servePage({ propagator: 'log', pipelines: [averages], ensemble });
  try {
    const page = await open('pipelines?name=averages', readOnly);
    await page.getByText('This page is read-only').waitFor();
    await page.getByRole('heading', { name: 'averages' }).waitFor();
    assert.is(await page.getByRole('button', { name: /Reprocess|Pause/ }).count(), 0);
  } finally {
    await readOnly.runtime.close();
  }
});

t.run();
