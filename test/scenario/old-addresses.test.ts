/** What is sent to a topic that its pipeline has left follows a rename, or is reported (E121). */

import { type App, defineApp, start } from 'threadkeeper';
import { defineHandler, type Plugin } from 'threadkeeper/plugin';
import { defineJob, defineWorkflow, runsOf } from 'threadkeeper/workflow';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/old addresses');

const echo = (name: string, topic = name) => defineJob({ name, topic, run: ({ data }) => data });
const [mail, letter] = [echo('mail'), echo('letter')];
const renaming = (formerly: string, name: string) => ({ pipelines: [{ name, formerly }] });

let folder: TemporaryDirectory;
let app: App | undefined;
let broker: { close(): Promise<void> } | undefined;
let storage: object;
let lines: string[];

t.before.each(() => {
  [folder, app, broker, storage] = [makeTemporaryDirectory('old-addresses'), undefined, undefined, {}];
});
t.after.each(async () => {
  await app?.stop();
  await broker?.close();
  folder.remove();
});

async function deploy(handlers: readonly Plugin[], more: object = {}, { pipelines = true } = {}): Promise<App> {
  await app?.stop();
  lines = [];
  const config = { ensemble: { dataDir: folder.path }, ...storage, ...more };
  app = defineApp({ handlers, config, pipelines, log: (_, text) => void lines.push(text), signals: false });
  await app.start();
  return app;
}

async function useKafka(): Promise<void> {
  const [kafkaPort = 0] = await findFreePorts(1);
  const ensemble = { inMemory: true, clientPort: 0, replicas: 1, kafkaPort, kafkaInitialRebalanceDelayMs: 0 };
  broker = await start({ config: { ensemble }, log: () => {} });
  storage = { propagator: { use: 'kafka', options: { brokers: `127.0.0.1:${kafkaPort}`, partitions: 1 } } };
}

async function finish(one: App, job: typeof mail): Promise<void> {
  const { key } = await runsOf(one, job).start('ok');
  assert.is(await runsOf(one, job).result(key), 'ok');
}

async function untilReported(one: App, text: string): Promise<void> {
  await eventually(() => lines.some((line) => line.includes(text)));
  await eventually(async () => (await one.status()).leftBehind?.some(({ problem }) => problem.includes(text)));
}

function ordersWith(name: string) {
  const parcel = defineWorkflow({ name, version: 1, run: async (_, { waitFor }) => (await waitFor('fetched')).data });
  const order = defineWorkflow({
    name: 'order',
    version: 1,
    run: ({ partitionkey: key }, { child }) => child('ship', parcel, null, { key }),
  });
  return [order, parcel] as const;
}

for (const side of ['log', 'kafka']) {
  t(
    `on ${side}, starts, events and cancels for the old name reach a renamed workflow, also from a parent`,
    async () => {
      if (side === 'kafka') await useKafka();
      const [order, parcel] = ordersWith('parcel');
      const first = await deploy([order, parcel]);
      for (const key of ['kept', 'cancelled']) await runsOf(first, order).start(null, { key });
      await eventually(async () => (await runsOf(first, parcel).counts({ by: 'phase' })).suspended === 2);

      const next = await deploy(ordersWith('shipment'), renaming('parcel', 'shipment'));
      const [orders, parcels] = [runsOf(next, order), runsOf(next, parcel)];
      await parcels.send('kept', 'fetched', 'by ada');
      assert.is(await orders.result('kept'), 'by ada');
      await orders.cancel('cancelled');
      await parcels.start(null, { key: 'new' });
      await parcels.cancel('new');
      for (const key of ['cancelled', 'new']) await assert.rejects(parcels.result(key), /is cancelled/);
      await assert.rejects(orders.result('cancelled'), /is cancelled/);
      assert.is(lines.filter((line) => line.includes('events for topic parcel go to topic shipment')).length, 1);
      assert.is((await next.status()).leftBehind, undefined);
    },
  );

  t(`on ${side}, a start in a topic that its job has left is reported, and runs if the job returns there`, async () => {
    if (side === 'kafka') await useKafka();
    await finish(await deploy([mail]), mail);
    await deploy([echo('mail', 'post')]);
    await runsOf(await deploy([mail], {}, { pipelines: false }), mail).start('stray', { key: 'k' });
    const worker = await deploy([echo('mail', 'post')]);
    await untilReported(worker, 'pipeline mail no longer reads topic mail, which has 1 unhandled event');
    assert.is(await runsOf(await deploy([mail]), mail).result('k'), 'stray');
  });
}

t('each earlier name takes requests and emitted events, also without formerly, and a repeat counts once', async () => {
  const counter = (name: string) =>
    defineHandler({
      name,
      state: true,
      create: () => ({ handle: (_, { state = 0 }) => ({ state: Number(state) + 1, reply: Number(state) + 1 }) }),
    });
  const event = { type: 'visit', partitionkey: 'ada' };
  const relay = defineHandler({
    name: 'relay',
    create: () => ({ handle: () => ({ events: [{ topic: 'a', event }] }) }),
  });
  const once = (one: App) => one.request('a', { ...event, id: 'once' }, { onDuplicate: 'reply' });
  await once(await deploy([counter('a')]));
  await deploy([counter('b')], renaming('a', 'b'));
  await deploy([counter('c')], renaming('b', 'c'));
  const last = await deploy([counter('c'), relay]);
  assert.equal([await once(last), await last.request('a', event), await last.request('b', event)], [1, 2, 3]);
  await last.publish('relay', event);
  await eventually(async () => (await last.stateOf('c', 'ada')) === 4);
});

t('while the worker is down, a web process stores starts where the next worker will read them', async () => {
  await finish(await deploy([mail]), mail);
  await deploy([letter], renaming('mail', 'letter'));
  await runsOf(await deploy([mail], {}, { pipelines: false }), mail).start('outdated', { key: 'a' });
  assert.is(await runsOf(await deploy([letter]), letter).result('a'), 'outdated');
  const back = renaming('letter', 'mail');
  await runsOf(await deploy([mail], back, { pipelines: false }), mail).start('ahead', { key: 'b' });
  assert.is(await runsOf(await deploy([mail], back), mail).result('b'), 'ahead');
});

t('a rename with unhandled starts is refused, and works if it keeps the topic, as the refusal says', async () => {
  await deploy([mail]);
  await runsOf(await deploy([mail], {}, { pipelines: false }), mail).start('early', { key: 'k' });
  await assert.rejects(deploy([letter], renaming('mail', 'letter')), /write topic: 'mail' in its definition/);
  const kept = echo('letter', 'mail');
  assert.is(await runsOf(await deploy([kept], renaming('mail', 'letter')), kept).result('k'), 'early');
});

t('an old topic with a consumer keeps its events, and the renamed job reports that it misses them', async () => {
  const seen: unknown[] = [];
  const audit = (one: App) => one.consume('mail', { group: 'audit' }, ({ data }) => void seen.push(data)).subscribe();
  const first = await deploy([mail]);
  audit(first);
  await finish(first, mail);
  await eventually(() => seen.includes('ok'));
  const next = await deploy([letter], renaming('mail', 'letter'));
  audit(next);
  await runsOf(next, mail).start('later');
  await eventually(() => seen.includes('later'));
  await untilReported(next, 'pipeline letter no longer reads topic mail');
});

t('a topic that a job has left to another pipeline is not reported', async () => {
  await finish(await deploy([mail]), mail);
  const other = echo('other', 'mail');
  const next = await deploy([echo('mail', 'post'), other]);
  await finish(next, other);
  assert.is((await next.status()).leftBehind, undefined);
});

t('a start is reported if only the configuration gives its job another topic', async () => {
  const worker = await deploy([mail], { pipelines: [{ name: 'mail', topic: 'post' }] });
  await runsOf(worker, mail).start('stray');
  await untilReported(worker, 'pipeline mail does not read topic mail, which has 1 unhandled event');
});

t('forget discards the stray starts, and later ones are reported again', async () => {
  await finish(await deploy([mail]), mail);
  await app?.stop();
  const ensemble = { dataDir: folder.path, replicas: 1, clientPort: 0 };
  const pipelines = [{ name: 'mail', topic: 'post', handler: mail }];
  const worker = await start({ config: { ensemble, propagator: 'log', pipelines }, log: () => {} });
  const problem = async () => (await worker.status()).leftBehind?.[0]?.problem ?? '';
  try {
    await runsOf(worker, mail).start('stray');
    await eventually(async () => (await problem()).includes('1 unhandled event'));
    await worker.forget('mail');
    await eventually(async () => (await problem()) === '');
    await runsOf(worker, mail).start('stray');
    await eventually(async () => (await problem()).includes('nothing reads topic mail, which has received 1 event'));
  } finally {
    await worker.stop();
  }
});

t.run();
