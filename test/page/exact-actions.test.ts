/** A change on the page has the target that you saw, covers what it has announced, counts once, and asks before it does harm. */

import { defineZnode } from 'threadkeeper';
import { definePipeline } from '../../plugins/streams/index.ts';
import { defineJob, runsOf } from '../../plugins/workflow/index.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { at, numbers, SUM, TEN_SECONDS, topicOf } from '../scenario/streams/support.ts';
import { eventually } from '../support/eventually.ts';
import { assert } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { assertAccessible, browserSuite, lookAt, servePage } from './browser.ts';
import { broken, fail, lettersOf, mail, mailed, openShop, type Shop, type Tab } from './repair-shop.ts';

const t = browserSuite('page/exact-actions');
const readings = topicOf<number>('readings');
const windows = definePipeline('windows', (from) =>
  from(readings)
    .tap(() => {
      if (broken.has('readings')) throw new Error('it is broken');
    })
    .window(TEN_SECONDS)
    .aggregate(SUM)
    .to('sums'),
);
let shop: Shop;
let app: Runtime;
let tab: Tab;

t.before(async () => {
  shop = await openShop([windows]);
  ({ runtime: app, tab } = shop);
});

t.after(() => shop.close());

const keysOf = (prefix: string) =>
  lettersOf(app, prefix)
    .map(({ partitionkey }) => partitionkey)
    .sort();
const see = (text: string | RegExp) => tab.page.getByText(text).first().waitFor();
const letter = (key: string) => tab.page.locator('.letters li', { hasText: key });

async function showLetters(type: string, keys: readonly string[]): Promise<void> {
  for (const key of keys) await fail(app, key, 'first', type);
  await tab.show(`letters?pipeline=orders&type=${type}`);
  await see(`${keys.length} dead letters.`);
}

t('of three letters with the same id, "Discard" removes the one that you have opened', async () => {
  await showLetters('same', ['same-a', 'same-b', 'same-c']);
  await letter('same-b').locator('summary').click();
  await letter('same-b').getByRole('button', { name: 'Discard' }).dblclick();
  await see('2 dead letters.');
  assert.equal(keysOf('same'), ['same-a', 'same-c']);
});

t('the editor of a letter closes once you have sent it, and does not move on to the next', async () => {
  await showLetters('edit', ['edit-a', 'edit-b']);
  await tab.page.locator('.letters summary').first().click();
  await tab.button('Edit').click();
  const [, key = ''] = /(edit-.)"/.exec(await tab.page.locator('textarea').inputValue()) ?? [];
  await tab.button('Send to orders').click();
  await see('1 dead letter.');
  assert.is(await tab.page.locator('textarea').count(), 0);
  await app.catchUp('orders');
  assert.equal([await app.stateOf('orders', key), keysOf('edit').length], [['first'], 1]);
});

t('"Discard all" covers the listed letters, and none that arrives before you confirm', async () => {
  await showLetters('all', ['all-a', 'all-b', 'all-c', 'all-d']);
  const confirm = await tab.dialog('Discard all', 'Discard');
  const later = ['all-e', 'all-f', 'all-g', 'all-h'];
  for (const key of later) await fail(app, key, 'later', 'all');
  await see('8 dead letters.');
  await see('removes 4 events');
  await confirm.click();
  await confirm.waitFor({ state: 'detached' });
  assert.equal(keysOf('all'), later);
});

t('a long discard shows its progress, stops when you ask, and then continues with the rest', async () => {
  broken.add('long');
  await app.publish(
    'orders',
    Array.from({ length: 250 }, (_, data) => ({ type: 'long', partitionkey: 'long', data })),
  );
  await eventually(() => keysOf('long').length === 250);
  await tab.show('letters?pipeline=orders&type=long');
  const confirm = await tab.dialog('Discard all', 'Discard');
  await tab.page.route(
    /letters\.discard/,
    (route) =>
      tab
        .button('Stop')
        .click()
        .then(() => route.continue()),
    { times: 1 },
  );
  await confirm.click();
  await see('100 of 250 dead letters discarded.');
  await confirm.click({ trial: true });
  assert.is(keysOf('long').length, 150);
  assert.is(await tab.page.getByRole('progressbar', { name: 'Done' }).getAttribute('value'), '100');
  await assertAccessible(tab.page);
  await lookAt(tab.page, 'long-discard', confirm);
  await confirm.press('Enter');
  await confirm.waitFor({ state: 'detached' });
  assert.equal(keysOf('long'), []);
});

t('"Erase" works in an app with a named table', async () => {
  await app.publish(numbers, [at(1, 'ada', 1), at(1, 'bob', 2)]);
  await app.catchUp('sales');
  await tab.show('key?key=ada');
  const confirm = await tab.dialog('Erase', 'Erase permanently');
  await confirm.click();
  await confirm.waitFor({ state: 'detached' });
  assert.equal([await app.stateOf('sales/totals', 'ada'), await app.stateOf('sales/totals', 'bob')], [undefined, 2]);
});

t('the finding about a new table leads to that table', async () => {
  const directory = makeTemporaryDirectory('new-table');
  const deploy = (names: readonly string[]) => {
    const board = definePipeline('board', (from) => {
      const values = from(numbers).mapAsync(async (value) => value);
      for (const name of names) values.keep({ name });
    });
    return servePage({ ensemble: { inMemory: false, dataDir: directory.path }, propagator: 'log', pipelines: [board] });
  };
  const first = await deploy(['old']);
  await first.runtime.publish(numbers, at(1, 'ada', 1));
  await first.runtime.catchUp('board');
  await first.runtime.close();
  const { runtime, address } = await deploy(['old', 'new']);
  try {
    await runtime.publish(numbers, at(2, 'bob', 1));
    await runtime.catchUp('board');
    await tab.show('pipelines', address);
    await tab.page.getByRole('list', { name: 'Problems' }).getByRole('link').first().click();
    await (await tab.dialog('Backfill')).click();
    await see('Backfilled board/new');
    assert.is(await runtime.stateOf('board/new', 'ada'), 1);
  } finally {
    await runtime.close();
    directory.remove();
  }
});

t('a deletion asks again if its znode has got more children, and then deletes what it has listed', async () => {
  const client = app.client();
  for (const path of ['/tree', '/tree/a']) await client.create(path);
  await tab.show('tree?path=/tree');
  const confirm = await tab.dialog('Delete');
  await see('with 1 znode below it');
  for (const path of ['/tree/b', '/tree/c', '/tree/a/d']) await client.create(path);
  await confirm.click();
  await see('Nothing was deleted');
  await see('with 4 znodes below it');
  assert.is((await client.getChildren('/tree')).children.length, 3);
  await lookAt(tab.page, 'delete-znode', confirm);
  await confirm.click();
  await confirm.waitFor({ state: 'detached' });
  assert.is(await client.exists('/tree'), null);
});

t(
  'jobs that you start while their pipeline is paused are listed, and "Cancel all" keeps them from running',
  async () => {
    const mails = runsOf(app, mail);
    await tab.show('pipelines?name=mail');
    await tab.button('Pause').click();
    await tab.button('Resume').waitFor();
    for (const key of ['a', 'b', 'c']) await mails.start(undefined, { key });
    await tab.show('runs?pipeline=mail');
    await tab.button('Cancel run').nth(2).waitFor();
    const confirm = await tab.dialog('Cancel all that match', 'Cancel 3 runs');
    await confirm.waitFor();
    await mails.start(undefined, { key: 'later' });
    await confirm.click();
    await see('3 more get their cancels');
    await app.resume('mail');
    await mails.result('later');
    await app.catchUp('mail');
    assert.equal([mailed, await app.countStates('mail', { by: 'status' })], [['later'], { cancelled: 3, done: 1 }]);
  },
);

t(
  'on a topic in memory, a publish counts once, and its repeat after a restart waits until you have checked',
  async () => {
    const handled: unknown[] = [];
    const pipelines = [{ name: 'notes', topic: 'notes', propagator: 'memory', handler: () => void handled.push(1) }];
    let served = await servePage({ pipelines });
    const publishUnanswered = async () => {
      await tab.show('topics?topic=notes', served.address);
      const button = await tab.dialog('Publish event', 'Publish');
      await tab.page.getByLabel('Type', { exact: true }).fill('note');
      await tab.loseNextResponse();
      await button.click();
      await tab.page.getByRole('dialog').getByText('not responding').waitFor();
      return button;
    };
    try {
      await (await publishUnanswered()).click();
      await see('Published 1 event');
      const button = await publishUnanswered();
      await served.runtime.close();
      served = await servePage({ pipelines, ensemble: { ui: { port: Number(new URL(served.address).port) } } });
      await button.click();
      await see('the first attempt may have worked');
      assert.is(handled.length, 2);
      await tab.page.getByRole('checkbox', { name: 'I have checked' }).check();
      await button.click();
      await eventually(() => handled.length === 3);
    } finally {
      await served.runtime.close();
    }
  },
);

t('"Cancel all" covers the backlog of a running queue', async () => {
  let open = (): void => {};
  const opened = new Promise<void>((resolve) => (open = resolve));
  const ran: string[] = [];
  const slow = defineJob({ name: 'slow', concurrency: 1, run: (_, { key }) => opened.then(() => void ran.push(key)) });
  const { runtime, address } = await servePage({
    propagator: 'log',
    pipelines: [{ name: 'slow', topic: 'slow', handler: slow }],
  });
  try {
    const jobs = runsOf(runtime, slow);
    await Promise.all(Array.from({ length: 600 }, (_, index) => jobs.start(undefined, { key: `job-${index}` })));
    await tab.show('runs?pipeline=slow', address);
    await (await tab.dialog('Cancel all that match', 'Cancel 600 runs')).click();
    await see('600 of 600 runs cancelled');
    open();
    await eventually(async () => (await runtime.countStates('slow', { by: 'status' })).cancelled === 600);
    assert.ok(ran.length <= 1, `${ran.length} jobs have run`);
  } finally {
    open();
    await runtime.close();
  }
});

t("a value that the znode's schema refuses is saved only after a warning", async () => {
  const validate = (value: unknown) =>
    typeof value === 'number' ? { value } : { issues: [{ message: 'not a number' }] };
  const limit = defineZnode('/limit', { '~standard': { version: 1, vendor: 'test', validate } });
  await app.set(limit, 5);
  await tab.show('tree?path=/limit');
  await tab.button('Edit').click();
  await tab.page.locator('textarea').fill('"five"');
  await tab.button('Save').click();
  await see(/schema of \/limit refuses this value.*not a number/);
  await assertAccessible(tab.page);
  await lookAt(tab.page, 'are-you-sure', tab.button('Save anyway'));
  await tab.page.keyboard.press('Escape');
  await tab.button('Save').click({ trial: true });
  assert.is(await app.get('/limit'), '5');
  await (await tab.dialog('Save', 'Save anyway')).click();
  await eventually(async () => (await app.get('/limit')) === '"five"');
  assert.is(await app.get(limit), 5);
  await see('Its readers refuse this value');
});

t("an ACL that locks out the app, and a deletion of the runtime's znodes, come with a warning", async () => {
  const client = app.client();
  await client.create('/open', 'text');
  await tab.show('tree?path=/open');
  await tab.button('Edit ACL').click();
  await tab.page.locator('textarea').fill('digest:bob:hash:cdrwa');
  await tab.button('Save ACL').click();
  await see(/locks the page and the app out of \/open: they can no longer read it.*change this ACL back/);
  assert.is((await client.getAcl('/open')).stat.aversion, 0);
  await tab.show('tree?path=/threadkeeper');
  await tab.dialog('Delete');
  await see('/threadkeeper belongs to Threadkeeper itself');
});

t('a redrive that may be late asks first, and its warning stays when the letter is gone', async () => {
  broken.add('readings');
  await app.publish(readings, at(1, 'ada', 1));
  await app.catchUp('windows');
  broken.delete('readings');
  await app.publish(readings, [at(30, 'ada', 1), at(60, 'ada', 1)]);
  await app.catchUp('windows');
  await tab.show('letters?pipeline=windows');
  await tab.page.locator('.letters summary').click();
  const confirm = await tab.dialog('Redrive', 'Redrive anyway');
  await tab.page.getByRole('dialog').getByText(/late/).waitFor();
  assert.is(app.pipelines.deadLetters('windows').length, 1);
  await confirm.click();
  await tab.page.locator('.warned').getByText(/late/).waitFor();
  await tab.button('Dismiss').click();
});

t.run();
