/** An operator's work on 50 orders after a bad deploy, in a real browser. With SCREENSHOTS=FOLDER, it saves each screen at two widths. */

import type { Locator, Page } from 'playwright-core';
import { NonRetryableError } from '../../core/hooks/index.ts';
import { propertiesOf } from '../../core/kit/properties.ts';
import { defineJob, defineWorkflow, runsOf } from '../../plugins/workflow/index.ts';
import { eventually } from '../support/eventually.ts';
import { assert } from '../support/suite.ts';
import { assertAccessible, browserSuite, confirm, lookAt, type Served, SIZES, servePage } from './browser.ts';
import { Looking } from './looking.ts';

const t = browserSuite('page/operator');
const DAY_MS = 86_400_000;
/** How many orders take each course. The deploy breaks those that go `abroad`. */
const COURSES = { plain: 20, abroad: 12, bulky: 3, large: 8, returnable: 4, declined: 3 };
type Course = keyof typeof COURSES;

const shop = { isDeployBroken: false, shipped: [] as string[], refunded: [] as string[] };
const order = defineWorkflow({
  name: 'orders',
  version: 1,
  retry: { attempts: 2, delayMs: 1 },
  async run({ data }, { key, step, sleep, waitFor }) {
    if (data === 'declined') throw new NonRetryableError('the card was declined');
    await step('charge', () => ({ cents: 4200 }), { undo: () => void shop.refunded.push(key) });
    if (data === 'large') await waitFor('approved', { timeoutMs: DAY_MS });
    await step('ship', () => {
      if (data === 'abroad' && shop.isDeployBroken) throw new Error(`${key} has no field customsCode`);
      if (data === 'bulky') throw new Error('the carrier responded with 503');
      shop.shipped.push(key);
    });
    if (data === 'returnable') await Promise.all([sleep('reminder', DAY_MS), sleep('return period', 14 * DAY_MS)]);
  },
});
const mail = defineJob({
  name: 'mails',
  retry: { attempts: 1 },
  run({ data }) {
    if (data === 'nobody') throw new Error('no such mailbox');
  },
});

const courier = { isDown: true };
const pickup = defineWorkflow({
  name: 'pickups',
  version: 1,
  retry: { attempts: 1, thenEveryMs: DAY_MS },
  run: (_, { step }) =>
    step('book', () => {
      if (courier.isDown) throw new Error('the courier responded with 503');
    }),
});
const returned = defineWorkflow({
  name: 'returns',
  version: 2,
  async run({ data }, { version, step, child, waitFor }) {
    if (version >= 2) await step('check for fraud', () => 'fine');
    await (data === 'by courier' ? child('pick up', pickup) : waitFor('arrived'));
  },
});

const placed = Object.entries(COURSES)
  .flatMap(([course, count]) => Array.from({ length: count }, () => course))
  .map((course, at) => ({ course, key: `order-${1000 + ((at * 7) % 50)}` }));
const keysOf = (course: Course) => placed.flatMap((one) => (one.course === course ? one.key : [])).sort();

let looking: Looking;
let served: Served;
let page: Page;
const orders = () => runsOf(served.runtime, order);
const link = (name: string) => page.getByRole('link', { name, exact: true });
const click = (name: string) => page.getByRole('button', { name, exact: true }).click();
const open = (view: string) => page.goto(`${served.address}#/${view}`);
const look = (name: string, ...parts: readonly Locator[]) => lookAt(page, name, ...parts);
const lists = (keys: readonly string[]) =>
  eventually(async () => `${(await page.locator('td .key-link').allTextContents()).sort()}` === `${keys}`);

async function untilCounts(wanted: Readonly<Record<string, number>>): Promise<void> {
  await eventually(async () => {
    const counts: Readonly<Record<string, number>> = await orders().counts({ by: 'phase' });
    return Object.entries(counts).every(([phase, count]) => count === (wanted[phase] ?? 0));
  });
}

t.before(async () => {
  const pipelines = [order, mail, returned, pickup].map((handler) => ({
    name: handler.name,
    topic: handler.name,
    handler,
  }));
  served = await servePage({ propagator: 'log', timeline: { keepMs: DAY_MS }, pipelines });
  shop.isDeployBroken = true;
  await Promise.all(placed.map(({ key, course }) => orders().start(course, { key })));
  await untilCounts({ done: 20, held: 15, suspended: 12, failed: 3 });
  looking = await Looking.begin();
  page = await looking.at(served.address, { viewport: SIZES.desktop });
});

t.after(async () => {
  await looking.end();
  await served.runtime.close();
});

t("every screen has the handle's counts", async () => {
  await page.getByRole('row', { name: 'orders Held runs 0 0 0 12 15 20 3 0' }).waitFor();
  for (const view of ['pipelines?name=orders', 'runs?pipeline=orders']) {
    await open(view);
    for (const name of ['All 50', 'Running 0', 'Suspended 12', 'Held 15', 'Done 20', 'Failed 3'])
      await link(name).waitFor();
    assert.is(await page.getByRole('link', { name: /^Failed/ }).count(), 1);
    await look(view.replace(/\?.*/, ''));
  }
});

t('you find the orders that a deploy has stuck, see why, and retry only those', async () => {
  await open('pipelines');
  const causes = page.getByRole('region', { name: 'Held runs by cause' }).getByRole('listitem');
  await causes.first().waitFor();
  assert.equal(await causes.allTextContents(), [
    '12 runs of ordersstep "ship" failed: … has no field customsCode',
    '3 runs of ordersstep "ship" failed: the carrier responded with 503',
  ]);
  await assertAccessible(page);
  await look('opening', causes.first());
  await link('12 runs of orders').click();
  await lists(keysOf('abroad'));
  const [key = ''] = keysOf('abroad');
  const retry = page.getByRole('button', { name: 'Retry', exact: true }).first();
  await look('held', page.getByText('has no field customsCode').first(), retry);
  await link(key).click();
  const timeline = page.getByRole('region', { name: 'Timeline' });
  await timeline.getByText(`Run held: step "ship" failed: ${key} has no field customsCode`).waitFor();
  await timeline.getByText('Held after 2 attempts').waitFor();
  assert.not.match(String(await timeline.textContent()), /will be retried|timer/i);
  await look('held-run', page.locator('.run > .cause'), retry);
  await page.goBack();
  shop.isDeployBroken = false;
  await click('Retry all that match');
  await page.getByText('This covers 12 held runs.').waitFor();
  await click('Retry 12 runs');
  await click('Close');
  await untilCounts({ done: 32, held: 3, suspended: 12, failed: 3 });
  assert.equal(shop.shipped.filter((one) => keysOf('abroad').includes(one)).sort(), keysOf('abroad'));
});

t('you approve one order from its screen, which shows no timer', async () => {
  const [key = ''] = keysOf('large');
  await open(`key?key=${key}`);
  const send = page.getByRole('button', { name: 'Send event' });
  await send.waitFor();
  assert.is(await page.getByRole('button', { name: /Fire now|Cancel timer/ }).count(), 0);
  await look('suspended-run', send);
  await send.click();
  await page.getByLabel('Data, as JSON').fill('{ "by": "ada" }');
  await look('send-event');
  await page.getByRole('dialog').getByRole('button', { name: 'Send event' }).click();
  await orders().result(key);
  assert.equal(propertiesOf((await orders().get(key))?.steps[1]?.result).data, { by: 'ada' });
});

t('you cancel only the orders that wait for approval, and spare one that is approved meanwhile', async () => {
  const [, late = '', ...others] = keysOf('large');
  await open('runs?pipeline=orders');
  await page.getByLabel('At step').selectOption('event "approved"');
  await lists([late, ...others]);
  await click('Cancel all that match');
  await page.getByRole('list', { name: 'Steps with an undo' }).getByText('charge in 7 runs').waitFor();
  await assertAccessible(page);
  await look('cancel-all');
  await orders().send(late, 'approved');
  await orders().result(late);
  await click('Cancel 7 runs');
  await page.getByText('6 of 7 runs cancelled.').waitFor();
  await click('Close');
  await untilCounts({ done: 34, held: 3, suspended: 4, failed: 3, cancelled: 6 });
  assert.equal(shop.refunded.splice(0).sort(), others);
});

t('you cancel the orders that you have ticked', async () => {
  const [first = '', second = '', third = ''] = keysOf('bulky');
  await open('runs?pipeline=orders');
  await page.getByLabel('Error contains').fill('CARRIER');
  await lists([first, second, third]);
  await page.getByLabel('Select this page').check();
  await page.getByLabel(`Select ${second}`).uncheck();
  await look('ticked');
  await click('Cancel selected');
  await click('Cancel 2 runs');
  await page.getByText('2 of 2 runs cancelled.').waitFor();
  await click('Close');
  await page.getByRole('button', { name: 'Cancel all that match' }).waitFor();
  await untilCounts({ done: 34, held: 1, suspended: 4, failed: 3, cancelled: 8 });
  assert.equal(shop.refunded.splice(0).sort(), [first, third]);
});

t('you cancel shipped orders without refunding them', async () => {
  const [, one = '', ...others] = keysOf('returnable');
  await open(`key?key=${one}`);
  await click('Cancel without undo');
  await page.getByRole('list', { name: 'Steps with an undo' }).getByText('charge').waitFor();
  await look('without-undo');
  await page.getByRole('dialog').getByRole('button', { name: 'Cancel without undo' }).click();
  await page.getByRole('region', { name: 'Timeline' }).getByText('Run cancelled').waitFor();
  await open('runs?pipeline=orders&phase=suspended');
  for (const key of others) await page.getByLabel(`Select ${key}`).check();
  await click('Cancel selected without undo');
  await click('Cancel 2 runs without undo');
  await page.getByText('2 of 2 runs cancelled.').waitFor();
  await click('Close');
  await untilCounts({ done: 34, held: 1, suspended: 1, failed: 3, cancelled: 11 });
  assert.equal(shop.refunded, []);
});

t('you end the sleep that you name, although another is due before it', async () => {
  const [key = ''] = keysOf('returnable');
  await open(`key?key=${key}`);
  const step = (hasText: string) => page.getByRole('list', { name: 'Steps' }).locator('.entry', { hasText });
  await step('return period').getByRole('button', { name: 'End sleep' }).click();
  await page.getByRole('dialog').getByRole('button', { name: 'End sleep' }).click();
  await step('return period').getByText('Slept for').waitFor();
  await step('reminder').getByText('Sleeps; wakes in').waitFor();
  await page.getByRole('region', { name: 'Timeline' }).getByText('Slept for').waitFor();
  assert.not.match(String(await page.getByRole('main').textContent()), /timer/i);
  await look('slept');
  await confirm(page, 'End sleep');
  await orders().result(key);
});

t('jobs have the same phases, and you can start a delayed one now', async () => {
  const mails = runsOf(served.runtime, mail);
  await mails.start('nobody', { key: 'bounced' });
  await mails.result('bounced').catch(() => undefined);
  await mails.pause();
  await mails.start('ada', { key: 'queued' });
  await mails.start('kim', { key: 'later', delayMs: DAY_MS });
  await open('runs?pipeline=mails');
  for (const name of ['All 3', 'Waiting 1', 'Delayed 1', 'Running 0', 'Failed 1']) await link(name).waitFor();
  await link('Waiting 1').click();
  await lists(['queued']);
  await link('Delayed 1').click();
  await lists(['later']);
  await link('later').click();
  await mails.resume();
  await confirm(page, 'Start now');
  await page.getByRole('region', { name: 'Timeline' }).getByText('Run done').waitFor();
  assert.not.match(String(await page.getByRole('main').textContent()), /timer/i);
  await look('job');
});

t('a cancel by step spares the orders whose approval is stored, whether or not it is handled yet', async () => {
  const keys = Array.from({ length: 20 }, (_, at) => `close-call-${at}`);
  const approveAndCancel = async (key: string): Promise<void> => {
    await orders().send(key, 'approved');
    const body = JSON.stringify({ pipeline: 'orders', keys: [key], step: 'waitFor "approved"' });
    const headers = { 'content-type': 'application/json' };
    assert.is((await fetch(`${served.address}api/runs.cancel`, { method: 'POST', headers, body })).status, 200);
    await orders().result(key);
  };
  await Promise.all(keys.map((key) => orders().start('large', { key })));
  await eventually(async () => (await orders().counts({ by: 'phase' })).suspended === keys.length);
  await Promise.all(keys.map(approveAndCancel));
  assert.equal(shop.refunded, []);
});

t('you follow a held run to its child, which says when it is tried again, and retry both from there', async () => {
  const returns = runsOf(served.runtime, returned);
  await returns.start('by courier', { key: 'return-7' });
  await returns.send('return-7', 'label printed', { copies: 2 });
  await open('key?key=return-7');
  const steps = page.getByRole('list', { name: 'Steps' });
  await steps.getByText('Its child is held').waitFor();
  const unread = page.getByRole('region', { name: 'Unread events' });
  await unread.getByText('{"copies":2}').waitFor();
  const child = steps.getByRole('link', { name: /^return-7~pick up~/ });
  await assertAccessible(page);
  await look('parent', child, unread);
  assert.not.match(String(await page.getByRole('main').textContent()), /#child/);
  await child.click();
  await page.getByText('Child of').getByRole('link', { name: 'return-7', exact: true }).waitFor();
  await steps.getByText(/Held; it is tried again in/).waitFor();
  await look('child', page.locator('.run > .cause'));
  await click('Cancel run');
  await page.getByText("A child's parent gets an error.").waitFor();
  await look('cancel-child');
  await click('Close');
  await open('pipelines');
  await link('1 run of returns').waitFor();
  await look('opening-children');
  await page.goBack();
  courier.isDown = false;
  await confirm(page, 'Retry');
  await returns.result('return-7');
  await page.getByText('Child of').getByRole('link').click();
  await page.getByRole('region', { name: 'Timeline' }).getByText('Run done').waitFor();
  await page.getByRole('list', { name: 'Needs attention' }).getByText('label printed').first().waitFor();
  await look('parent-done');
});

t('you give a version to the runs whose holds advise it, and to no other', async () => {
  const returns = runsOf(served.runtime, returned);
  const keys = ['return-1', 'return-2', 'return-3'];
  const until = (key: string, phase: string) => eventually(async () => (await returns.get(key))?.phase === phase);
  for (const key of keys) {
    await returns.start('by post', { key });
    await until(key, 'suspended');
    // As if its deploy had forgotten to raise the version.
    await served.runtime.setState('returns', key, { state: { ...(await returns.get(key)), version: 1 } });
    await returns.send(key, 'arrived');
    await until(key, 'held');
  }
  courier.isDown = true;
  await returns.start('by courier', { key: 'return-4' });
  await until('return-4', 'held');
  await open('key?key=return-1');
  await page.getByRole('button', { name: 'Retry with version 2' }).waitFor();
  await look('misfit-run', page.getByRole('button', { name: 'Retry with version 2' }));
  await confirm(page, 'Retry with version 2');
  await returns.result('return-1');
  await open('runs?pipeline=returns&phase=held');
  await lists(['return-2', 'return-3', 'return-4']);
  await look('misfits', page.getByRole('button', { name: 'Retry with version 2' }).first());
  await page.setViewportSize(SIZES.phone);
  assert.ok(Number((await link('return-2').boundingBox())?.height) < 40, 'three buttons leave room for the key');
  courier.isDown = false;
  await click('Retry all that match with version 2');
  await page.getByText('This covers 2 held runs.').waitFor();
  await look('retry-with-version');
  await click('Retry 2 runs with version 2');
  await lists(['return-4']);
  await page.getByText('2 of 2 runs retried.').waitFor();
  await click('Close');
  for (const key of keys) await returns.result(key);
  assert.is((await returns.get('return-4'))?.phase, 'held');
});

t.run();
