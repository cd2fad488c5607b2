/** A list on the page has each thing once, and has no holes. */

import { readFileSync } from 'node:fs';
import { definePipeline } from '../../plugins/streams/index.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { eventually } from '../support/eventually.ts';
import { assert } from '../support/suite.ts';
import { assertAccessible, browserSuite, lookAt } from './browser.ts';
import { openShop, type Shop, type Tab } from './repair-shop.ts';

const t = browserSuite('page/whole-lists');
const visits = definePipeline('visits', (from) =>
  from('clicks')
    .filter((data) => data !== 'robot')
    .scan((count) => count + 1, 0)
    .keep(),
);
const shapes = definePipeline('shapes', (from) => from('shaped').keep());
function decline({ data }: { readonly data?: unknown }): void {
  throw new Error(data === 'late' ? 'Gateway Timeout' : 'Card Declined');
}
let shop: Shop;
let app: Runtime;
let tab: Tab;

t.before(async () => {
  shop = await openShop([
    visits,
    shapes,
    { name: 'notes', topic: 'notes', propagator: { use: 'log', options: { partitions: 3 } } },
    { name: 'imported', topic: 'imported' },
    ...['cards', 'fees'].map((name) => ({ name, topic: name, handler: { use: decline, retry: { attempts: 1 } } })),
  ]);
  ({ runtime: app, tab } = shop);
});

t.after(() => shop.close());

const see = (text: string | RegExp) => tab.page.getByText(text).first().waitFor();
const excerpts = () => tab.page.locator('.events-table .excerpt').allTextContents();
const openLetters = async (pipeline: string) => (await app.statusOf(pipeline)).work.failed;

async function failMany(pipeline: string, count: number): Promise<void> {
  const before = await openLetters(pipeline);
  const events = Array.from({ length: count }, (_, at) => ({
    type: 'charge',
    partitionkey: `other-${at}`,
    data: at % 3 === 0 ? 'late' : at,
  }));
  await app.publish(pipeline, events);
  await eventually(async () => (await openLetters(pipeline)) === before + count);
}

t("an event that changes a stream's value has one entry in the timeline, in the order of the events", async () => {
  await app.publish(
    'clicks',
    ['a', 'robot', 'b'].map((data) => ({ type: 'click', id: data, partitionkey: 'ada', data })),
  );
  await app.catchUp('visits');
  const entries = await app.timeline('ada');
  assert.equal(
    entries.map(({ event, state }) => [event.id, event.offset, (state as { value: number } | undefined)?.value]),
    [
      ['a', 0, 1],
      ['robot', 1, undefined],
      ['b', 2, 2],
    ],
  );
  await tab.show('key?key=ada');
  await tab.page.getByRole('link', { name: 'View event' }).first().waitFor();
  assert.is(await tab.page.locator('.timeline .entry').count(), 3);
});

t('"Live" also shows the events that are stored between its search and its stream', async () => {
  const publish = (...all: string[]) =>
    app.publish(
      'notes',
      all.map((data) => ({ type: 'note', partitionkey: data, data })),
    );
  await publish('before');
  await tab.show('topics?topic=notes');
  await see('1 event shown');
  await tab.page.route(/events\.tail/, (route) => publish('gap-1', 'gap-2', 'gap-3').then(() => route.continue()), {
    times: 1,
  });
  const opened = tab.page.waitForResponse(/events\.tail/);
  await tab.button('Live').click();
  await opened;
  await publish('after');
  await see('5 events shown');
  assert.equal((await excerpts()).sort(), ['after', 'before', 'gap-1', 'gap-2', 'gap-3']);
});

t('a search finds JSON as the page shows it', async () => {
  await app.publish(
    'notes',
    [42.5, 7].map((amount) => ({ type: `paid.${amount}`, data: { amount, tags: ['a', 'b'] } })),
  );
  for (const search of ['"amount": 42.5', '"amount": 42.5,\n  "tags": [ "a"', '"type": "paid.42.5"']) {
    await tab.show(`topics?topic=notes&search=${encodeURIComponent(search)}`);
    await see('1 event shown');
    assert.equal(await excerpts(), ['{"amount":42.5,"tags":["a","b"]}']);
  }
});

t('"Start at" says that it goes by the time at which imported events were stored', async () => {
  await app.publish('imported', { type: 'old', time: '2020-05-01T10:00:00Z', data: 'old' });
  await tab.show('topics?topic=imported');
  await tab.page.getByLabel('Start at').selectOption('Time stored');
  await tab.page.getByLabel('Stored until').fill('2020-06-01T00:00');
  await see('No event was stored until then');
  await tab.page.getByLabel('Stored until').fill(`${new Date().getFullYear() + 2}-01-01T00:00`);
  await see('1 event shown');
});

t("a key's screen has its dead letter behind 1,500 newer ones, and can discard it", async () => {
  await app.publish('cards', { type: 'charge', partitionkey: 'first', data: 0 });
  await eventually(async () => (await openLetters('cards')) === 1);
  await failMany('cards', 1500);
  await tab.show('key?key=first');
  await tab.page.locator('.heading').getByText('1 dead letter').waitFor();
  await (await tab.dialog('Discard')).click();
  await tab.page.locator('.heading').getByText('Idle').waitFor();
  assert.is(await openLetters('cards'), 1500);
});

t('dead letters are counted by pipeline and by error, and their search ignores case', async () => {
  await failMany('fees', 30);
  await tab.show('letters?pipeline=fees');
  await tab.page.getByRole('option', { name: 'fees (30)' }).waitFor({ state: 'attached' });
  const causes = tab.page.getByRole('list', { name: 'Most frequent errors' });
  await causes.waitFor();
  assert.equal(await causes.getByRole('listitem').allTextContents(), ['20Card Declined', '10Gateway Timeout']);
  await assertAccessible(tab.page);
  await lookAt(tab.page, 'letters', causes);
  await tab.page.getByRole('searchbox', { name: 'Search', exact: true }).fill('gateway TIMEOUT');
  await see('10 dead letters.');
  const discard = await tab.dialog('Discard all', 'Discard');
  await discard.click();
  await discard.waitFor({ state: 'detached' });
  assert.equal(
    new Set((await app.deadLetters('fees')).map(({ cause }) => /Card|Gateway/.exec(cause.message)?.[0])),
    new Set(['Card']),
  );
});

t('after all dead letters are repaired, the pipeline is healthy, and one new failure counts as one', async () => {
  await failMany('fees', 300);
  await tab.show('letters?pipeline=fees');
  const discard = await tab.dialog('Discard all', 'Discard');
  await discard.click();
  await discard.waitFor({ state: 'detached' });
  // The findings would quote these counts once they are half a minute old.
  const counted = async () => {
    const { signs } = await app.statusOf('fees');
    return { attempts: signs?.streaks?.[0]?.attempts ?? 0, failed: signs?.failures?.latest.failed ?? 0 };
  };
  assert.equal(await counted(), { attempts: 0, failed: 0 });
  await tab.show('pipelines?name=fees');
  await tab.page
    .locator('.heading')
    .getByText(/^(Idle|Running)$/)
    .waitFor();
  await failMany('fees', 1);
  await see('1 event has failed permanently');
  assert.equal(await counted(), { attempts: 1, failed: 1 });
});

t('a stream needs no more attention once the values that it has set aside are discarded', async () => {
  await app.publish(
    'clicks',
    Array.from({ length: 20 }, () => ({ type: 'click', data: 'without a key' })),
  );
  await eventually(async () => (await openLetters('visits')) === 20);
  await tab.show('pipelines?name=visits&tab=failed');
  await see('has discarded 20 of');
  const discard = await tab.dialog('Discard all', 'Discard');
  await discard.click();
  await tab.page
    .locator('.heading')
    .getByText(/^(Idle|Running)$/)
    .waitFor();
  assert.equal(
    (await app.status()).findings?.filter(({ pipeline }) => pipeline === 'visits'),
    [],
  );
});

t('the fields "a.b" and a: { b } get a column each, in the table and in its export', async () => {
  const data = { 'a.b': 1, a: { b: 2 }, 'c.d': 3, key: 4, value: { key: 5 } };
  await app.publish('shaped', { type: 'shape', partitionkey: 'k', data });
  await app.catchUp('shapes');
  await tab.show('pipelines?name=shapes');
  const downloaded = tab.page.waitForEvent('download');
  await tab.button('Download CSV').click();
  const csv = readFileSync(await (await downloaded).path(), 'utf8');
  assert.is(csv, '\ufeffkey,"""a.b""",a.b,c.d,value.value.key,value.key\nk,1,2,3,4,5\n');
  await tab.page.getByRole('row', { name: 'k 1 2 3 4 5' }).waitFor();
});

t.run();
