/** The page shows text and numbers as they are, and a screen is current or says that it is not. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { groupRootPath } from '../../core/events/topics/names.ts';
import { type Runtime, start } from '../../runtime/app/index.ts';
import { at, numbers } from '../scenario/streams/support.ts';
import { eventually } from '../support/eventually.ts';
import { assert } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { assertAccessible, browserSuite, lookAt, servePage } from './browser.ts';
import { fail, openShop, type Shop, type Tab } from './repair-shop.ts';

const t = browserSuite('page/true-screens');
let shop: Shop;
let app: Runtime;
let tab: Tab;
let client: ReturnType<Runtime['client']>;

t.before(async () => {
  shop = await openShop();
  ({ runtime: app, tab } = shop);
  client = app.client();
});

t.after(() => shop.close());

const see = (text: string | RegExp) => tab.page.getByText(text).first().waitFor();
const data = () => tab.page.getByRole('region', { name: 'Data', exact: true });

t("a znode's large number is shown as it is, and an edit keeps the line ends", async () => {
  await client.create('/exact', '{"id":9007199254740993,\r\n"a, b":[1.0,{}],\n"n":1\r\n}');
  await tab.show('tree?path=/exact');
  assert.is(
    await data().textContent(),
    '{\n  "id": 9007199254740993,\n  "a, b": [\n    1.0,\n    {}\n  ],\n  "n": 1\n}',
  );
  await tab.button('Edit').click();
  const editor = tab.page.locator('textarea');
  await editor.fill((await editor.inputValue()).replace('"n":1', '"n":2'));
  await tab.button('Save').click();
  await data().waitFor();
  assert.is(await app.get('/exact'), '{"id":9007199254740993,\r\n"a, b":[1.0,{}],\n"n":2\r\n}');
});

t('the download of a znode has its name, also with an apostrophe', async () => {
  await client.create("/ada's (1)", 'tea');
  const response = await tab.page.request.get(`${shop.address}data?path=/ada's (1)`);
  assert.is(response.headers()['content-disposition'], "attachment; filename*=UTF-8''ada%27s%20%281%29");
});

t("a kept table shows numbers as they are, and a key's timeline shows a kept value without its rank", async () => {
  await app.publish(numbers, [at(1, 'year', 2026), at(1, 'share', 0.9996)]);
  await app.catchUp('sales');
  await tab.show('pipelines?name=sales&table=last');
  for (const name of ['year 2026', 'share 0.9996']) await tab.page.getByRole('row', { name, exact: true }).waitFor();
  await tab.show('key?key=year');
  const timeline = tab.page.getByRole('region', { name: 'Timeline' });
  await timeline.locator('.what').first().waitFor();
  assert.not.match((await timeline.textContent()) ?? '', 'rankMs');
});

t('"Backfill" takes the times and ages of the command line, and no day that does not exist', async () => {
  await tab.show('pipelines?name=sales&table=last');
  await tab.dialog('Backfill');
  await tab.page.getByLabel('Only windows from').fill('2026-02-31');
  await see('found "2026-02-31"');
  const asked = tab.page.waitForRequest(
    (one) => one.url().endsWith('pipelines.backfill') && 'from' in one.postDataJSON(),
  );
  await tab.page.getByLabel('Only windows from').fill('6d');
  assert.is(Math.round((Date.now() - (await asked).postDataJSON().from.timeMs) / 86_400_000), 6);
});

t('a search finds quotes in a field, and is still there when you come back', async () => {
  const texts = ['he said "hello" twice', 'he said hello'];
  await app.publish(
    'orders',
    texts.map((text) => ({ type: 'chat', partitionkey: 'talk', data: { text } })),
  );
  await tab.show('topics?topic=orders');
  await tab.page.getByLabel('Search', { exact: true }).fill('said "hello"');
  await see(/^1 event shown, \d+ searched/);
  await tab.page.getByRole('link', { name: 'talk' }).click();
  await tab.page.getByRole('heading', { name: 'talk' }).waitFor();
  await tab.page.goBack();
  await see(/^1 event shown, \d+ searched/);
  assert.is(await tab.page.getByLabel('Search', { exact: true }).inputValue(), 'said "hello"');
});

t("a znode's screen follows its changes, and says when it is gone", async () => {
  await client.create('/moving', 'early');
  await tab.show('tree?path=/moving');
  await data().getByText('early').waitFor();
  await client.setData('/moving', 'late');
  await client.create('/moving/child');
  await data().getByText('late').waitFor();
  await tab.page.getByRole('link', { name: 'child' }).waitFor();
  for (const path of ['/moving/child', '/moving']) await client.delete(path);
  await see('This is out of date');
});

t('the list of dead letters follows new ones, writes nothing, and works during a redrive', async () => {
  await fail(app, 'first', 1);
  await tab.show('letters?pipeline=orders');
  await see('1 dead letter.');
  assert.is(await client.exists(groupRootPath('orders.redrive')), null);
  const redrive = app.pipelines.lock.claim('redrive', { pipeline: 'orders' });
  await redrive.begun;
  await fail(app, 'second', 2);
  await see('2 dead letters.').finally(redrive.release);
});

t('"Live" continues after a restart, and hidden tabs leave the connections to the one that you see', async () => {
  const config = { propagator: 'log', pipelines: [{ name: 'notes', topic: 'notes' }] };
  let served = await servePage(config);
  const context = tab.page.context();
  const hide =
    "Object.defineProperty(document, 'hidden', { value: true }); document.dispatchEvent(new Event('visibilitychange'))";
  const goLive = async (page: typeof tab.page): Promise<void> => {
    await page.goto(`${served.address}#/topics?topic=notes`);
    await Promise.all([page.waitForResponse(/events\.tail/), page.getByRole('button', { name: 'Live' }).click()]);
  };
  try {
    for (let count = 0; count < 6; count += 1) {
      const hidden = await context.newPage();
      await goLive(hidden);
      await hidden.evaluate(hide);
    }
    await goLive(tab.page);
    await served.runtime.close();
    await see('Not live');
    const following = tab.page.waitForResponse(/events\.tail/);
    served = await servePage({ ...config, ensemble: { ui: { port: Number(new URL(served.address).port) } } });
    await following;
    await eventually(
      async () => {
        await served.runtime.publish('notes', { type: 'after-restart' });
        return (await tab.page.getByRole('row', { name: 'after-restart' }).count()) > 0;
      },
      { everyMs: 500 },
    );
    assert.is(await tab.page.getByText('Not live').count(), 0);
  } finally {
    for (const page of context.pages()) if (page !== tab.page) await page.close();
    await served.runtime.close();
  }
});

t(
  'a swap of two settings shows its diff and its author, needs no restart, and warns that a restart drops it',
  async () => {
    const directory = makeTemporaryDirectory('swap');
    const file = join(directory.path, 'threadkeeper.json');
    const pipelinesWith = (...both: number[]) =>
      both.map((concurrency, index) => ({
        name: `p${index}`,
        topic: `t${index}`,
        handler: { use: 'log', threads: 0, concurrency },
      }));
    const ensemble = { replicas: 1, clientPort: 0, inMemory: true, ui: { port: 0, password: 'secret' } };
    writeFileSync(file, JSON.stringify({ ensemble, pipelines: pipelinesWith(2, 7) }));
    const ready = { address: '' };
    const runtime = await start({
      file,
      log() {},
      onReady: ({ page }) => void Object.assign(ready, { address: page }),
    });
    try {
      await tab.show('config', ready.address);
      await tab.button('Edit').click();
      await tab.page.locator('textarea').fill(JSON.stringify({ pipelines: pipelinesWith(7, 2) }));
      const apply = await tab.dialog('Plan the change', 'Apply');
      await see(`The next restart drops this change, because the process starts from ${file}`);
      assert.is(await tab.page.getByText('Needs a restart').count(), 0);
      await apply.click();
      await tab.button('Show version 2').click();
      await see('Changes since version 1');
      const cells = await tab.page
        .getByRole('region', { name: 'Changed settings' })
        .getByRole('cell')
        .allTextContents();
      assert.is(cells.join(' '), 'pipelines.p0.handler.concurrency 2 7 pipelines.p1.handler.concurrency 7 2');
      assert.match((await runtime.liveConfig.history())[0]?.author ?? '', '"anna" at ');
      assert.is((await runtime.liveConfig.planRollback(1)).warnings, undefined);
    } finally {
      await runtime.close();
      directory.remove();
    }
  },
);

t("a znode's history lists its values in pages, and puts an old one back, byte for byte", async () => {
  const bytes = Buffer.from([0xff, 0, 13, 10]);
  await client.create('/versions', bytes);
  for (let version = 1; version <= 11; version += 1) await client.setData('/versions', `value ${version}`);
  await tab.show('tree?path=/versions');
  await tab.page.getByText('History', { exact: true }).press('Enter');
  await tab.page.getByRole('row', { name: /^11 .* value 11 current$/ }).waitFor();
  await assertAccessible(tab.page);
  await lookAt(tab.page, 'znode-history');
  await tab.button('Older').click();
  await tab.page.getByRole('row', { name: /^0 / }).getByRole('button', { name: 'Restore' }).click();
  await tab.page.getByRole('dialog').getByRole('button', { name: 'Restore' }).click();
  await tab.page.getByRole('row', { name: /^12 .* current$/ }).waitFor();
  assert.equal((await client.getData('/versions')).data, bytes);
});

t.run();
