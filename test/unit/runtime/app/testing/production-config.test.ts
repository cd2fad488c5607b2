import { defineHandler } from 'threadkeeper/plugin';
import { ConfigError } from '../../../../../core/kit/errors.ts';
import {
  MapZnodes,
  type TestTopology,
  type TestTopologyOptions,
  testTopology,
  VirtualClock,
} from '../../../../../runtime/app/testing.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('runtime/testing/production-config');
let started: TestTopology[] = [];
let seen: unknown[] = [];

t.after.each(async () => {
  await Promise.all(started.map((topology) => topology.close()));
  [started, seen] = [[], []];
});

async function start(options: TestTopologyOptions): Promise<TestTopology> {
  const topology = await testTopology(options);
  started.push(topology);
  return topology;
}

const handler = { use: ({ data }: { readonly data?: unknown }) => void seen.push(data) };
const overLog = (options: object) => ({ name: 'p', topic: 'orders', propagator: { use: 'log', options }, handler });
const KAFKA = { use: 'kafka', options: { brokers: '127.0.0.1:9', partitions: 3 } };

t('a duplicate is dropped within dedupeMs, also after a restart, and taken afterwards', async () => {
  const options = { pipelines: [overLog({ partitions: 4, dedupeMs: 1000 })], clock: new VirtualClock() };
  const order = (data: number) => ({ type: 'order', id: 'a', data });
  const first = await start(options);
  await first.publish('orders', [order(1), order(2)]);
  await first.close();
  const second = await start({ ...options, znodes: first.znodes });
  await second.publish('orders', [order(3)]);
  await second.advance(1001);
  await second.publish('orders', [order(4)]);
  assert.equal(seen, [1, 4]);
  assert.equal(
    second.events('orders').map(({ event }) => event.data),
    [4],
  );
});

t('an event of a transaction that is tried again does not count as its own duplicate', async () => {
  const forward = { use: 'forward', options: { topic: 'orders' } };
  const first = { name: 'first', topic: 'in', propagator: { use: 'log' }, handler: forward };
  const topology = await start({ pipelines: [first, overLog({ dedupeMs: 60_000 })] });
  const fault = topology.fail('first', { at: 'commit', lost: 'request' });
  await topology.publish('in', [{ type: 'order', data: 1 }]);
  await topology.advance(1000);
  assert.equal([fault.hits, seen], [1, [1]]);
});

t('with from: end a new group skips what is there, and misses nothing after a restart', async () => {
  const znodes = new MapZnodes();
  const publishAlone = async (data: number): Promise<void> => {
    const alone = await start({ pipelines: [{ name: 'w', topic: 'orders', propagator: { use: 'log' } }], znodes });
    await alone.publish('orders', [{ type: 'order', data }]);
    await alone.close();
  };
  const options = { pipelines: [overLog({ from: 'end', placement: 'modulo', cleanup: 'compact' })], znodes };
  await publishAlone(1);
  await (await start(options)).close();
  await publishAlone(2);
  await start(options);
  assert.equal(seen, [2]);
});

t('a handler gets what the durable log would keep of the data', async () => {
  const topology = await start({ pipelines: [overLog({})] });
  await topology.publish('orders', [{ type: 'order', data: { at: new Date(0) } }]);
  assert.equal(seen, [{ at: '1970-01-01T00:00:00.000Z' }]);
});

const reminder = defineHandler({
  name: 'reminder',
  state: true,
  create: () => ({
    handle: (_event, { state }) => ({ state: Number(state ?? 0) + 1, timers: { later: { afterMs: 60_000 } } }),
    onTimer: ({ key }, { state }) => void seen.push([key, state]),
  }),
});

for (const propagator of [{ use: 'log', options: { partitions: 3, dedupeMs: 1000 } }, KAFKA]) {
  t(`over ${propagator.use}, the state of operators and of keys, and timers, survive a restart`, async () => {
    const operators = [{ use: 'dedupe', options: { by: ['data'], withinMs: 600_000 } }];
    const pipelines = [{ name: 'p', topic: 'orders', propagator, operators, handler: { use: reminder, order: 'key' } }];
    const options = { pipelines, clock: new VirtualClock(), znodes: new MapZnodes() };
    const order = (data: number) => ({ type: 'order', partitionkey: 'ada', data });
    const first = await start(options);
    await first.publish('orders', [order(1)]);
    await first.close();
    const second = await start({ ...options, seed: 2 });
    await second.publish('orders', [order(1), order(2)]);
    await second.advance(60_000);
    assert.equal(seen, [['ada', 2]]);
  });
}

t('the options of kafka are checked as in production', async () => {
  const propagator = { use: 'kafka', options: { ...KAFKA.options, partitons: 2 } };
  const error = await assert.rejects(testTopology({ pipelines: [{ name: 'p', topic: 'p', propagator }] }), ConfigError);
  assert.match(error.message, /partitons/);
});

t('a whole configuration runs: its znodes are there, and its schema needs no external registry', async () => {
  const config = {
    ensemble: { replicas: 3, dataDir: './data' },
    znodes: { '/flags/open': 'yes' },
    schemas: { orders: { schema: { type: 'number' }, from: 'http://127.0.0.1:9' } },
    pipelines: [{ name: 'p', topic: 'orders', propagator: KAFKA, handler }],
  };
  const topology = await start(config);
  await topology.publish('orders', [{ type: 'order', data: 7 }]);
  await assert.rejects(topology.publish('orders', [{ type: 'order', data: 'seven' }]), /number/);
  assert.equal([seen, topology.znodes.text('/flags/open'), topology.znodes.text('/flags')], [[7], 'yes', '']);
});

t.run();
