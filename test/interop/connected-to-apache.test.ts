/**
 * One configuration with replicas of its own, and connected to Apache ZooKeeper 3.8 and 3.9: the same znodes come of it, also where the
 * server is killed while events flow.
 */

import { isOutcome } from '../../core/kit/errors.ts';
import type { Configuration } from '../../runtime/app/index.ts';
import { type PipelineStatus, type Runtime, start } from '../../runtime/app/index.ts';
import { type Client, connect } from '../../runtime/client/index.ts';
import { apache39ClassPath } from '../support/apache-39.ts';
import { type ApacheEnsemble, sharedApacheZooKeeper, startApacheZooKeeper } from '../support/apache-zookeeper.ts';
import { eventually } from '../support/eventually.ts';
import { testPlugin } from '../support/pipelines.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('interop/connected to Apache');

const ended: (() => Promise<unknown>)[] = [];
t.after.each(async () => {
  for (const end of ended.splice(0).reverse()) await end();
});

function relaying(count: number, pauseMs = 0): Configuration {
  const generator = { use: testPlugin('counting-generator'), options: { count, keys: 7, pauseMs } };
  return {
    propagator: 'memory',
    znodes: { '/config/limits': 'unlimited' },
    pipelines: [
      { name: 'relay', topic: 'in', generator, handler: { use: testPlugin('relay-handler'), threads: 1 } },
      { name: 'out', topic: 'out' },
    ],
  };
}

async function run(ensemble: Configuration['ensemble'], content: Configuration): Promise<Runtime> {
  const runtime = await start({ config: { propagator: 'memory', ...content, ensemble }, log: () => undefined });
  ended.push(() => runtime.close());
  return runtime;
}

async function startApache(classPath?: string): Promise<ApacheEnsemble> {
  const apache = await startApacheZooKeeper(classPath === undefined ? {} : { classPath });
  ended.push(() => apache.stop());
  return apache;
}

async function relayed(runtime: Runtime, count: number): Promise<void> {
  const client = runtime.client();
  const total = JSON.stringify({ count, sum: (count * (count - 1)) / 2 });
  await eventually(async () => (await client.getData('/relayed')).data?.toString() === total);
  await eventually(async () => {
    return (await client.getData('/threadkeeper/pipelines/relay/checkpoint')).data?.toString() === String(count);
  });
}

/** Where processes that are connected meet. Replicas of one's own have no others to meet. */
const MEETING = /^\/threadkeeper\/(calls|elections|erasing|generators|paused|processes)\b|\/effects@/;

/** Path and data of everything, without what differs from one run to the next: marks of transactions, and times. */
async function contentOf(client: Client, path = '/'): Promise<readonly string[]> {
  // The texts that a handler has replaced depend on how its commits were batched.
  if (MEETING.test(path) || path === '/threadkeeper/last-good') return [];
  const [{ data }, { children }] = await Promise.all([client.getData(path), client.getChildren(path)]);
  const text = (data?.toString() ?? '').replace(/\{"run":"[^"]*","commit":\d+\}|"time":"[^"]*"/, '');
  const below = children.filter((name) => path !== '/' || name !== 'zookeeper').toSorted();
  const lines = [`${path} ${text}`];
  for (const name of below) lines.push(...(await contentOf(client, `${path === '/' ? '' : path}/${name}`)));
  return lines;
}

const COUNT = 500;
/** More than there is time for. */
const MANY = 100_000_000;

for (const [version, startIt] of [
  ['3.8', sharedApacheZooKeeper],
  ['3.9', () => startApache(apache39ClassPath())],
] as const) {
  t(`Apache ZooKeeper ${version} holds what replicas of the process would hold`, async () => {
    const own = await run({ inMemory: true, clientPort: 0, replicas: 1 }, relaying(COUNT));
    const ensemble = { connect: `${(await startIt()).connectString}/team/app` };
    const connected = await run(ensemble, relaying(COUNT));
    await Promise.all([relayed(own, COUNT), relayed(connected, COUNT)]);
    const [expected, found] = [await contentOf(own.client()), await contentOf(connected.client())];
    assert.ok(found.length > 10);
    assert.equal(found, expected);
    const applied = await connected.liveConfig.apply({ content: { ...relaying(COUNT), ensemble } });
    assert.equal([applied.changed, applied.restart], [false, []]);
    const changed = { ...relaying(2 * COUNT), ensemble };
    assert.is((await connected.liveConfig.apply({ content: changed })).number, 2);
    await relayed(connected, 2 * COUNT);
    assert.is((await connected.liveConfig.rollback(1)).number, 3);
  });
}

t('a generator that needs every commit is refused, since Apache ZooKeeper does not tell them', async () => {
  const { connectString } = await sharedApacheZooKeeper();
  const generator = { use: 'znode-watch', options: { path: '/config' } };
  const starting = run(
    { connect: `${connectString}/refused` },
    { pipelines: [{ name: 'changes', topic: 'changes', generator }] },
  );
  await assert.rejects(starting, /pipelines\[0\]\.generator: expected another generator/);
});

t('a server that is killed while events flow, and comes back, costs no event and counts none twice', async () => {
  const apache = await startApache();
  const runtime = await run({ connect: apache.connectString }, relaying(MANY, 20));
  for (let outage = 1; outage <= 3; outage += 1) {
    await eventuallyMore(runtime);
    await apache.kill9(0);
    await eventually(async () => (await runtime.status()).connection?.server === null);
    await apache.restart(0);
  }
  await eventuallyMore(runtime);
  assert.ok(await runtime.pipelines.drain('relay', { withinMs: 120_000 }));
  const relayedOnce = JSON.parse((await runtime.client().getData('/relayed')).data?.toString() ?? '{}');
  assert.is(relayedOnce.count, statusOf(runtime)?.generated);
});

function statusOf(runtime: Runtime): PipelineStatus | undefined {
  return runtime.pipelines.status().pipelines.find(({ name }) => name === 'relay');
}

async function eventuallyMore(runtime: Runtime): Promise<void> {
  const before = statusOf(runtime)?.handled ?? 0;
  await eventually(() => (statusOf(runtime)?.handled ?? 0) > before);
}

t('with a login, the znodes that a process left open are closed to other clients, and it goes on', async () => {
  const servers = `${(await sharedApacheZooKeeper()).connectString}/closed-${process.pid}`;
  const before = await run({ connect: servers }, relaying(10));
  await relayed(before, 10);
  await before.close();
  const after = await run({ connect: servers, connectAuth: { digest: 'shop:pw' } }, relaying(20));
  await relayed(after, 20);
  assert.equal(after.liveConfig.condition, { number: 2, problem: null });
  await after.liveConfig.planRollback(2);
  await assert.rejects(after.liveConfig.rollback(1), /others could have written/);
  const other = connect(servers);
  ended.push(() => other.close());
  for (const path of ['config/applied', 'config/history/1', 'pipelines/relay/checkpoint']) {
    await assert.rejects(other.setData(`/threadkeeper/${path}`, ''), (error: unknown) => isOutcome(error, 'NO_AUTH'));
  }
});

t.run();
