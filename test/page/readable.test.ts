/** You can read what the page shows, also on a phone, and its address leads back to it. */

import { definePipeline } from '../../plugins/streams/index.ts';
import { defineJob } from '../../plugins/workflow/index.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { assert } from '../support/suite.ts';
import { assertAccessible, browserSuite, lookAt, SIZES } from './browser.ts';
import { openShop, type Shop, type Tab } from './repair-shop.ts';

const t = browserSuite('page/readable');
const kept = (name: string) => definePipeline(name, (from) => from(`${name}-in`).keep());
const nightly = defineJob({ name: 'nightly-report-for-accounting', schedule: '0 3 * * *', run() {} });
let shop: Shop;
let app: Runtime;
let tab: Tab;

t.before(async () => {
  const name = 'nightly-report-for-accounting';
  shop = await openShop([
    kept('dates'),
    kept('scores'),
    { name, topic: name, handler: nightly },
    { name: 'notes', topic: 'notes' },
  ]);
  ({ runtime: app, tab } = shop);
});

t.after(() => shop.close());

const see = (text: string | RegExp) => tab.page.getByText(text).first().waitFor();
const row = (name: string | RegExp) => tab.page.getByRole('row', { name });

t("an app's configuration shows what you have set, and not the insides of its code", async () => {
  await tab.show('config');
  const text = String(await tab.page.getByRole('region', { name: 'Current sections' }).textContent());
  assert.not.match(text, /startRules|outline|\(hidden\)/);
  const { handler } = JSON.parse(text).pipelines.find(({ name }: { name: string }) => name === 'ledger');
  assert.equal(handler, { use: '(the code of recorder)', retry: { attempts: 1 }, onPoison: 'park' });
  await tab.button('Show version 1').click();
  assert.not.match(
    String(await tab.page.getByRole('region', { name: 'Configuration', exact: true }).textContent()),
    'startRules',
  );
});

t('text that looks like a time stays as it is, or shows its zone', async () => {
  const data = {
    due: '2027-02-30T00:00:00Z',
    paid: '2027-02-01T23:30:00Z',
    start: '2027-02-01T10:00:00Z',
    end: '2027-02-30T00:00:00Z',
  };
  await app.publish('dates-in', { type: 'date', partitionkey: 'k', data });
  await tab.show('pipelines?name=dates');
  await row(/^k /).waitFor();
  const [, due, paid, start = '', end] = await row(/^k /).getByRole('cell').allTextContents();
  assert.equal({ due, paid, end }, { due: data.due, paid: data.paid, end: data.end });
  assert.match(start, /\d\d:\d\d:00 [A-Z]{2,}/);
});

t("a znode's history shows whole values, and your own edit", async () => {
  const long = `${'a setting, '.repeat(40)}and the last one`;
  await app.client().create('/long', long);
  await tab.show('tree?path=/long');
  await tab.page.getByText('History', { exact: true }).click();
  await row(/^0 /).getByText(long).waitFor();
  await tab.button('Edit').click();
  await tab.page.locator('textarea').fill('mine');
  await tab.button('Save').click();
  await row(/^1 .* mine current$/).waitFor();
  assert.is(await app.get('/long'), 'mine');
  await assertAccessible(tab.page);
  await lookAt(tab.page, 'znode-history', tab.button('Restore'));
});

t('the past of a deleted znode has no data', async () => {
  const client = app.client();
  const { stat } = await client.create2('/password', 'hunter2');
  await tab.show('tree?path=/password');
  await see('hunter2');
  await client.delete('/password');
  await client.create('/password', 'public');
  await tab.show(`tree?path=/password&at=${stat.mtime}`);
  await see('This znode has been deleted since');
  assert.not.match(await tab.page.content(), 'hunter2');
});

t('an address with a moment that is no time throws nothing, and shows the present', async () => {
  const errors: Error[] = [];
  tab.page.on('pageerror', (error) => errors.push(error));
  for (const at of ['abc', '1e99']) {
    await tab.show(`tree?at=${at}`);
    await see(`${at} is not a time`);
    await tab.page.getByRole('link', { name: 'zookeeper', exact: true }).waitFor();
  }
  assert.equal(errors, []);
});

t('a paused schedule says so', async () => {
  const pipeline = 'nightly-report-for-accounting';
  await app.pause(pipeline, { only: 'tasks' });
  await tab.show('schedules');
  await row(/nightly/)
    .getByText('Paused')
    .waitFor();
  await tab.show(`runs?pipeline=${pipeline}`);
  await see(/Schedule .* is paused/);
  await app.resume(pipeline);
  await see(/Schedule .* is due in/);
});

t('the sort and the page of a table survive a reload', async () => {
  await app.publish(
    'scores-in',
    Array.from({ length: 25 }, (_, points) => ({ type: 'score', partitionkey: `p${points}`, data: { points } })),
  );
  await app.catchUp('scores');
  await tab.show('pipelines?name=scores');
  await tab.button('points').click();
  await row('p24 24').waitFor();
  await tab.button('Next').click();
  await row('p14 14').waitFor();
  await tab.page.reload();
  await see('Page 2');
  await row('p14 14').waitFor();
  assert.is(await tab.page.locator('.kept tbody tr').first().textContent(), 'p1414');
  await tab.button('points').click();
  await row('p0 0').waitFor();

  await tab.show('pipelines');
  await tab.button('Pipeline').click();
  await tab.button('Pipeline').click();
  await tab.page.reload();
  assert.is(
    await tab.page.getByRole('columnheader', { name: 'Pipeline', exact: true }).getAttribute('aria-sort'),
    'descending',
  );
});

t('a long key leaves room for the data', async () => {
  const long = 'tenant/acme-corporation/'.repeat(8);
  await app.publish('notes', {
    type: 'com.example.billing.invoice.payment.received',
    id: crypto.randomUUID(),
    partitionkey: long,
    data: 'the data',
  });
  await tab.page.setViewportSize(SIZES.desktop);
  await tab.show('topics?topic=notes');
  const box = await tab.page.getByRole('cell', { name: 'the data' }).boundingBox();
  assert.ok(box !== null && box.width >= 180 && box.x + box.width <= SIZES.desktop.width, JSON.stringify(box));
  await lookAt(tab.page, 'long-key');
});

t('schedules and the configuration fit a phone', async () => {
  await tab.show('schedules');
  await lookAt(tab.page, 'schedules', tab.page.locator('td time').last());
  await tab.show('config');
  await tab.page.getByLabel('Show defaults').check();
  await lookAt(
    tab.page,
    'config',
    tab.button('Show version 1'),
    tab.page.locator('td', { hasText: /^default$/ }).first(),
  );
  await tab.page.setViewportSize(SIZES.phone);
  await assertAccessible(tab.page);
  await tab.page.setViewportSize(SIZES.desktop);
});

t.run();
