import { defineHandler } from 'threadkeeper/plugin';
import { ConfigError } from '../../../../core/kit/errors.ts';
import {
  MapZnodes,
  type TestTopology,
  type TestTopologyOptions,
  testTopology,
  VirtualClock,
} from '../../../../runtime/app/testing.ts';
import { assert, suite } from '../../../support/suite.ts';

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

t('an emitted duplicate is not among the events of its topic', async () => {
  const emit = () => ({ events: [{ topic: 'orders', event: { type: 'order', id: 'a', data: 1 } }] });
  const first = { name: 'first', topic: 'in', propagator: { use: 'log' }, handler: { use: emit } };
  const topology = await start({ pipelines: [first, overLog({ dedupeMs: 60_000 })] });
  await topology.publish('in', [{ type: 'go' }, { type: 'go' }]);
  await topology.publish('in', [{ type: 'go' }]);
  assert.equal([seen, topology.events('orders').length], [[1], 1]);
});

t('a schema that only a registry has is not asked for, and the log says that data is not checked', async () => {
  const schemas = { orders: { from: `\${env:REGISTRY}` } };
  const topology = await start({ schemas, pipelines: [overLog({})], env: { REGISTRY: 'http://127.0.0.1:9' } });
  await topology.publish('orders', [{ type: 'order', data: 7 }]);
  assert.equal(seen, [7]);
  assert.match(topology.lines.join(), /topic orders: its data is not checked/);
});

t('znode-watch lists, follows each commit at its virtual time, and misses nothing while it is stopped', async () => {
  const generator = { use: 'znode-watch', options: { path: '/', recursive: true, from: 'listing' } };
  const put = () => ({ znodes: [{ type: 'put', path: '/app/b', data: '2' }] });
  const pipelines = [
    { name: 'watch', topic: 'changes', generator, propagator: { use: 'log' } },
    { name: 'put', topic: 'orders', propagator: { use: 'log' }, handler: { use: put } },
  ];
  const changesOf = (topology: TestTopology) =>
    topology.events('changes').map(({ atMs, event }) => `${atMs} ${event.type} ${event.subject}`);
  const first = await start({ pipelines, znodes: { '/app/a': '1' } });
  await first.advance(50);
  await first.publish('orders', { type: 'order' });
  await first.close();
  first.znodes.put('/app/a', '3');
  first.znodes.remove('/app/a');
  const second = await start({ pipelines, znodes: first.znodes, clock: first.clock });
  const listed = ['0 znode.present /', '0 znode.present /app', '0 znode.present /app/a', '0 znode.listed /'];
  assert.equal(changesOf(first), [...listed, '50 znode.created /app/b']);
  assert.equal(changesOf(second), ['0 znode.changed /app/a', '0 znode.deleted /app/a']);
  assert.is(first.events('changes').at(-1)?.event.time, '2024-01-01T00:00:00.050Z');
});

const CLEANED = {
  log: (options: object) => ({ use: 'log', options }),
  kafka: (_: object, settings: object) => ({ use: 'kafka', options: { ...KAFKA.options, partitions: 1, settings } }),
};

for (const [name, propagatorOf] of Object.entries(CLEANED)) {
  t(`over ${name}, retention removes what a stopped pipeline has not read, and the log says so`, async () => {
    const propagator = propagatorOf({ retentionMs: 1000 }, { 'retention.ms': '1000' });
    const writer = { name: 'p', topic: 'orders', propagator };
    const shared = { clock: new VirtualClock(), znodes: new MapZnodes() };
    const before = await start({ ...shared, pipelines: [{ ...writer, handler }] });
    await before.publish('orders', { type: 'order', data: 0 });
    await before.close();
    const meanwhile = await start({ ...shared, pipelines: [writer] });
    await meanwhile.publish('orders', { type: 'order', data: 1 });
    await meanwhile.advance(1001);
    await meanwhile.publish('orders', { type: 'order', data: 2 });
    await meanwhile.close();
    const after = await start({ ...shared, pipelines: [{ ...writer, handler }] });
    assert.equal(seen, [0, 2]);
    assert.match(after.lines.join(), /orders\/0: offsets 1 to 1 were removed before they were read/);
  });

  t(`over ${name}, compaction leaves the last event of each key, and all of the growing segment`, async () => {
    const settings = { 'cleanup.policy': 'compact', 'segment.ms': '1000' };
    const writer = {
      name: 'p',
      topic: 'orders',
      propagator: propagatorOf({ cleanup: 'compact', segmentMs: 1000 }, settings),
    };
    const ordersOf = (...all: string[]) => all.map((data) => ({ type: 'order', partitionkey: data.slice(0, 1), data }));
    const first = await start({ pipelines: [writer] });
    await first.publish('orders', ordersOf('a1', 'b1', 'a2'));
    await first.advance(1001);
    await first.publish('orders', ordersOf('b2', 'b3'));
    await first.advance(1);
    await first.close();
    const options = { pipelines: [{ ...writer, handler }], znodes: first.znodes, clock: first.clock };
    await (await start(options)).close();
    await start(options);
    assert.equal(seen.sort(), ['a2', 'b1', 'b2', 'b3']);
    assert.equal(first.znodes.json('/model/groups/p/orders/0'), { offset: 5, beyond: [] });
  });
}

t('state and timers outlast the compaction of their topic', async () => {
  const pipelines = [{ ...overLog({ segmentMs: 1000 }), handler: { use: reminder } }];
  const options = { pipelines, clock: new VirtualClock(), znodes: new MapZnodes() };
  const first = await start(options);
  for (let round = 0; round < 5; round += 1) {
    await first.publish('orders', { type: 'order', partitionkey: 'ada' });
    await first.advance(2000);
  }
  await first.close();
  await (await start(options)).advance(60_000);
  assert.equal(seen, [['ada', 5]]);
});

t.run();
