/** The key's screen in a real browser: what it shows, and each of its repairs. shop.test.ts follows one case from the search box on. */

import type { Page } from 'playwright-core';
import { defineWorkflow } from '../../plugins/workflow/index.ts';
import customer from '../support/plugins/customer-handler.ts';
import { assert } from '../support/suite.ts';
import { assertAccessible, browserSuite, confirm, type Served, servePage } from './browser.ts';
import { Looking } from './looking.ts';

const key = browserSuite('page/key');

const delivery = defineWorkflow({
  name: 'delivery',
  startOn: 'placed',
  cancelOn: 'cancelled',
  async run(_, { step, waitFor }) {
    await step('reserve', () => 'shelf 4', { undo: () => undefined });
    await waitFor('approved', { timeoutMs: 86_400_000 });
  },
});

let hasAccount = false;

function book(): void {
  if (!hasAccount) throw new Error('<img src=x> is no account');
}

let looking: Looking;
let served: Served;

key.before(async () => {
  served = await servePage({
    propagator: 'log',
    timeline: { keepMs: 86_400_000 },
    pipelines: [
      { name: 'carts', topic: 'items', handler: { use: customer } },
      { name: 'orders', topic: 'orders', handler: { use: customer } },
      { name: 'deliveries', topic: 'deliveries', handler: { use: delivery } },
      { name: 'ledger', topic: 'ledger', handler: { use: book, retry: { attempts: 1 }, onPoison: 'park' } },
    ],
  });
  looking = await Looking.begin();
});

key.after(async () => {
  await looking.end();
  await served.runtime.close();
});

const open = (name: string) => looking.at(`${served.address}#/key?${new URLSearchParams({ key: name })}`);
const timelineOf = (page: Page) => page.getByRole('region', { name: 'Timeline' });
const add = (topic: string, partitionkey: string, data: string) =>
  served.runtime.request(topic, { type: 'add', partitionkey, data });

key('a timer can be fired now, with its data, or cancelled', async () => {
  await add('items', 'ada', 'tea');
  const page = await open('ada');
  await confirm(page, 'Fire now');
  await timelineOf(page).locator('.what', { hasText: 'Timer idle' }).waitFor();
  assert.is((await served.runtime.timeline('ada'))[1]?.timers?.[0]?.data, 'tea');
  await add('items', 'ada', 'cups');
  await timelineOf(page).getByText('cups').waitFor();
  await confirm(page, 'Cancel timer');
  await timelineOf(page).getByText('Timer idle cancelled').waitFor();
  await page.getByRole('list', { name: 'Timers in carts' }).waitFor({ state: 'detached' });
  assert.equal(await served.runtime.stateOf('carts', 'ada'), ['tea', 'cups']);
  await page.context().close();
});

key('an edit does not overwrite a newer state, and can delete and create one', async () => {
  await add('items', 'kim', 'tea');
  const page = await open('kim');
  const save = async (text: string): Promise<void> => {
    await page.getByLabel('State, as JSON').fill(text);
    await page.getByRole('button', { name: 'Save' }).click();
  };
  const edit = () => page.getByRole('button', { name: 'Edit state' }).click();
  const now = page.getByRole('region', { name: 'State in carts' });
  await edit();
  await save('[tea');
  await page.getByRole('alert').getByText('JSON').waitFor();
  await add('items', 'kim', 'cups');
  await save('["pot"]');
  await page.getByRole('alert').getByText('has changed').waitFor();
  await page.keyboard.press('Escape');
  await now.getByText('cups').waitFor();
  await edit();
  await save('null');
  await now.getByText('No state.').waitFor();
  await edit();
  await save('["pot"]');
  await now.getByText('pot').waitFor();
  await page.context().close();
});

key('a waiting event can be cancelled, and a dead letter discarded', async () => {
  const { runtime } = served;
  await runtime.publish(
    'items',
    ['fail', 'retry'].map((type) => ({ type, partitionkey: 'lee' })),
  );
  const page = await open('lee');
  const attention = page.getByRole('list', { name: 'Needs attention' });
  await attention.getByText('not now').waitFor();
  await confirm(page, 'Cancel event');
  await timelineOf(page).getByText('Cancelled').waitFor();
  await confirm(page, 'Discard');
  await attention.waitFor({ state: 'detached' });
  assert.equal(runtime.pipelines.deadLetters('carts'), []);
  await page.context().close();
});

key('erasing shows a preview, spares the pipelines that you deselect, and leaves an empty screen', async () => {
  await Promise.all([add('items', '42', 'tea'), add('orders', '42', 'an order')]);
  const page = await open('42');
  const dialog = page.getByRole('dialog');
  const erase = async (): Promise<void> => {
    await dialog.getByRole('button', { name: 'Erase permanently' }).click();
    await dialog.waitFor({ state: 'detached' });
  };
  await page.getByRole('button', { name: 'Erase' }).click();
  await dialog.getByText('1 record in orders', { exact: true }).waitFor();
  await assertAccessible(page);
  await dialog.getByRole('checkbox', { name: 'orders' }).uncheck();
  await dialog.getByText('1 record in orders', { exact: true }).waitFor({ state: 'detached' });
  await erase();
  await page.getByText('A key in 1 pipeline').waitFor();
  assert.equal(await served.runtime.stateOf('orders', '42'), ['an order']);
  await page.getByRole('button', { name: 'Erase' }).click();
  await erase();
  await page.getByText('No pipeline knows this key.').waitFor();
  assert.equal(await served.runtime.timeline('42'), []);
  await page.context().close();
});

key('a parked key says why it waits, as text, and can be released or given up', async () => {
  const name = '<b>eve</b>?&#/';
  await served.runtime.publish(
    'ledger',
    ['first', 'second'].map((type) => ({ type, partitionkey: name })),
  );
  const page = await open(name);
  const attention = page.getByRole('list', { name: 'Needs attention' });
  await attention.getByText('<img src=x> is no account').waitFor();
  assert.is(await page.getByRole('heading', { level: 1 }).textContent(), name);
  await confirm(page, 'Move to dead letters');
  await timelineOf(page).getByText('Dead letter').waitFor();
  await timelineOf(page).locator('.what', { hasText: 'second' }).getByText('Parked').waitFor();
  hasAccount = true;
  await confirm(page, 'Release');
  await timelineOf(page)
    .locator('.what', { hasText: /^second.*Handled/ })
    .waitFor();
  await page.context().close();
});

key('a run of a workflow shows its steps, what it waits for, and what was undone', async () => {
  await served.runtime.publish('deliveries', { type: 'placed', partitionkey: 'run-1' });
  const page = await open('run-1');
  const steps = page.getByRole('list', { name: 'Steps' });
  await steps.getByText('Waits for this event; times out in').waitFor();
  await assertAccessible(page);
  await served.runtime.publish('deliveries', { type: 'cancelled', partitionkey: 'run-1' });
  await steps.locator('.entry', { hasText: 'reserve' }).getByText('Undone').waitFor();
  await page.context().close();
});

key.run();
