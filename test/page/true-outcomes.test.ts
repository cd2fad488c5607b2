/** A dialog's action is the one that it has shown, and its outcome is shown as it was. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { defineJob, defineWorkflow, runsOf } from '../../plugins/workflow/index.ts';
import { type Runtime, start } from '../../runtime/app/index.ts';
import { topicOf } from '../scenario/streams/support.ts';
import { eventually } from '../support/eventually.ts';
import { assert } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { assertAccessible, browserSuite, lookAt } from './browser.ts';
import { openShop, type Shop, type Tab } from './repair-shop.ts';

const t = browserSuite('page/true-outcomes');
const { schema } = topicOf<number>('amounts', (value) => typeof value === 'number');
const declared = defineWorkflow({
  name: 'declared',
  events: { paid: schema },
  run: async (_, { waitFor }) => (await waitFor('paid')).data,
});
const inline = defineWorkflow({
  name: 'inline',
  run: async (_, { waitFor }) => (await waitFor('paid', { schema })).data,
});
const untilAborted = ({ signal }: { readonly signal: AbortSignal }) =>
  new Promise<void>((resolve) => signal.addEventListener('abort', () => resolve()));
const slowJob = defineJob({ name: 'slow-job', run: (_, call) => untilAborted(call) });
const slowStep = defineWorkflow({ name: 'slow-step', run: (_, { step }) => step('ship', untilAborted) });
let shop: Shop;
let app: Runtime;
let tab: Tab;

t.before(async () => {
  shop = await openShop([
    ...Object.entries({ declared, inline, 'slow-job': slowJob, 'slow-step': slowStep }).map(([name, handler]) => ({
      name,
      topic: name,
      handler,
    })),
    { name: 'once', topic: 'once', propagator: { use: 'log', options: { dedupeMs: 3_600_000 } } },
    { name: 'notes', topic: 'notes' },
  ]);
  ({ runtime: app, tab } = shop);
});

t.after(() => shop.close());

const dialog = () => tab.page.getByRole('dialog');
const refusal = (text: string | RegExp) => dialog().getByRole('alert').filter({ hasText: text }).waitFor();

async function storedIn(topic: string): Promise<readonly unknown[]> {
  const response = await tab.page.request.get(`${shop.address}api/events.search?params=${JSON.stringify({ topic })}`);
  return (await response.json()).events.map(({ event }: { event: { data: unknown } }) => event.data);
}

async function fillEvent(topic: string, { id = '', data = '1' }) {
  await tab.show(`topics?topic=${topic}`);
  const publish = await tab.dialog('Publish event', 'Publish');
  await dialog().getByLabel('Type').fill('note');
  await dialog().getByLabel('ID', { exact: true }).fill(id);
  await dialog().getByLabel('Data').fill(data);
  return publish;
}

t('a plan names old and new values, and a file that changes before you confirm gives a new plan', async () => {
  const directory = makeTemporaryDirectory('plan');
  const file = join(directory.path, 'threadkeeper.json');
  const ensemble = { replicas: 1, clientPort: 0, inMemory: true, ui: { port: 0, password: 'secret' } };
  const write = (concurrency: number, ...others: string[]): void => {
    const invoices = { name: 'invoices', topic: 'invoices', handler: { use: 'log', threads: 0, concurrency } };
    const pipelines = [invoices, ...others.map((name) => ({ name, topic: name, handler: { use: 'log', threads: 0 } }))];
    writeFileSync(file, JSON.stringify({ ensemble, pipelines }));
  };
  write(2, 'audit');
  const ready = { address: '' };
  const runtime = await start({ file, log() {}, onReady: ({ page }) => void Object.assign(ready, { address: page }) });
  const running = () => runtime.pipelines.config.pipelines.map(({ name }) => name);
  try {
    write(5, 'audit');
    await tab.show('config', ready.address);
    const apply = await tab.dialog('Apply the file again', 'Apply');
    await apply.waitFor();
    write(5);
    await apply.click();
    await refusal('This is the new plan');
    assert.equal(running(), ['invoices', 'audit']);
    await dialog().getByText('remove pipeline: audit').waitFor();
    await dialog().getByText('change pipeline: invoices (handler.concurrency)').waitFor();
    await dialog().getByRole('row', { name: 'pipelines.invoices.handler.concurrency 2 5' }).waitFor();
    await assertAccessible(tab.page);
    await lookAt(tab.page, 'plan', dialog().getByRole('cell', { name: 'not set' }).first());
    await apply.click();
    await apply.waitFor({ state: 'detached' });
    assert.equal(running(), ['invoices']);
  } finally {
    await runtime.close();
    directory.remove();
  }
});

for (const [name, workflow] of Object.entries({ declared, inline })) {
  t(`"Send event" shows the refusal of a schema that is ${name}, and leaves no dead letter`, async () => {
    const runs = runsOf(app, workflow as typeof inline);
    await runs.start(null, { key: name });
    await tab.show(`key?key=${name}`);
    const send = await tab.dialog('Send event');
    await dialog().getByLabel('Data, as JSON').fill('"much"');
    await send.click();
    await refusal('does not match its schema');
    assert.equal([await app.deadLetters(name), (await runs.get(name))?.phase], [[], 'suspended']);
    await dialog().getByLabel('Data, as JSON').fill('42');
    await send.click();
    assert.is(await runs.result(name), 42);
  });
}

t('the second publish of an id to a topic with dedupeMs is called a duplicate', async () => {
  await (await fillEvent('once', { id: 'a', data: '1' })).click();
  await tab.page.getByText('Published 1 event.').waitFor();
  await (await fillEvent('once', { id: 'a', data: '2' })).click();
  await refusal('duplicate');
  assert.equal([await storedIn('once'), await tab.page.getByText('Published 1').count()], [[1], 0]);
});

t('a number that would be stored as null is refused, in an event and in a state', async () => {
  await (await fillEvent('notes', { data: '{ "amount": 1e999 }' })).click();
  await refusal('too large');
  assert.equal(await storedIn('notes'), []);
  await app.setState('orders', 'large', { state: [1] });
  await tab.show('key?key=large');
  const save = await tab.dialog('Edit state', 'Save');
  await dialog().getByLabel('State, as JSON').fill('1e999');
  await save.click();
  await refusal('too large');
  assert.equal(await app.stateOf('orders', 'large'), [1]);
});

t('an erase without a pipeline is refused', async () => {
  await app.setState('orders', 'spared', { state: [1] });
  await tab.show('key?key=spared');
  const erase = await tab.dialog('Erase', 'Erase permanently');
  await erase.waitFor();
  for (const box of await dialog().getByRole('checkbox').all()) await box.uncheck();
  await refusal('choose at least one pipeline');
  await erase.click();
  await tab.settle();
  assert.equal([await dialog().count(), await app.stateOf('orders', 'spared')], [1, [1]]);
});

t("a restore after somebody else's write shows the new value, and asks again", async () => {
  const client = app.client();
  const stored = async () => String((await client.getData('/restored')).data);
  await client.create('/restored', 'first');
  await client.setData('/restored', 'second');
  await tab.show('tree?path=/restored');
  await tab.page.getByText('History', { exact: true }).click();
  const restore = await tab.dialog('Restore');
  await client.setData('/restored', 'theirs');
  await restore.click();
  await dialog().getByRole('region', { name: 'Current data' }).getByText('theirs').waitFor();
  assert.is(await stored(), 'theirs');
  await lookAt(tab.page, 'restore', restore);
  await restore.click();
  await restore.waitFor({ state: 'detached' });
  assert.is(await stored(), 'first');
});

t("the second click of a double click on a dialog's button does not open what lies below", async () => {
  await app.publish(
    'notes',
    Array.from({ length: 20 }, (_, data) => ({ type: 'note', data })),
  );
  const publish = await fillEvent('notes', { data: '"twice"' });
  await publish.hover();
  const { mouse } = tab.page;
  for (const clickCount of [1, 2]) {
    await mouse.down({ clickCount });
    await mouse.up({ clickCount });
    await tab.page.locator('.excerpt', { hasText: 'twice' }).waitFor();
    await tab.settle();
  }
  assert.is(await dialog().count(), 0);
  assert.is((await storedIn('notes')).filter((data) => data === 'twice').length, 1);
  // A click of its own does open it.
  await mouse.down();
  await mouse.up();
  await dialog().getByRole('heading', { name: 'Event' }).waitFor();
});

t('Enter submits the form of a dialog, and the search of znodes', async () => {
  await fillEvent('notes', { data: '"entered"' });
  await dialog().getByLabel('Type').press('Enter');
  await dialog().waitFor({ state: 'detached' });
  assert.is((await storedIn('notes')).filter((data) => data === 'entered').length, 1);
  await app.client().create('/needle');
  await tab.show('tree');
  await tab.page.getByText('Search below /').click();
  await tab.page.getByLabel('Filter by name').fill('needle');
  await tab.page.keyboard.press('Enter');
  await tab.page.getByRole('link', { name: '/needle' }).waitFor();
});

t('deleting a lock that is held warns of that', async () => {
  await app.lock('/locks/report', async () => {
    await tab.show('tree?path=/locks');
    await tab.dialog('Delete');
    await dialog().getByText('/locks/report is a lock or an election in use').waitFor();
    assert.is((await app.client().getChildren('/locks/report')).children.length, 1);
  });
});

for (const [pipeline, says, phase] of [
  ['slow-job', 'The job ends as failed', 'failed'],
  ['slow-step', 'The run is then held', 'held'],
] as const) {
  t(`"Abort" says that the run will be ${phase}, and it is`, async () => {
    const runs = pipeline === 'slow-job' ? runsOf(app, slowJob) : runsOf(app, slowStep);
    await runs.start(null, { key: pipeline });
    await tab.show(`key?key=${pipeline}`);
    const abort = await tab.dialog('Abort');
    assert.not.match(String(await dialog().textContent()), 'cancelled');
    await dialog().getByText(says).waitFor();
    await abort.click();
    await eventually(async () => (await runs.get(pipeline))?.phase === phase);
  });
}

t.run();
