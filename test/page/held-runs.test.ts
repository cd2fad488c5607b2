/** Held runs in a real browser, without a timeline: why one is held, and retry and cancel for many. */

import { eventually } from '../support/eventually.ts';
import { assert } from '../support/suite.ts';
import { assertAccessible, browserSuite, confirm, type Served, servePage } from './browser.ts';
import { Looking } from './looking.ts';
import { tripRuns } from './order-runs.ts';

const t = browserSuite('page/held runs');
const { airline, pipelines, hold } = tripRuns();
let looking: Looking;
let served: Served;

t.before(async () => {
  served = await servePage({ propagator: 'log', pipelines });
  await hold(served.runtime, ['acme/2', 'zeta/1', 'acme/1', 'beta/1', 'beta/2']);
  looking = await Looking.begin();
});

t.after(async () => {
  await looking.end();
  await served.runtime.close();
});

t("a tenant's name leads to its run, with the input, results, attempts, stack, times and child", async () => {
  const page = await looking.at(served.address);
  await page.getByText(/5 runs are held.*503/).waitFor();
  await page.getByRole('searchbox').fill('zeta');
  await page.keyboard.press('Enter');
  await page.getByRole('region', { name: 'Keys of zeta' }).getByRole('link', { name: 'zeta/1' }).click();
  for (const text of ['{"to":"Lisbon"}', '{"room":204}', /Held until.*2 attempts/])
    await page.getByText(text).waitFor();
  const lines = await page.getByRole('list', { name: 'Log lines in trips' }).getByRole('listitem').allTextContents();
  assert.equal(
    lines.map((line) => line.split(',')[0]),
    ['few seats are left attempt 1', 'few seats are left attempt 2'],
  );
  await page.locator('summary', { hasText: 'Stack' }).click();
  await page.getByRole('region', { name: 'Stack' }).getByText('bookFlight').waitFor();
  const [first, last] = [
    await page.locator('.span.good i').last().boundingBox(),
    await page.locator('.span.good i').first().boundingBox(),
  ];
  assert.ok(first !== null && last !== null && first.x < last.x && last.width > 3);
  assert.match(String(await page.locator('.entry.open.bad').textContent()), /^flight.*Held until/);
  assert.is(await page.locator('.dot.good').count(), 2);
  await assertAccessible(page);
  await page.getByRole('link', { name: 'pay-zeta/1' }).click();
  await page.getByText('Called by').getByRole('link', { name: 'zeta/1' }).click();
  await confirm(page, 'Cancel run');
  await page.getByText('Undone', { exact: true }).waitFor();
  assert.equal(airline.refunded.splice(0), ['zeta/1']);
  await page.context().close();
});

t('the list is newest first, and a change of all covers only the runs that it has counted', async () => {
  const page = await looking.at(`${served.address}#/runs?pipeline=trips&status=held`);
  const click = (name: string) => page.getByRole('button', { name, exact: true }).click();
  const lists = (keys: string) =>
    eventually(async () => (await page.locator('td .key-link').allTextContents()).join(' ') === keys);
  await lists('beta/2 beta/1 acme/1 acme/2');
  await page.getByLabel('Started before').fill('2020-01-01T00:00');
  await lists('');
  await click('Cancel all that match');
  await page.getByText('No run that matches can be cancelled.').waitFor();
  await click('Close');
  await page.getByLabel('Started before').fill('');
  await page.getByLabel('Key starts with').fill('acme/');
  await lists('acme/1 acme/2');
  await click('Cancel all that match');
  await page.getByRole('button', { name: 'Cancel 2 runs' }).waitFor();
  await hold(served.runtime, ['acme/3']);
  await click('Cancel 2 runs');
  await page.getByText('2 of 2 runs cancelled.').waitFor();
  await click('Close');
  await page.getByLabel('Key starts with').fill('');
  await lists('acme/3 beta/2 beta/1');
  airline.isUp = true;
  await click('Retry all that match');
  await click('Retry 3 runs');
  await click('Close');
  for (const name of ['Done 3', 'Cancelled 3']) await page.getByRole('link', { name }).waitFor();
  assert.equal(airline.refunded.sort(), ['acme/1', 'acme/2']);
});

t('a paused pipeline stores a cancel, and the page says so', async () => {
  airline.isUp = false;
  await hold(served.runtime, ['paused/1']);
  await served.runtime.pause('trips');
  const page = await looking.at(`${served.address}#/runs?pipeline=trips&status=held`);
  await confirm(page, 'Cancel run');
  await page.getByText('The pipeline is paused, so the cancel is stored.').waitFor();
  await served.runtime.resume('trips');
  await page.getByRole('link', { name: 'Cancelled 4' }).waitFor();
});

t('a change of many runs spares one that comes after the count', async () => {
  airline.isUp = false;
  await hold(
    served.runtime,
    Array.from({ length: 101 }, (_, at) => `many/${at}`),
  );
  const page = await looking.at(`${served.address}#/runs?pipeline=trips&status=held&prefix=many/`);
  const click = (name: string) => page.getByRole('button', { name, exact: true }).click();
  await click('Cancel all that match');
  await page.getByText('This covers 101 held runs').waitFor();
  await hold(served.runtime, ['many/later']);
  await click('Cancel 101 runs');
  await page.getByText('101 of 101 runs cancelled.').waitFor();
  assert.is((await served.runtime.countStates('trips', { by: 'status', prefix: 'many/' })).held, 1);
});

t.run();
