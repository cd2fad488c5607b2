/** A run of 100 steps, its cancel dialog, and the form that starts a run, in a real browser. */

import type { Page } from 'playwright-core';
import { fields, number, oneOf } from '../../core/hooks/index.ts';
import { defineJob, defineWorkflow, runsOf } from '../../plugins/workflow/index.ts';
import { eventually } from '../support/eventually.ts';
import { assert } from '../support/suite.ts';
import { assertAccessible, browserSuite, lookAt, type Served, SIZES, servePage } from './browser.ts';
import { Looking } from './looking.ts';

const t = browserSuite('page/long runs');
const DAY_MS = 86_400_000;
const undone: string[] = [];
const mailed: unknown[] = [];

const subscription = defineWorkflow({
  name: 'subscriptions',
  version: 1,
  startOn: 'subscribed',
  input: fields({ plan: oneOf(['trial', 'team']), months: number({ min: 1, whole: true }) }),
  async run({ data: { plan, months } }, { key, step, race, sleep, waitFor, continueAsNew }) {
    if (plan === 'trial') return continueAsNew({ plan: 'team', months });
    const undo = () => void undone.push(key);
    await step('open account', () => ({ seats: 5 }), { undo });
    await step('verify card', () => 'visa');
    await step('welcome', () => {});
    for (let month = 1; month <= months; month += 1) {
      await race({ quit: () => waitFor('quit'), due: () => sleep('a month', 1) });
      await step('invoice', () => ({ invoice: `inv-${month}`, cents: 4900 }), { undo });
      await step('mail invoice', () => {});
    }
    const paid = await waitFor('paid', { match: { invoice: `inv-${months}` }, timeoutMs: 14 * DAY_MS });
    return paid?.data;
  },
});
const scan = defineWorkflow({
  name: 'scans',
  version: 1,
  retry: { attempts: 1 },
  async run(_, { step }) {
    for (let sheet = 0; sheet < 5; sheet += 1) await step('scan', () => 'x'.repeat(100_000), { undo() {} });
    await step('file', () => Promise.reject(new Error('the archive is closed')), { undo() {} });
  },
});
const mail = defineJob({ name: 'mails', run: ({ data }) => void mailed.push(data) });
const pipelines = [subscription, scan, mail].map((handler) => ({ name: handler.name, topic: handler.name, handler }));

let looking: Looking;
let served: Served;
let page: Page;
const subscriptions = () => runsOf(served.runtime, subscription);
const button = (name: string) => page.getByRole('button', { name, exact: true });
const alert = (hasText: string | RegExp) => page.getByRole('alert').filter({ hasText });
const rows = () => page.getByRole('list', { name: 'Steps', exact: true }).getByRole('listitem');

async function fillForm(pipeline: string, key: string, input: string, { address } = served): Promise<void> {
  await page.goto('about:blank');
  await page.goto(`${address}#/runs?pipeline=${pipeline}`);
  await button('Start a run').click();
  await page.getByLabel('Key', { exact: true }).fill(key);
  await page.getByLabel('Input, as JSON').fill(input);
}

t.before(async () => {
  served = await servePage({ propagator: 'log', pipelines });
  looking = await Looking.begin();
  page = await looking.at(`${served.address}#/runs`, { viewport: SIZES.desktop });
});

t.after(async () => {
  await looking.end();
  await served.runtime.close();
});

t("you start a workflow's first run, once its input fits", async () => {
  await button('Start a run').click();
  await page.getByLabel('Key', { exact: true }).fill('ada');
  await page.getByLabel('Input, as JSON').fill('{ plan');
  await button('Start run').click();
  await alert('not valid JSON').waitFor();
  await page.getByLabel('Input, as JSON').fill('{ "plan": "gold", "months": "24" }');
  await button('Start run').click();
  await alert(/input does not match.*plan.*months/s).waitFor();
  await assertAccessible(page);
  await lookAt(page, 'start-refused', alert('plan'));
  assert.is(await subscriptions().get('ada'), undefined);
  await page.getByLabel('Input, as JSON').fill('{ "plan": "trial", "months": 24 }');
  await lookAt(page, 'start-form', button('Start run'));
  await button('Start run').click();
  await page.getByRole('heading', { name: 'ada' }).waitFor();
});

t('a run of 100 steps opens at its wait, and folds earlier steps and lost branches', async () => {
  const match = rows().first().getByText('{ "invoice": "inv-24" }');
  await match.waitFor();
  await page.getByText('Round 2').waitFor();
  const wait = (await subscriptions().get('ada'))?.steps[99];
  const until = await rows().first().locator('time').last().getAttribute('datetime');
  assert.is(Date.parse(String(until)), wait?.dueAtMs);
  assert.is(await rows().count(), 6);
  for (const viewport of Object.values(SIZES)) {
    await page.setViewportSize(viewport);
    const box = await rows().first().boundingBox();
    assert.ok(box !== null && box.y + box.height < viewport.height, 'you see the wait without scrolling');
  }
  for (const colorScheme of ['dark', 'light'] as const) {
    await page.emulateMedia({ colorScheme });
    await assertAccessible(page);
  }
  await lookAt(page, 'long-run', match, button('Send event'));
  await button('Show 70 earlier steps').click();
  await rows().last().getByText('open account').waitFor();
  assert.is(await page.getByText('Lost its race').count(), 0);
  await button('Show 24 lost branches').click();
  await eventually(async () => (await rows().count()) === 100);
  await lookAt(page, 'long-run-unfolded');
  await button('Hide 70 earlier steps').click();
  await button('Hide 24 lost branches').click();
  await eventually(async () => (await rows().count()) === 6);
});

t('the form leaves an open run alone, and links to it', async () => {
  await fillForm('subscriptions', 'ada', '{ "plan": "team", "months": 1 }');
  await button('Start run').click();
  await alert('already has a run, which is suspended').waitFor();
  assert.is(await page.getByRole('dialog').getByRole('checkbox').count(), 0);
  await lookAt(page, 'start-taken');
  await alert('ada').getByRole('link').click();
  await page.getByText('Round 2').waitFor();
});

t('the cancel dialogs say how many undos will run, and so many do', async () => {
  await subscriptions().start({ plan: 'team', months: 2 }, { key: 'kim' });
  await eventually(async () => (await subscriptions().get('kim'))?.steps.at(-1)?.name === 'paid');
  const listed = () => page.getByRole('list', { name: 'Steps with an undo' }).getByRole('listitem').allTextContents();
  await page.goBack();
  await button('Cancel all that match').click();
  await page.getByText(/^28 undos will run/).waitFor();
  assert.equal(await listed(), ['invoice 26 times in 2 runs', 'open account in 2 runs']);
  await page.goForward();
  await page.getByText('Round 2').waitFor();
  await button('Cancel run').click();
  await page.getByText(/^25 undos will run/).waitFor();
  assert.equal(await listed(), ['invoice 24 times', 'open account']);
  await assertAccessible(page);
  await lookAt(page, 'cancel-dialog');
  await page.getByRole('dialog').getByRole('button', { name: 'Cancel run' }).click();
  await page.locator('.run').getByText('Cancelled', { exact: true }).waitFor();
  assert.is(undone.length, 25);
});

t('the cancel dialog says which steps it could not count', async () => {
  await runsOf(served.runtime, scan).start(null, { key: 'deed' });
  await page.goto(`${served.address}#/key?key=deed`);
  await rows().first().getByText('Held until').waitFor();
  await lookAt(page, 'held-run');
  await button('Cancel run').click();
  for (const text of ['At least 2 undos will run', '1 unfinished step may', '3 older steps may'])
    await page.getByRole('dialog').getByText(text).waitFor();
});

t("the event that you send begins with its wait's match", async () => {
  await page.goto(`${served.address}#/key?key=kim`);
  await button('Send event').click();
  await page.getByRole('dialog').getByRole('button', { name: 'Send event' }).click();
  assert.equal(await subscriptions().result('kim'), { invoice: 'inv-2' });
  await fillForm('subscriptions', 'kim', '{ "plan": "team", "months": 1 }');
  await button('Start run').click();
  await alert(/which is done.*runs each key once/).waitFor();
});

t('a lost response and a double click start one job', async () => {
  await fillForm('mails', '', '');
  await page.route('**/runs.start', (route) => route.fetch().then(() => route.abort()), { times: 1 });
  await button('Start run').click();
  await alert('not responding').waitFor();
  // Both clicks come before the button is disabled.
  await page.evaluate("for (const _ of [1, 2]) document.querySelector('dialog .main').click()");
  await page.locator('.run').getByText('Done', { exact: true }).waitFor();
  await served.runtime.catchUp('mails');
  assert.equal(await served.runtime.countStates('mails', { by: 'status' }), { done: 1 });
  assert.equal(mailed.splice(0), [undefined]);
});

t('an ended job is replaced only once you have ticked the box', async () => {
  const mails = runsOf(served.runtime, mail);
  await mails.start('first', { key: 'news' });
  await mails.result('news');
  await fillForm('mails', 'news', '"second"');
  await button('Start run').dblclick();
  await page.getByLabel('Replace that run').check();
  await lookAt(page, 'start-replace');
  assert.is((await mails.get('news'))?.event?.data, 'first');
  await button('Start run').click();
  await page.getByRole('heading', { name: 'news' }).waitFor();
  await mails.result('news');
  assert.equal(mailed.splice(0), ['first', 'second']);
});

t('a read-only page says so, and offers no change of runs', async () => {
  const readOnly = await servePage({ propagator: 'log', pipelines, ensemble: { ui: { port: 0, readOnly: true } } });
  try {
    const page = await looking.at(`${readOnly.address}#/runs?pipeline=mails`);
    await page.getByText('This page is read-only').waitFor();
    await page.getByText('No run matches.').waitFor();
    assert.equal(await page.getByRole('main').getByRole('button').allTextContents(), []);
  } finally {
    await readOnly.runtime.close();
  }
});

t.run();
