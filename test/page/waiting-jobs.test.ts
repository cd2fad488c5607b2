/** The page shows, counts and cancels every job that waits: in the store, unread in its topic, or behind another job of its key. */

import { defineJob, runsOf } from '../../plugins/workflow/index.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { eventually } from '../support/eventually.ts';
import { assert } from '../support/suite.ts';
import { browserSuite, type Served, servePage } from './browser.ts';
import { Looking } from './looking.ts';
import { Tab } from './repair-shop.ts';

const t = browserSuite('page/waiting-jobs');
/** By queue: the data of each job that has begun. */
const begun: Record<string, unknown[]> = { backlog: [], files: [], paused: [], quiet: [] };
const firstFile = Promise.withResolvers<void>();

/** The worker of `backlog` handles a start only once `readUpTo` has reached its number. */
const reading = { upTo: 0, raised: Promise.withResolvers<void>() };
function readUpTo(number: number): void {
  reading.raised.resolve();
  Object.assign(reading, { upTo: number, raised: Promise.withResolvers() });
}
async function validate(value: unknown) {
  while (Number(value) >= reading.upTo) await reading.raised.promise;
  return { value };
}

function queueOf(name: string, more: object = {}) {
  return defineJob({
    name,
    ...more,
    async run({ data }) {
      begun[name]?.push(data);
      if (data === 'first') await firstFile.promise;
    },
  });
}

let looking: Looking;
let served: Served;
let app: Runtime;
let tab: Tab;

t.before(async () => {
  const input = { '~standard': { version: 1, vendor: 'test', validate } };
  const jobs = [queueOf('quiet'), queueOf('backlog', { input }), queueOf('files'), queueOf('paused')];
  const pipelines = jobs.map((handler) => ({ name: handler.name, topic: handler.name, handler }));
  served = await servePage({ propagator: 'log', pipelines });
  app = served.runtime;
  looking = await Looking.begin();
  tab = new Tab(await looking.at(served.address, { locale: 'en-US' }), served.address);
});

t.after(async () => {
  readUpTo(Infinity);
  firstFile.resolve();
  await looking.end();
  await app.close();
});

const handleOf = (name: string) => runsOf(app, queueOf(name));
const see = (text: string | RegExp) => tab.page.getByText(text).first().waitFor();
const tile = (name: string) => tab.page.getByRole('link', { name, exact: true }).waitFor();
const startAll = (name: string, count: number, keyOf: (at: number) => string) =>
  Promise.all(Array.from({ length: count }, (_, at) => handleOf(name).start(at, { key: keyOf(at) })));

/** The keys on all pages of the list that is shown. */
async function listedKeys(): Promise<string[]> {
  const keys: string[] = [];
  for (let number = 1; ; number += 1) {
    await tab.page.getByText(`Page ${number}`, { exact: true }).waitFor();
    keys.push(...(await tab.page.locator('td .key-link').allTextContents()));
    if (await tab.button('Next').isDisabled()) return keys;
    await tab.button('Next').click();
  }
}

t('the screen stays with its queue when another gets its first job, and its pause names that queue', async () => {
  await tab.show('runs');
  await eventually(async () => (await tab.page.getByLabel('Pipeline').inputValue()) === 'quiet');
  await handleOf('files').result((await handleOf('files').start('warm-up')).key);
  // The queue with runs now heads the choices.
  await tab.page
    .getByLabel('Pipeline')
    .locator('option:first-child', { hasText: 'files' })
    .waitFor({ state: 'attached' });
  assert.is(await tab.page.getByLabel('Pipeline').inputValue(), 'quiet');
  await tab.button('Pause queue quiet').click();
  await tab.button('Resume queue quiet').waitFor();
  assert.equal([await handleOf('quiet').isPaused(), await handleOf('files').isPaused()], [true, false]);
});

t('"Cancel all" covers a backlog that the worker still reads, and spares a job from after the count', async () => {
  const jobs = handleOf('backlog');
  const stored = async () => (await app.countStates('backlog', { by: 'status' })).running ?? 0;
  await jobs.pause();
  await startAll('backlog', 5000, (at) => `job-${at}`);
  await tab.show('runs?pipeline=backlog');
  const confirm = await tab.dialog('Cancel all that match', 'Cancel 5,000 runs');
  await confirm.waitFor();
  await jobs.start(-1, { key: 'later' });
  readUpTo(1000);
  await eventually(async () => (await stored()) >= 500);
  await Promise.all([tab.page.waitForRequest(/runs\.cancel/), confirm.click()]);
  readUpTo(Infinity);
  await see(/of 5,000 runs cancelled/);
  await tab.settle();
  await jobs.resume();
  await jobs.result('later');
  await eventually(async () => (await stored()) === 0);
  assert.equal(
    [begun.backlog?.length, await app.countStates('backlog', { by: 'status' })],
    [1, { cancelled: 5000, done: 1 }],
  );
  await see('5,000 of 5,000 runs cancelled');
});

t('a start that waits behind the running job of its key is shown, counted and cancelled', async () => {
  const files = handleOf('files');
  await files.start('first', { key: 'f-1' });
  await eventually(() => begun.files?.includes('first'));
  for (const [data, buttons] of [
    ['second', ['Cancel all that match', 'Cancel 1 run']],
    ['third', ['Cancel run']],
  ] as const) {
    await files.start(data, { key: 'f-1' });
    await files.pause();
    await tab.show('runs?pipeline=files&phase=waiting');
    await tab.page.getByRole('row', { name: new RegExp(`f-1 "${data}" Waiting`) }).waitFor();
    await tile('Waiting 1');
    await (await tab.dialog(buttons[0], buttons[1])).click();
    await tab.page.locator('.tiles a', { hasText: 'Waiting 0' }).waitFor();
  }
  firstFile.resolve();
  await files.resume();
  await files.result('f-1');
  await app.catchUp('files');
  assert.equal([begun.files, (await files.get('f-1'))?.phase], [['warm-up', 'first'], 'done']);
});

t('a paused pipeline lists and counts each job that waits, and none once you have cancelled them', async () => {
  const jobs = handleOf('paused');
  await jobs.pause();
  await startAll('paused', 100, (at) => `old/${at}`);
  await eventually(async () => (await app.countStates('paused', { by: 'status' })).running === 100);
  await app.pause('paused');
  await startAll('paused', 120, (at) => `new/${at}`);
  for (const order of ['', 'key', 'reverse']) {
    await tab.show(`runs?pipeline=paused&phase=waiting&order=${order}`);
    await tile('Waiting 220');
    const keys = await listedKeys();
    assert.equal([keys.length, new Set(keys).size], [220, 220], `in the order "${order}"`);
    if (order !== '') assert.equal(order === 'key' ? keys : keys.toReversed(), keys.toSorted());
  }
  await tab.show('runs?pipeline=paused&prefix=new/');
  await tile('Waiting 120');

  await (await tab.dialog('Cancel run')).click();
  await tile('Waiting 119');
  await tab.show('runs?pipeline=paused');
  await (await tab.dialog('Cancel all that match', 'Cancel 219 runs')).click();
  await see('219 more get their cancels');
  await tab.page.keyboard.press('Escape');
  for (const name of ['Waiting 0', 'Cancelled 220']) await tile(name);
  const { waiting, cancelled } = await jobs.counts();
  assert.equal({ waiting, cancelled }, { waiting: 0, cancelled: 220 });
  await jobs.resume();
  await jobs.result((await jobs.start('later')).key);
  await app.catchUp('paused');
  assert.equal(
    [begun.paused, await app.countStates('paused', { by: 'status' })],
    [['later'], { cancelled: 220, done: 1 }],
  );
});

t.run();
