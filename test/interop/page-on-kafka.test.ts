// timeout: 900s
/** The page of a web process, with two workers on Apache Kafka: dead letters, a queue, a kept table, and workers that go away. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { DeadLetter } from 'threadkeeper';
import { startTestEnsemble } from 'threadkeeper/testing';
import { propertiesOf } from '../../core/kit/properties.ts';
import { Looking } from '../page/looking.ts';
import { Tab } from '../page/repair-shop.ts';
import { ShopProcess } from '../release/definitions/shop-process.ts';
import { startApacheKafka } from '../support/apache-kafka.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { THIS_CHECKOUT } from '../support/releases.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('interop/page on kafka', { timeoutMs: 400_000 });
const PROGRAM = join(import.meta.dirname, 'page-program.js');
const PATIENCE = { everyMs: 300 };

const broker = await startApacheKafka();
const ensemble = await startTestEnsemble({ replicas: 1 });
const folder = makeTemporaryDirectory('page-on-kafka');
const FIXED = join(folder.path, 'fixed');
const [port = 0] = await findFreePorts(1);
const started = new Map<string, ShopProcess>();
let looking: Looking;
let web: ShopProcess;
let tab: Tab;

async function start(name: string): Promise<ShopProcess> {
  const isWeb = name === 'web';
  const config = {
    ensemble: { connect: `${ensemble.connectString}/app`, name, storeDir: 'stores', ...(isWeb && { ui: { port } }) },
    propagator: { use: 'kafka', options: { brokers: broker.address, partitions: 4, sessionTimeoutMs: 10_000 } },
  };
  const options = { cwd: join(folder.path, name), config, ...(isWeb && { pipelines: false as const }) };
  const app = new ShopProcess(THIS_CHECKOUT, options, { program: PROGRAM, env: { FIXED } });
  started.set(name, app);
  await app.call('start');
  return app;
}

t.before(async () => {
  await Promise.all([start('first'), start('second')]);
  web = await start('web');
  looking = await Looking.begin();
  const address = `http://127.0.0.1:${port}/`;
  tab = new Tab(await looking.at(address), address);
});

t.after(async () => {
  await looking?.end();
  await Promise.all([...started.values()].map((app) => app.kill()));
  await Promise.all([ensemble.close(), broker.stop()]);
  folder.remove();
});

const see = (text: string | RegExp) => tab.page.getByText(text).first().waitFor();
const row = (name: string) => tab.page.getByRole('row', { name, exact: true }).waitFor();
const countOf = (key: string) => web.call('stateOf', 'orders/counts', key);
const phaseOf = async (key: string) => propertiesOf(await web.call('get', 'mail', key)).phase;

function order(data: string, keys: readonly string[]): Promise<unknown> {
  return web.call(
    'publish',
    'orders',
    keys.map((partitionkey) => ({ id: '1', type: 'order', partitionkey, data })),
  );
}

async function letterKeys(): Promise<string> {
  const letters = (await web.call('deadLetters', 'orders')) as readonly DeadLetter[];
  return letters
    .map(({ event }) => propertiesOf(event).partitionkey)
    .sort()
    .join('');
}

t('dead letters of both workers appear by themselves, and each change covers those that you saw, once', async () => {
  await tab.show('letters?pipeline=orders');
  await see('0 dead letters.');
  await order('bad', [...'abcde']);
  await see('5 dead letters.');
  const letter = tab.page.locator('.letters li').filter({ has: tab.page.locator('summary span:text-is("b")') });
  await letter.locator('summary').click();
  await letter.getByRole('button', { name: 'Discard' }).dblclick();
  await see('4 dead letters.');
  assert.is(await letterKeys(), 'acde');

  const confirm = await tab.dialog('Redrive all', 'Redrive');
  await order('bad', [...'fghi']);
  await see('8 dead letters.');
  writeFileSync(FIXED, '');
  await tab.loseNextResponse();
  await confirm.click();
  await tab.page.getByRole('dialog').getByText('not responding').waitFor();
  await confirm.click();
  await confirm.waitFor({ state: 'detached' });
  assert.is(await letterKeys(), 'fghi');
  await eventually(async () => (await Promise.all([...'abcde'].map(countOf))).join() === '1,,1,1,1', PATIENCE);
});

t('a kept table follows a publish, which counts once although its response is lost', async () => {
  await tab.show('topics?topic=orders');
  const publish = await tab.dialog('Publish event', 'Publish');
  for (const [label, text] of Object.entries({ Type: 'order', Key: 'once', Data: '1' }))
    await tab.page.getByLabel(label, { exact: true }).fill(text);
  await tab.loseNextResponse();
  await publish.click();
  await tab.page.getByRole('dialog').getByText('not responding').waitFor();
  await publish.click();
  await see('Published 1 event');
  await web.call('catchUp', 'orders');
  assert.is(await countOf('once'), 1);
  await tab.show('pipelines?name=orders&table=counts');
  await row('once 1');
  await order('good', ['once']);
  await row('once 2');
});

t('the jobs that wait in a paused queue are listed, and none runs after "Cancel all"', async () => {
  const keys = [...'abcdef'];
  await tab.show('pipelines?name=mail');
  await tab.button('Pause').click();
  for (const name of ['first', 'second']) {
    const isPaused = async () =>
      (await started.get(name)?.status())?.pipelines.pipelines.find((one) => one.name === 'mail')?.state === 'paused';
    await eventually(isPaused, PATIENCE);
  }
  for (const key of keys) await web.call('start', 'mail', null, { key });
  await tab.show('runs?pipeline=mail');
  await tab.button('Cancel run').nth(5).waitFor();
  // The counts arrive by themselves, and move the buttons.
  await tab.page.getByRole('link', { name: 'Waiting 6' }).waitFor();
  const confirm = await tab.dialog('Cancel all that match', 'Cancel 6 runs');
  assert.match(await tab.page.locator('dialog .consequence').innerText(), 'This covers 6 waiting runs');
  await confirm.click();
  await see('6 more get their cancels');
  await tab.page.keyboard.press('Escape');
  await tab.button('Resume queue mail').click();
  await tab.page.getByRole('link', { name: 'Cancelled 6' }).waitFor();
  assert.equal(
    await Promise.all(keys.map(phaseOf)),
    keys.map(() => 'cancelled'),
  );
});

t('the page goes on when one worker is killed, and says so when the last has stopped', async () => {
  await started.get('first')?.kill();
  await order('good', [...'acde']);
  await tab.show('pipelines?name=orders&table=counts');
  for (const key of 'acde') await row(`${key} 2`);

  await started.get('second')?.stop();
  await tab.show('runs');
  await see('no process runs the pipelines');
  assert.is(await tab.page.getByText('No runs yet').count(), 0);
  await start('third');
  await tab.page.getByRole('link', { name: 'Cancelled 6' }).waitFor();
});

t.run();
