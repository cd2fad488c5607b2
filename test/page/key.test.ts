/** The key's screen in a real browser: finding a customer, seeing why a mail failed, and repairing it. */

import type { Page } from 'playwright-core';
import { defineWorkflow } from '../../plugins/workflow/index.ts';
import { assert } from '../support/suite.ts';
import { assertAccessible, browserSuite, type Served } from './browser.ts';
import { serveShop } from './key-shop.ts';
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

function refuse(): never {
  throw new Error('<img src=x> is no account');
}

let looking: Looking;
let served: Served;

key.before(async () => {
  served = await serveShop(
    { name: 'deliveries', topic: 'deliveries', handler: { use: delivery } },
    { name: 'ledger', topic: 'ledger', handler: { use: refuse, retry: { attempts: 1 }, onPoison: 'park' } },
  );
  looking = await Looking.begin();
});

key.after(async () => {
  await looking.end();
  await served.runtime.close();
});

const open = (name: string, colorScheme: 'light' | 'dark' = 'light') =>
  looking.at(`${served.address}#/key?${new URLSearchParams({ key: name })}`, { colorScheme });

async function confirm(page: Page, name: string): Promise<void> {
  await page.getByRole('button', { name, exact: true }).click();
  await page.getByRole('dialog').getByRole('button', { name, exact: true }).click();
}

key('you find a customer, see why the mail failed, fix the state, redrive, and see the new entry', async () => {
  const page = await looking.at(`${served.address}#/topics`);
  await page.getByRole('search').getByRole('searchbox').fill('ad');
  await page.getByRole('list', { name: 'Matching keys' }).getByRole('link', { name: 'ada' }).click();
  const attention = page.getByRole('list', { name: 'Needs attention' });
  await attention.getByText('550 no such domain: ada@example,org').waitFor();
  await assertAccessible(page);
  await assertAccessible(
    await open('ada', 'dark').then((dark) =>
      dark
        .getByText('Redrive')
        .waitFor()
        .then(() => dark),
    ),
  );
  const timeline = page.getByRole('region', { name: 'Timeline' });
  await timeline.getByRole('link', { name: 'mail', exact: true }).click();
  await timeline.locator('[aria-current]').getByText('Dead letter').waitFor();

  await page.getByRole('article', { name: 'mailer' }).getByRole('button', { name: 'Edit state' }).click();
  await page.getByLabel('State, as JSON').fill('{ "address": "ada@example.org", "sent": 0 }');
  await assertAccessible(page);
  await page.getByRole('button', { name: 'Save' }).click();
  await timeline.locator('ins', { hasText: 'ada@example.org' }).waitFor();
  await confirm(page, 'Redrive');
  const redriven = timeline.locator('.entry', { hasText: 'Redriven' });
  await redriven.locator('ins').waitFor();
  assert.is(await redriven.locator('.changes').textContent(), 'sent0 → 1');
  await attention.waitFor({ state: 'detached' });

  await confirm(page, 'Fire now');
  await timeline.locator('.entry', { hasText: 'Timer order-1057in customers' }).locator('del').waitFor();
  await page.context().close();
});

key('erasing shows a preview first, and leaves an empty screen', async () => {
  await served.runtime.request('mail', {
    type: 'signed-up',
    partitionkey: 'bob',
    data: { address: 'bob@example.org' },
  });
  const page = await open('bob');
  await page.getByRole('button', { name: 'Erase' }).click();
  await page.getByRole('dialog').getByText('1 record in mail', { exact: true }).waitFor();
  await page.getByRole('button', { name: 'Erase permanently' }).click();
  await page.getByText('No pipeline knows this key.').waitFor();
  assert.equal(await served.runtime.timeline('bob'), []);
  await page.context().close();
});

key('a parked key says why it waits, as text, and can be released', async () => {
  const name = '<b>eve</b>?&#/';
  await served.runtime.publish('ledger', { type: 'booked', partitionkey: name });
  const page = await open(name);
  await page.getByRole('list', { name: 'Needs attention' }).getByText('<img src=x> is no account').waitFor();
  assert.is(await page.getByRole('heading', { level: 1 }).textContent(), name);
  await confirm(page, 'Move to dead letters');
  await page.getByRole('region', { name: 'Timeline' }).getByText('Dead letter').waitFor();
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
