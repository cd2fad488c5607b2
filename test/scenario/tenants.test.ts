/** A backlog that was read ahead, in a real data directory; and workflows that take turns. */

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { testTopology } from 'threadkeeper/testing';
import { defineWorkflow } from 'threadkeeper/workflow';
import type { Handler } from '../../core/hooks/steps.ts';
import { noteLines } from '../../runtime/app/services/health/combined-flows.ts';
import { eventually } from '../support/eventually.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('scenario/tenants');

/** For each tenant. `RUNS=5000` is the long form. */
const RUNS = Number(process.env.RUNS ?? 300);

function jobs(tenant: string, count: number, keys = count) {
  return Array.from({ length: count }, (_, n) => ({
    type: 'job',
    id: `${tenant}${n}`,
    partitionkey: `${tenant}/${n % keys}`,
  }));
}

t('a seek clears the backlog, and a rename, a rebuild and dropping the settings keep it', async () => {
  const dataDir = mkdtempSync(join(tmpdir(), 'threadkeeper-tenants-'));
  const handled: string[] = [];
  const use: Handler['handle'] = ({ id }) => void handled.push(id);
  const open = (names: { name: string; formerly?: string }, limits = {}) =>
    start({
      log: () => {},
      config: {
        ensemble: { clientPort: 0, replicas: 1, dataDir },
        propagator: 'log',
        topics: { in: { partitions: 1 } },
        pipelines: [{ ...names, topic: 'in', handler: { use, limits } }],
      },
    });
  let runtime = await open({ name: 'p' }, { perTenant: { perSecond: 0.0001 } });
  const flows = () => runtime.pipelines.status().pipelines;
  const untilStored = (count: number) =>
    eventually(() => flows().every(({ stored, inFlight }) => stored === count && inFlight === 0), {
      withinMs: 120_000,
    });
  try {
    await runtime.publish('in', jobs('a', 1500));
    await untilStored(1499);
    assert.match(
      flows()
        .flatMap((flow) => noteLines(flow))
        .join(),
      /p: tenant "a" has 0 running and 1499 waiting.*perTenant.perSecond/,
    );
    await (await runtime.eventLog()).seek('in', 'p', 'end');
    // It has to wait for the sweep.
    await runtime.erase('a/7');
    await runtime.publish('in', jobs('b', 200, 1));
    await untilStored(199);
    await eventually(async () => (await runtime.pipelines.lag('p')) === 199);
    await runtime.pipelines.pause('p');
    await runtime.close();
    rmSync(join(dataDir, 'stores'), { recursive: true });
    runtime = await open({ name: 'q', formerly: 'p' });
    await runtime.publish('in', { type: 'job', id: 'last', partitionkey: 'b/0' });
    await runtime.pipelines.drain('q');
    assert.equal(handled, ['a0', ...jobs('b', 200).map(({ id }) => id), 'last']);
  } finally {
    await runtime.close();
    rmSync(dataDir, { recursive: true });
  }
});

t('over Kafka, a drain right after the start waits for its partitions', async () => {
  const ensemble = { clientPort: 0, replicas: 1, inMemory: true };
  const broker = await start({ config: { ensemble: { ...ensemble, kafkaPort: 0 } }, log: () => {} });
  const brokers = [`127.0.0.1:${(await broker.status()).replicas[0]?.kafkaPort}`];
  const runtime = await start({
    log: () => {},
    config: {
      ensemble,
      propagator: { use: 'kafka', options: { brokers } },
      pipelines: [{ name: 'p', topic: 'in', handler: { use: () => {}, limits: { perTenant: {} } } }],
    },
  });
  try {
    await runtime.publish('in', jobs('a', 20));
    assert.ok(await runtime.pipelines.drain('p', { withinMs: 120_000 }));
    assert.is((await runtime.statusOf('p')).handled, 20);
  } finally {
    await runtime.stop();
    await broker.stop();
  }
});

t(
  'behind four tenants with a backlog of workflows, a fifth starts within one round, and priority 1 at the next free slot',
  async () => {
    const started: string[] = [];
    const ends: (() => void)[] = [];
    const work = (name: string) => () =>
      new Promise<void>((resolve) => {
        started.push(name);
        ends.push(resolve);
      });
    const use = defineWorkflow({
      name: 'import',
      startOn: 'job',
      async run(_, { key, step }) {
        await step('read', work(key));
        await step('write', work(key));
      },
    });
    const topology = await testTopology({
      propagator: 'log',
      pipelines: [
        { name: 'p', topic: 'in', handler: { use, concurrency: 8, limits: { perTenant: {} }, priorities: true } },
      ],
    });
    /** Ends so many steps, one by one. @returns the keys that start instead */
    const next = async (count: number): Promise<string[]> => {
      const before = started.length;
      for (let left = count; left > 0; left -= 1) {
        ends.shift()?.();
        await topology.advance(100);
      }
      return started.slice(before);
    };
    try {
      for (const tenant of 'abcd') await topology.publish('in', jobs(tenant, RUNS));
      assert.is(started.length, 8);
      await topology.publish('in', jobs('e', 1));
      assert.equal(
        (await next(5)).map(([tenant]) => tenant),
        [...'abcde'],
      );
      await topology.publish('in', { type: 'job', partitionkey: 'd/urgent', priority: 1 });
      assert.equal(await next(1), ['d/urgent']);
      assert.ok((await next(9)).includes('d/urgent'), 'its second step inherits the priority');
    } finally {
      await topology.close();
    }
  },
);

t('erasing a tenant ends its workflows and the children that they call, and leaves those of others', async () => {
  const started: string[] = [];
  let release = (): void => {};
  const released = new Promise<void>((resolve) => (release = resolve));
  const parent = defineWorkflow({
    name: 'parent',
    startOn: 'job',
    async run(_, { key, call, map, step }) {
      await map([0, 1], (n) =>
        call(`part ${n}`, 'parts', { type: 'job', partitionkey: `${key}/${n}` }, { cancelWith: 'stop' }),
      );
      await step('end', () => void started.push(key));
    },
  });
  const child = defineWorkflow({
    name: 'child',
    startOn: 'job',
    cancelOn: 'stop',
    run: (_, { key, step }) =>
      step('work', () => {
        started.push(key);
        return released;
      }),
  });
  const limits = { perTenant: { concurrent: 1 } };
  const topology = await testTopology({
    propagator: 'log',
    pipelines: [
      { name: 'parents', topic: 'in', handler: { use: parent, limits } },
      { name: 'children', topic: 'parts', handler: { use: child, concurrency: 4, limits } },
    ],
  });
  try {
    await topology.publish('in', [...jobs('a', 3), ...jobs('b', 1)]);
    await topology.advance(3000);
    assert.equal(started.map(([tenant]) => tenant).sort(), ['a', 'b']);
    assert.is((await topology.erase({ prefix: 'a/' })).found?.count, 9);
    release();
    await topology.advance(600_000);
    assert.equal(
      started.slice(2).map(([tenant]) => tenant),
      ['b', 'b'],
    );
    assert.is(started.at(-1), 'b/0');
    assert.is((await topology.erase({ prefix: 'a/' })).found?.count, 0);
  } finally {
    await topology.close();
  }
});

t.run();
