/** Changes made on the page, also under concurrent changes, and while the process is away. */

import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Page } from 'playwright-core';
import { defineHandler } from 'threadkeeper/plugin';
import { eventually } from '../support/eventually.ts';
import { assert } from '../support/suite.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from '../support/temporary-directory.ts';
import { browserSuite, type Served, servePage } from './browser.ts';
import { Looking } from './looking.ts';

const changes = browserSuite('page/changes');

const PASSWORD = 'open sesame';
/** A handler that fails until the file exists. */
const FUSSY = `
import { existsSync } from 'node:fs';
import { defineHandler } from 'threadkeeper/plugin';
export default defineHandler({
  name: 'fussy',
  create: () => ({
    handle: ({ id }) => {
      if (!existsSync(new URL('ready', import.meta.url))) throw new Error('not ready for ' + id);
      return { znodes: [{ type: 'put', path: '/handled/' + id, data: 'yes' }] };
    },
  }),
});
`;

let looking: Looking;
let served: Served;
let temporary: TemporaryDirectory;
let directory: string;

changes.before(async () => {
  temporary = makeTemporaryDirectory('page');
  directory = temporary.path;
  writeFileSync(join(directory, 'fussy.mjs'), FUSSY);
  mkdirSync(join(directory, 'node_modules'));
  symlinkSync(fileURLToPath(new URL('../../..', import.meta.url)), join(directory, 'node_modules/threadkeeper'));
  served = await servePage({
    ensemble: { inMemory: false, dataDir: join(directory, 'data'), ui: { port: 0, password: PASSWORD } },
    znodes: { '/config': 'initial' },
    pipelines: [
      {
        name: 'orders',
        topic: 'orders',
        propagator: { use: 'log' },
        handler: { use: join(directory, 'fussy.mjs'), threads: 0, retry: { attempts: 1 } },
      },
    ],
  });
  looking = await Looking.begin();
});

changes.after(async () => {
  await looking.end();
  await served.runtime.close();
  temporary.remove();
});

async function open(view: string): Promise<Page> {
  const httpCredentials = { username: 'anna', password: PASSWORD };
  return await looking.at(`${served.address}#/${view}`, { httpCredentials });
}

changes('a znode that somebody changes meanwhile is not overwritten unseen', async () => {
  const client = served.runtime.client();
  const page = await open('tree?path=/config');
  await page.getByRole('button', { name: 'Edit', exact: true }).click();
  await page.getByRole('textbox', { name: 'Data of /config' }).fill('mine');
  await client.setData('/config', 'theirs');
  await page.getByRole('button', { name: 'Save' }).click();
  await page.getByRole('region', { name: 'Current data' }).getByText('theirs').waitFor();
  assert.is(String((await client.getData('/config')).data), 'theirs');
  await page.getByRole('button', { name: 'Save' }).click();
  await eventually(async () => String((await client.getData('/config')).data) === 'mine');
  await page.context().close();
});

changes('the slider shows a znode as it was, and what has changed since', async () => {
  const client = served.runtime.client();
  const path = await client.create('/past', 'early');
  const { stat } = await client.getData(path);
  // Another txn, so that there is a moment between both.
  await eventually(async () => (await client.setData(path, 'late')).mtime > stat.mtime + 10);
  const page = await open(`tree?path=/past&at=${stat.mtime + 1}`);
  await page.getByRole('region', { name: 'Data' }).getByText('early').waitFor();
  await page.getByRole('region', { name: 'What has changed' }).getByRole('link', { name: '/past' }).waitFor();
  await page.getByRole('link', { name: 'Back to now' }).click();
  await page.getByRole('region', { name: 'Data' }).getByText('late').waitFor();
  await page.context().close();
});

changes('dead letters are found by their cause, and redriven or discarded', async () => {
  const events = ['a', 'b', 'c'].map((id) => ({ type: 'order', id, source: '/shop', data: id }));
  await served.runtime.publish('orders', events);
  await eventually(() => served.runtime.pipelines.deadLetters('orders').length === 3);
  const page = await open('letters?pipeline=orders');
  await page.getByText('3 dead letters.').waitFor();
  await page.getByRole('searchbox', { name: 'Search', exact: true }).fill('for b');
  await page.getByText('1 dead letter.').waitFor();
  await page.getByRole('button', { name: 'Discard all' }).click();
  await page.getByRole('dialog').getByRole('button', { name: 'Discard' }).click();
  await page.getByText('0 dead letters.').waitFor();
  await page.getByRole('searchbox', { name: 'Search', exact: true }).fill('');
  await page.getByText('2 dead letters.').waitFor();
  writeFileSync(join(directory, 'ready'), '');
  await page.getByRole('button', { name: 'Redrive all' }).click();
  await page.getByRole('dialog').getByRole('button', { name: 'Redrive' }).click();
  const client = served.runtime.client();
  const handled = async (): Promise<readonly string[]> =>
    (await client.exists('/handled')) === null ? [] : (await client.getChildren('/handled')).children;
  await eventually(async () => (await handled()).length === 2);
  assert.equal((await handled()).toSorted(), ['a~r1', 'c~r1']);
  await page.context().close();
});

changes('a group goes on where it is sent', async () => {
  const consumer = await served.runtime.consumer('orders', { group: 'billing', from: 'end', ack: 'manual' });
  await eventually(() => consumer.partitions.length === 1);
  assert.is(consumer.lag, 0);
  const page = await open('groups?topic=orders&group=billing');
  await page.getByRole('button', { name: 'Reset offsets' }).click();
  await page.getByRole('dialog').getByRole('button', { name: 'Reset' }).click();
  await eventually(() => consumer.lag >= 3);
  await consumer.close();
  await page.context().close();
});

changes('a pipeline with state goes back only once you tick the box that the refusal names', async () => {
  const counter = defineHandler({
    name: 'counter',
    state: true,
    create: () => ({ handle: (_, { state }) => ({ state: Number(state ?? 0) + 1 }) }),
  });
  const { runtime, address } = await servePage({
    ensemble: { inMemory: false, dataDir: join(directory, 'counter') },
    pipelines: [
      { name: 'counter', topic: 'clicks', propagator: { use: 'log' }, handler: { use: counter, threads: 0 } },
    ],
  });
  try {
    await runtime.publish('clicks', { type: 'click', partitionkey: 'ada' });
    await runtime.catchUp('counter');
    const page = await looking.at(`${address}#/groups?topic=clicks&group=counter`);
    await page.getByRole('button', { name: 'Reset offsets' }).click();
    const dialog = page.getByRole('dialog');
    await dialog.getByRole('button', { name: 'Reset' }).click();
    await dialog.getByText(/counter was not moved.*--keep-state/).waitFor();
    await dialog.getByRole('checkbox', { name: '--keep-state' }).check();
    await dialog.getByRole('button', { name: 'Reset' }).click();
    await eventually(async () => (await runtime.stateOf('counter', 'ada')) === 2);
    await page.context().close();
  } finally {
    await runtime.close();
  }
});

changes('a configuration is planned, applied and taken back', async () => {
  const page = await open('config');
  await page.getByRole('button', { name: 'Edit' }).click();
  const sections = page.getByRole('textbox', { name: 'Sections' });
  const said = JSON.parse(await sections.inputValue());
  await sections.fill(JSON.stringify({ ...said, pipelines: [...said.pipelines, { name: 'more', topic: 'more' }] }));
  await page.getByRole('button', { name: 'Plan the change' }).click();
  await page.getByRole('dialog').getByText('add pipeline: more').waitFor();
  await page.getByRole('dialog').getByRole('button', { name: 'Apply' }).click();
  await eventually(() => served.runtime.pipelines.config.pipelines.length === 2);
  await page.getByRole('button', { name: 'Roll back to version 1' }).click();
  await page.getByRole('dialog').getByRole('button', { name: 'Apply' }).click();
  await eventually(() => served.runtime.pipelines.config.pipelines.length === 1);
  await page.context().close();
});

changes('a page that is left open says when the process is gone, and goes on when it is back', async () => {
  const first = await servePage();
  const page = await looking.at(`${first.address}#/overview`);
  await page.getByText('1 of 1 replicas serving').waitFor();
  await first.runtime.close();
  await page.getByText('the process is not responding').waitFor();
  const second = await servePage({ ensemble: { ui: { port: Number(new URL(first.address).port) } } });
  await page.getByText('the process is not responding').waitFor({ state: 'hidden' });
  await page.context().close();
  await second.runtime.close();
});

changes.run();
