// timeout: 600s
/** The support case in the README of examples/shop, in a real browser. */

import { eventually } from '../support/eventually.ts';
import { failAdasMail, makeShop } from '../support/installed-shop.ts';
import { assertAccessible, browserSuite, confirm } from './browser.ts';
import { Looking } from './looking.ts';

const t = browserSuite('page/shop');

const shop = makeShop();
let looking: Looking;

t.before(async () => {
  await shop.install();
  looking = await Looking.begin();
});

t.after(async () => {
  await shop.remove();
  await looking.end();
});

t('you find a customer, see why the mail failed, fix the state, redrive, and see the new entry', async () => {
  const running = await shop.open(3_600_000);
  await failAdasMail(running);
  const page = await looking.at(running.page);
  await page.getByRole('search').getByRole('searchbox').fill('ad');
  await page.getByRole('list', { name: 'Matching keys' }).getByRole('link', { name: 'ada' }).click();
  const attention = page.getByRole('list', { name: 'Needs attention' });
  await attention.getByText('550 no such domain: ada@example,org').waitFor();
  for (const colorScheme of ['dark', 'light'] as const) {
    await page.emulateMedia({ colorScheme });
    await assertAccessible(page);
  }
  const timeline = page.getByRole('region', { name: 'Timeline' });
  await timeline.getByRole('link', { name: 'mail', exact: true }).click();
  await timeline.locator('[aria-current]').getByText('Dead letter').waitFor();

  await page.getByRole('article', { name: 'mail' }).getByRole('button', { name: 'Edit state' }).click();
  await page.getByLabel('State, as JSON').fill('{ "address": "ada@example.org" }');
  await page.getByRole('button', { name: 'Save' }).click();
  await page.getByRole('dialog').getByRole('alert').getByText('sent').waitFor();
  await assertAccessible(page);
  await page.getByLabel('State, as JSON').fill('{ "address": "ada@example.org", "sent": 0 }');
  await page.getByRole('button', { name: 'Save' }).click();
  await timeline.locator('ins', { hasText: 'ada@example.org' }).waitFor();

  await confirm(page, 'Redrive');
  const changes = timeline.locator('.entry', { hasText: 'Redriven' }).locator('.changes');
  await changes.filter({ hasText: /^sent0 → 1$/ }).waitFor();
  await attention.waitFor({ state: 'detached' });
  await eventually(() => running.output().includes('mail to ada@example.org: Order tea is paid.'));
});

t.run();
