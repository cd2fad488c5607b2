import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { type CloudEvent, defineHandler } from 'threadkeeper/plugin';
import { MapZnodes, startTestEnsemble, type TestTopology, testTopology } from 'threadkeeper/testing';
import type { ZnodeOp } from '../../../../core/events/results/znode-op.ts';
import { clientZnodes } from '../../../../runtime/events/shared/client-znodes.ts';
import { NEVER } from '../../../../runtime/kit/shared-abort.ts';
import { seededChance } from '../../../../runtime/testing/seeded-chance.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('runtime/testing/like-production');
const DAY_MS = 86_400_000;
let topology: TestTopology;

async function startWith(use: unknown, handler: object = {}, ...others: readonly object[]): Promise<void> {
  const pipeline = { name: 'orders', topic: 'orders', propagator: { use: 'log' }, handler: { use, ...handler } };
  topology = await testTopology({ pipelines: [pipeline, ...others] });
}

/** Counts the times at which the clock stops. */
function countStops(): { count: number } {
  const stops = { count: 0 };
  topology.clock.follow(async () => void stops.count++);
  return stops;
}

t.after.each(() => topology?.close());

t('request waits for a handler that calls a mock server, also in a retry and for concurrent requests', async () => {
  let calls = 0;
  const mock = createServer((_, response) => void setTimeout(() => response.end(String(++calls)), 5));
  await once(mock.listen(0, '127.0.0.1'), 'listening');
  const ask = async () =>
    Number(await (await fetch(`http://127.0.0.1:${(mock.address() as AddressInfo).port}/`)).text());
  try {
    // The first call loads `fetch`, which takes long on a busy machine.
    await ask();
    const use = async () => {
      const reply = await ask();
      if (reply === 2) throw new Error('try again');
      return { reply };
    };
    await startWith(use, { retry: { delayMs: 100, jitter: 0 } });
    const order = { type: 'order', partitionkey: 'ada' };
    assert.equal(await Promise.all([topology.request('orders', order), topology.request('orders', order)]), [3, 4]);
    assert.is(topology.clock.elapsedMs(), 100);
  } finally {
    mock.close().closeAllConnections();
  }
});

t(
  'a handler may wait for the virtual clock and for real time in turn, and its wait for the clock is not a hang',
  async () => {
    await startWith(async () => {
      await topology.clock.wait(500, NEVER);
      await pause(5);
      await topology.clock.wait(500, NEVER);
      return { reply: await pause(5, 'done') };
    });
    assert.is(await topology.request('orders', { type: 'order' }), 'done');
    assert.is(topology.clock.elapsedMs(), 1000);
  },
);

t('a handler that hangs times out on virtual time, in request and in advance', async () => {
  await startWith(() => new Promise(() => {}), { timeoutMs: 1000, retry: { attempts: 3 } });
  await assert.rejects(topology.request('orders', { type: 'order' }), /dead letter.*took longer than 1000 ms/);
  await topology.close();
  await startWith(() => new Promise(() => {}), { timeoutMs: 1000, retry: { attempts: 1 } });
  await topology.publish('orders', { type: 'order' });
  await topology.advance(1000);
  assert.is(topology.deadLetters().length, 1);
});

t('a year with monthly timers and a monthly schedule stops the clock only where something is due', async () => {
  const timers = { bill: { afterMs: 30 * DAY_MS } };
  const use = defineHandler<undefined, number>({
    name: 'billing',
    state: true,
    create: () => ({ handle: () => ({ timers }), onTimer: (_, { state = 0 }) => ({ state: state + 1, timers }) }),
  });
  const generator = { use: 'cron', options: { schedule: '0 0 15 * *', timezone: 'UTC' } };
  await startWith(use, {}, { name: 'reports', topic: 'reports', generator });
  const stops = countStops();
  await topology.publish('orders', { type: 'order', partitionkey: 'ada' });
  await topology.advance(365 * DAY_MS);
  assert.equal([await topology.stateOf('orders', 'ada'), topology.events('reports').length], [12, 12]);
  assert.ok(stops.count < 100, `${stops.count} stops`);
});

t(
  'a wait for a far time still notices within a minute that the clock was set, or that an earlier one came',
  async () => {
    const seen: string[] = [];
    await startWith(({ type }: CloudEvent) => void seen.push(type));
    await topology.publish('orders', { type: 'far', notbefore: '2024-12-01T00:00:00Z' });
    await topology.publish('orders', { type: 'near', notbefore: '2024-01-01T00:05:00Z' });
    await topology.advance(300_000);
    assert.equal(seen, ['near']);
    await topology.advance(DAY_MS + 1);
    topology.clock.set(Date.UTC(2025, 0, 1));
    await topology.advance(60_000);
    assert.equal(seen, ['near', 'far']);
  },
);

/** An order sets a reminder for a minute later, and a payment cancels it. Each other event takes 100 ms. */
function reminders(seen: string[], propagator: object) {
  const use = defineHandler({
    name: 'reminders',
    state: true,
    create: (_, { clock }) => ({
      async handle({ type }, { key, signal }) {
        if (type === 'other') return await clock.wait(100, signal);
        if (type === 'paid') seen.push(`${key} paid`);
        return { timers: { unpaid: type === 'paid' ? null : { afterMs: 60_000 } } };
      },
      onTimer: ({ key }) => void seen.push(`${key} reminded`),
    }),
  });
  return [{ name: 'orders', topic: 'orders', propagator, inFlightMax: 50, handler: { use } }];
}

const orders = ['ada', 'bob'].map((partitionkey) => ({ type: 'order', partitionkey }));
const backlog = Array.from({ length: 900 }, (_, at) => ({ type: 'other', partitionkey: `other-${at}` }));

for (const propagator of [{ use: 'log' }, { use: 'memory' }, { use: 'kafka', options: { brokers: ['127.0.0.1:1'] } }]) {
  t(
    `over ${propagator.use}, a payment behind a backlog comes before its timer if it was stored before it`,
    async () => {
      const seen: string[] = [];
      topology = await testTopology({ pipelines: reminders(seen, propagator) });
      await topology.publish('orders', [...orders, ...backlog]);
      await topology.advance(54_000);
      await topology.publish('orders', { type: 'paid', partitionkey: 'ada' });
      await topology.advance(12_000);
      await topology.publish('orders', { type: 'paid', partitionkey: 'bob' });
      await topology.advance(60_000);
      assert.equal(seen, ['ada paid', 'bob reminded', 'bob paid']);
    },
  );
}

t('a payment that was stored during downtime comes before the timer that came due later', async () => {
  const seen: string[] = [];
  const pipelines = reminders(seen, { use: 'log' });
  topology = await testTopology({ pipelines });
  const { znodes, clock } = topology;
  await topology.publish('orders', orders);
  await topology.close();
  topology = await testTopology({
    znodes,
    clock,
    pipelines: [{ name: 'in', topic: 'orders', propagator: { use: 'log' } }],
  });
  await topology.publish('orders', [...backlog, { type: 'paid', partitionkey: 'ada' }]);
  await topology.close();
  await clock.advance(DAY_MS);
  topology = await testTopology({ znodes, clock, pipelines });
  await topology.advance(120_000);
  assert.equal(seen, ['ada paid', 'bob reminded']);
});

t('a handler that deletes a znode with children gets a dead letter', async () => {
  await startWith(() => ({ znodes: [{ type: 'delete', path: '/shop' }] }));
  topology.znodes.put('/shop', '');
  topology.znodes.put('/shop/tea', '3');
  await assert.rejects(topology.request('orders', { type: 'order' }), /dead letter.*\/shop/);
  assert.is(topology.znodes.text('/shop'), '');
});

t('random transactions have the same outcomes in the map as in an ensemble', async () => {
  const ensemble = await startTestEnsemble({ replicas: 1 });
  try {
    const client = ensemble.client();
    const sides = [new MapZnodes(), clientZnodes(() => client)];
    const random = seededChance(7);
    const pick = <Item>(...items: readonly Item[]): Item => items[Math.floor(random() * items.length)] as Item;
    const paths = ['/a', '/a', '/a/b', '/a/b', '/a/b/c', '/ab', '/zookeeper', '/zookeeper/config', '/zookeeper/x'];
    const outcomes = new Set<string>();
    for (let round = 0; round < 600; round += 1) {
      const ops = Array.from({ length: pick(1, 1, 2) }, (): ZnodeOp => {
        const fields = { path: pick(...paths), data: Buffer.from(String(round)), version: pick(-1, -1, 0, 1) };
        const { path, version } = fields;
        return pick<ZnodeOp>(
          { type: 'create', ...fields },
          { type: 'set', ...fields },
          { type: 'delete', path, version },
        );
      });
      const [model, real] = await Promise.all(sides.map((side) => side.commit(ops).catch(({ code }) => code)));
      assert.is(model, real, JSON.stringify(ops.map(({ type, path }) => [type, path])));
      outcomes.add(real);
    }
    assert.equal([...outcomes].sort(), ['BAD_ARGUMENTS', 'NOT_EMPTY', 'NO_AUTH', 'committed', 'conflict']);
  } finally {
    await ensemble.close();
  }
});

t.run();
