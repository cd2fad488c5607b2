/** The list of runs in a real browser, and the way from the page's health to a held run. */

import { assert } from '../support/suite.ts';
import { assertAccessible, browserSuite, confirm, type Served, servePage } from './browser.ts';
import { Looking } from './looking.ts';
import { orderRuns, placeOrders } from './order-runs.ts';

const t = browserSuite('page/runs');
const { carrier, pipeline } = orderRuns();
let looking: Looking;
let served: Served;

t.before(async () => {
  served = await servePage({ propagator: 'log', timeline: { keepMs: 86_400_000 }, pipelines: [pipeline] });
  const done = Object.fromEntries(Array.from({ length: 50 }, (_, at) => [`us/${10 + at}`, 'done'] as const));
  await placeOrders(served.runtime, done);
  await placeOrders(served.runtime, {
    'eu/1': 'approval',
    'eu/2': 'carrier',
    'uk/1': 'carrier',
    'uk/2': 'refused',
  });
  looking = await Looking.begin();
});

t.after(async () => {
  await looking.end();
  await served.runtime.close();
});

t('you can sort the runs of a phase by key, in both directions', async () => {
  const page = await looking.at(`${served.address}#/runs?phase=held`);
  for (const [order, first] of Object.entries({ 'By key': 'eu/2', 'By key, descending': 'uk/1' })) {
    await page.getByLabel('Sort').selectOption(order);
    await page.getByRole('row').nth(1).getByRole('link', { name: first }).waitFor();
  }
});

t('runs are counted, paged and filtered, and you can retry one', async () => {
  const page = await looking.at(`${served.address}#/runs`);
  const link = (name: string) => page.getByRole('link', { name, exact: true });
  await page.getByRole('row', { name: 'eu/1' }).getByText('Waits for event "approved"').waitFor();
  await page.getByRole('row', { name: 'uk/2' }).getByText('the card was declined').waitFor();
  await link('Done 50').waitFor();
  for (const colorScheme of ['dark', 'light'] as const) {
    await page.emulateMedia({ colorScheme });
    await assertAccessible(page);
  }
  await page.getByRole('button', { name: 'Next' }).click();
  await link('uk/2').waitFor({ state: 'detached' });
  // The list is empty while the next page loads.
  await page.getByRole('row', { name: 'us/' }).first().waitFor();
  assert.is(await page.getByRole('row', { name: 'us/' }).count(), 4);
  await link('Held 2').click();
  await link('uk/1').waitFor();
  await page.getByLabel('Key starts with').fill('eu/');
  await link('uk/1').waitFor({ state: 'detached' });
  await link('eu/2').click();
  await page.goBack();
  await link('Held 1').waitFor();
  carrier.isUp = true;
  await confirm(page, 'Retry');
  await link('Done 1').waitFor();
  assert.equal(carrier.shipped.slice(50), ['eu/2']);
  await page.context().close();
});

t("the page's health leads to a held run, whose timeline has its steps", async () => {
  const page = await looking.at(served.address);
  await page.getByRole('link', { name: 'Show these runs' }).click();
  await page.getByRole('row', { name: 'responded with 502' }).getByRole('link', { name: 'uk/1' }).click();
  const changes = page.getByRole('region', { name: 'Timeline' }).locator('.changes li');
  for (const hasText of [/^invoiceDone/, /^shipHeld after 1 attempt/, /Run held.*502/])
    await changes.filter({ hasText }).first().waitFor();
  assert.is(await page.locator('.entry:has(.changes .problem) .dot.good').count(), 0);
  const steps = await page.getByRole('list', { name: 'Steps' }).textContent();
  assert.match(steps ?? '', /502 \(code 14\)Caused by: its gateway hung up \(code ECONNRESET\)/);
  await page.getByText('Labels, state and entries').click();
  await page.getByRole('button', { name: 'start', exact: true }).waitFor();
  await assertAccessible(page);
  carrier.isUp = true;
  await confirm(page, 'Retry');
  await changes.getByText('Run done').waitFor();
  await page.getByRole('link', { name: 'Healthy', exact: true }).waitFor();
});

t('a long key leaves room for its problem', async () => {
  carrier.isUp = false;
  await placeOrders(served.runtime, { ['k'.repeat(300)]: 'carrier' });
  const viewport = { width: 1280, height: 720 };
  const page = await looking.at(`${served.address}#/pipelines?name=orders&tab=problems`, { viewport });
  const box = await page.getByRole('cell', { name: 'responded with 502' }).first().boundingBox();
  assert.ok(box !== null && box.x + box.width <= viewport.width);
});

t('you can remove one ended run, or all that match', async () => {
  const page = await looking.at(`${served.address}#/runs?prefix=us/10`);
  await confirm(page, 'Remove run');
  await page.getByText('No run matches.').waitFor();
  await page.getByLabel('Key starts with').fill('us/');
  await page.getByRole('link', { name: 'Done 49', exact: true }).waitFor();
  await page.getByRole('button', { name: 'Remove all that match' }).click();
  await page.getByRole('button', { name: 'Remove 49 runs' }).click();
  await page.getByText('49 of 49 runs removed.').waitFor();
  assert.equal(await served.runtime.countStates('orders', { by: 'status', prefix: 'us/' }), {});
});

t.run();
