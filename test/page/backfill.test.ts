/** The button "Backfill" of a kept table, in a real browser. */

import type { Page } from 'playwright-core';
import { definePipeline } from '../../plugins/streams/index.ts';
import { Service, valuesOf } from '../scenario/streams/backfill-support.ts';
import { at, numbers } from '../scenario/streams/support.ts';
import { assert } from '../support/suite.ts';
import { assertAccessible, browserSuite, lookAt, type Served, servePage } from './browser.ts';
import { Looking } from './looking.ts';

const t = browserSuite('page/backfill');
const service = new Service();
/** Stands for the deployed code. */
let rule = (value: number): number => value;

const board = definePipeline('board', (from) => {
  const values = from(numbers).mapAsync(service.call);
  values.keep({ name: 'last' });
  values.scan((sum, value) => sum + rule(value), 0, { name: 'total' }).keep({ name: 'totals' });
});

let looking: Looking;
let served: Served;
let page: Page;

t.before(async () => {
  served = await servePage({ propagator: 'log', pipelines: [board] });
  await served.runtime.publish(numbers, [at(1, 'ada', 1), at(2, 'ada', 2)]);
  await served.runtime.catchUp('board');
  looking = await Looking.begin();
  page = await looking.at(`${served.address}#/pipelines?name=board&table=totals`);
});

t.after(async () => {
  service.open();
  await looking.end();
  await served.runtime.close();
});

const tables = () => page.getByRole('region', { name: 'Kept tables' });
const dialog = () => page.getByRole('dialog', { name: 'Backfill board/totals' });
const progress = () => page.getByRole('progressbar', { name: 'Backfill' });
const open = () => tables().getByRole('button', { name: 'Backfill' }).click();
const confirm = () => dialog().getByRole('button', { name: 'Backfill' }).click();
const showsTotal = (total: number) =>
  tables()
    .getByRole('row', { name: `ada ${total}`, exact: true })
    .waitFor();

t('it lists what it replaces, shows the progress beside the old values, and outlasts a change of view', async () => {
  rule = (value) => 10 * value;
  service.close();
  await open();
  for (const line of ['values of board/totals.', 'state of step total.', 'service of step mapAsync again.'])
    await dialog().getByText(line).waitFor();
  await assertAccessible(page);
  await lookAt(page, 'backfill');
  await confirm();
  await progress().waitFor();
  await showsTotal(3);
  assert.ok(await tables().getByRole('button', { name: 'Backfill' }).isDisabled());

  await page.getByRole('link', { name: 'Pipelines' }).first().click();
  await tables().waitFor({ state: 'detached' });
  service.open();
  await page.goBack();
  await tables().getByText('Backfilled board/totals: 1 value changed.').waitFor();
  await showsTotal(30);
});

t('"Cancel" ends it with nothing changed', async () => {
  const before = await valuesOf(served.runtime, 'board/totals');
  rule = (value) => 100 * value;
  service.close();
  await open();
  await confirm();
  await progress().waitFor();
  await tables().getByRole('button', { name: 'Cancel' }).click();
  await tables().getByText('The backfill is cancelled.').waitFor();
  await progress().waitFor({ state: 'detached' });
  service.open();
  assert.equal(await valuesOf(served.runtime, 'board/totals'), before);
});

t('it shows a refusal in the form and a failure above the table, and can skip failures', async () => {
  rule = (value) => {
    if (value === 2) throw new Error('no twos');
    return value;
  };
  await open();
  const from = dialog().getByLabel('Only windows from');
  await from.fill('soon');
  await dialog().getByText('expected a time such as').waitFor();
  await from.fill('2024-01-01 12:00');
  await dialog().getByText('so leave out from').waitFor();
  assert.ok(await dialog().getByRole('button', { name: 'Backfill' }).isDisabled());
  await from.fill('');
  await confirm();
  await tables()
    .getByText(/nothing changed.*no twos/)
    .waitFor();

  await open();
  await dialog().getByLabel('Skip the events').check();
  await confirm();
  await tables().getByText('1 value changed. Skipped 1 failure.').waitFor();
  await showsTotal(1);
});

t.run();
