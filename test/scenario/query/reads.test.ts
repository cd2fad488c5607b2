/** `read`, and `states` with `orderBy`, in each kind of runtime. */

import { defineApp, defineTopic, EventDataError, type ReadyReport, type Runtime, start } from 'threadkeeper';
import { connectRuntime } from 'threadkeeper/client';
import { defineHandler, fields } from 'threadkeeper/plugin';
import { definePipeline } from 'threadkeeper/streams';
import { testTopology } from 'threadkeeper/testing';
import { SORTED_PAGE_KEYS_MAX } from '../../../core/events/state/state-pages.ts';
import { collect } from '../../support/collect.ts';
import { joinRuntime } from '../../support/join-runtime.ts';
import { assert, suite } from '../../support/suite.ts';
import { unchecked } from '../../support/unchecked.ts';
import { READINGS } from './support.ts';

type App = Pick<Runtime, 'read' | 'states' | 'publish' | 'catchUp' | 'setState' | 'close'>;

const t = suite('scenario/query/reads', { timeoutMs: 120_000 });
const log = (): void => {};
const opened: Pick<App, 'close'>[] = [];

const shop = definePipeline('shop', (from) => {
  const sales = from('sales').map((data) => unchecked<{ total: { cents: number } }>(data));
  sales.map(() => 0).keep();
  return [sales.keep({ name: 'last' }), sales.map(({ total }) => total.cents).keep({ name: 'cents' })];
});
const idle = defineHandler({ name: 'idle', labels: true, create: () => ({ handle() {} }) });
const parts = {
  propagator: 'log',
  topics: { readings: { partitions: 3 }, brief: { propagator: 'memory' } },
  pipelines: [unchecked<never>(shop), { name: 'notes', topic: 'notes', handler: { use: idle, threads: 0 } }],
};
const ensemble = { inMemory: true, replicas: 1, clientPort: 0 };
const config = { ...parts, ensemble };

const KINDS = {
  defineApp: async () => defineApp({ config, log }),
  joinRuntime: () => joinRuntime({ config, log }),
  testTopology: () => testTopology(parts),
  async connectRuntime() {
    let address = '';
    const onReady = ({ page }: ReadyReport): void => {
      address = page ?? '';
    };
    opened.push(await start({ config: { ...parts, ensemble: { ...ensemble, ui: { port: 0 } } }, log, onReady }));
    return await connectRuntime(address, { log });
  },
};
type Kind = keyof typeof KINDS;

async function open(kind: Kind): Promise<App> {
  const app = await KINDS[kind]();
  opened.push(app);
  return app;
}

const keysOf = async (entries: AsyncIterable<{ key: string }>) => (await collect(entries)).map(({ key }) => key);
const idsOf = async (events: AsyncIterable<{ id: string }>) => (await collect(events)).map(({ id }) => id);
const sale = (partitionkey: string, cents: number) => ({ type: 'sale', partitionkey, data: { total: { cents } } });

t.after.each(async () => {
  for (const app of opened.splice(0).reverse()) await app.close();
});

for (const kind of Object.keys(KINDS) as Kind[]) {
  t(`with ${kind}, you read a range of times and a key, and list the largest values`, async () => {
    const app = await open(kind);
    await app.publish('readings', READINGS);
    assert.equal(
      await idsOf(app.read('readings')),
      READINGS.map(({ id }) => id),
    );
    const range = { from: '2024-01-02', to: new Date('2024-01-02T02:00Z') };
    assert.equal(await idsOf(app.read('readings', { ...range, key: 'hall' })), ['r96', 'r100']);
    await assert.rejects(collect(app.read('brief')), /keeps no past events/);
    await assert.rejects(collect(app.read('missing')), /no pipeline has the topic missing/);

    await app.publish('sales', [sale('a', 9), sale('b', 100), sale('c', 10), sale('d', 10)]);
    await app.catchUp('shop');
    const largest = await collect(app.states(shop.kept('last'), { orderBy: 'total.cents', reverse: true, limit: 2 }));
    assert.equal(
      largest.map(({ key, state }) => [key, state?.total.cents]),
      [
        ['b', 100],
        ['c', 10],
      ],
    );
    assert.equal(await keysOf(app.states(shop.kept('cents'), { orderBy: true, after: 'c' })), ['d', 'b']);
    assert.equal(await keysOf(app.states('shop', { orderBy: true })), ['a', 'b', 'c', 'd']);
    assert.equal(await keysOf(app.states('shop/last', { reverse: true, after: 'c' })), ['b', 'a']);
  });
}

t('numbers sort before strings, keys without the field come last, and ties go by key', async () => {
  const app = await open('testTopology');
  const states = { a: { n: 'x' }, b: { n: 10 }, c: {}, d: { n: 9 }, e: { n: [1] }, f: { n: 10 }, g: { n: true }, h: 5 };
  for (const [key, state] of Object.entries(states))
    await app.setState('notes', key, { state, labels: key < 'd' ? { early: 'yes' } : {} });
  const order = async (options: object) => (await keysOf(app.states('notes', { orderBy: 'n', ...options }))).join('');
  assert.is(await order({}), 'gdbfaceh');
  assert.is(await order({ reverse: true }), 'abfdgceh');
  assert.is(await order({ after: 'c' }), 'eh');
  assert.is(await order({ where: { early: true } }), 'bac');
  assert.is(await order({ prefix: 'f' }), 'f');
  assert.is(await order({ orderBy: 'constructor.name' }), 'abcdefgh');
  await assert.rejects(order({ after: 'gone' }), /no place in the order/);
  await assert.rejects(order({ orderBy: '' }), /orderBy: expected a field/);
  await assert.rejects(order({ raw: true }), /neither with raw/);
});

t('a sorted list is whole if large states end its pages early', async () => {
  const app = await open('testTopology');
  const keys = [...Array(40).keys()].map((n) => `k${(n * 7) % 40}`);
  for (const [n, key] of keys.entries())
    await app.setState('notes', key, { state: { n, text: 'x'.repeat(n % 3 === 0 ? 200_000 : 1) } });
  assert.equal(await keysOf(app.states('notes', { orderBy: 'n' })), keys);
  assert.equal(await keysOf(app.states('notes', { orderBy: 'n', reverse: true })), keys.toReversed());
});

t('a sorted list reads each state only a few times, however many pages it has, and follows deletions', async () => {
  let reads = 0;
  const view = {
    store: (state: unknown) => ({ state }),
    show(state: unknown) {
      reads += 1;
      return state;
    },
  };
  const use = defineHandler({ name: 'counted', state: true, view, create: () => ({ handle() {} }) });
  const app = await testTopology({ pipelines: [{ name: 'notes', topic: 'notes', handler: { use } }] });
  opened.push(app);
  const keys = [...Array(60).keys()].map((n) => `k${(n * 7) % 60}`);
  for (const [n, key] of keys.entries()) await app.setState('notes', key, { state: { n, text: 'x'.repeat(200_000) } });
  reads = 0;
  assert.equal(await keysOf(app.states('notes', { orderBy: 'n' })), keys);
  assert.ok(reads >= keys.length && reads <= 3 * keys.length, `${reads} reads`);

  const listed: string[] = [];
  for await (const { key } of app.states('notes', { orderBy: 'n' }))
    if (listed.push(key) === 1) await app.setState('notes', keys[50] ?? '', { state: null });
  assert.equal(listed, keys.toSpliced(50, 1));
});

t('long lists continue over pages, also if the last key of a page changes meanwhile', async () => {
  const app = await open('defineApp');
  const length = SORTED_PAGE_KEYS_MAX + 500;
  const sales = Array.from({ length }, (_, n) => sale(`k${n}`, (n * 7919) % length));
  await app.publish('sales', sales);
  await app.catchUp('shop');
  const cents: unknown[] = [];
  for await (const { key, state } of app.states(shop.kept('cents'), { orderBy: true }))
    if (cents.push(state) === SORTED_PAGE_KEYS_MAX) await app.setState('shop/cents', key, { state: -1 });
  assert.equal(cents, [...sales.keys()]);

  const times = Array.from({ length: 7000 }, (_, n) => new Date(n).toISOString());
  const events = times.map((time, n) => ({ type: 'reading', partitionkey: `k${n % 2}`, time }));
  await app.publish('readings', events);
  const read: unknown[] = [];
  // It ends where the topic ended when it began.
  for await (const { time } of app.read('readings')) if (read.push(time) === 1) await app.publish('readings', events);
  assert.equal(read, times);
});

t("a topic's definition checks what you read, and names an event that it refuses", async () => {
  const app = await open('testTopology');
  await app.publish('readings', { type: 'reading', id: 'odd', data: { wh: 1 } });
  const refusal = await collect(app.read(defineTopic('readings', fields({})))).catch((error: unknown) => error);
  assert.instance(refusal, EventDataError);
  assert.match(String(refusal), /event odd does not match .* pass the topic's name/);
  assert.throws(() => app.read('readings', { from: 'yesterday' }), /from: expected a date/);
});

t.run();
