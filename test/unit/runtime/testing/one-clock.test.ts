/** Ensembles and topologies that share a virtual clock: time passes for all of them, and only when the test advances it. */

import { resolve } from 'node:path';
import {
  startTestEnsemble,
  type TestEnsemble,
  type TestEnsembleOptions,
  type TestTopology,
  type TestTopologyOptions,
  testTopology,
  VirtualClock,
} from '../../../../runtime/app/testing.ts';
import { eventually } from '../../../support/eventually.ts';
import { testPlugin } from '../../../support/pipelines.ts';
import { resetScript, script } from '../../../support/plugins/scripted-handler.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('runtime/testing/one clock');
const START_MS = Date.UTC(2030, 0, 1, 11, 59, 50);
let clock: VirtualClock;
let opened: { close(): Promise<void> }[] = [];

t.before.each(() => {
  resetScript();
  clock = new VirtualClock(START_MS);
});
t.after.each(async () => {
  await Promise.all(opened.map((each) => each.close()));
  opened = [];
});

async function ensembleOf(options: TestEnsembleOptions = {}): Promise<TestEnsemble> {
  const ensemble = await startTestEnsemble({ replicas: 1, clock, tickTimeMs: 500, ...options });
  opened.push(ensemble);
  return ensemble;
}

async function topologyOf(pipelines: TestTopologyOptions['pipelines']): Promise<TestTopology> {
  const topology = await testTopology({ clock, pipelines, directory: resolve('.') });
  opened.push(topology);
  return topology;
}

function countOf(data: unknown): unknown {
  return typeof data === 'object' && data !== null && 'count' in data ? data.count : null;
}

/** Milliseconds since the clock began at which a topic took events. */
function times(topology: TestTopology, topic: string): readonly number[] {
  return topology.events(topic).map(({ atMs }) => atMs);
}

t('mtimes follow the clock, also on a restarted replica', async () => {
  const ensemble = await ensembleOf({ replicas: 3 });
  const client = ensemble.client();
  await client.create('/one');
  await ensemble.kill('leader');
  await ensemble.settled();
  await client.create('/two');
  assert.equal([(await client.exists('/one'))?.mtime, (await client.exists('/two'))?.mtime], [START_MS, START_MS]);
  await clock.advance(1234.5);
  await client.setData('/one', 'x');
  assert.is((await client.exists('/one'))?.mtime, START_MS + 1234);
  assert.is(ensemble.clock.now(), START_MS + 1234);
});

t('the session of a disconnected client expires exactly by the clock', async () => {
  const ensemble = await ensembleOf();
  const watching = ensemble.client();
  const client = ensemble.client({ sessionTimeoutMs: 4000 });
  await client.create('/mine', null, { mode: 'ephemeral' });
  await watching.connected();
  await ensemble.cut({ client });
  await clock.advance(3999);
  assert.ok(await watching.exists('/mine'));
  await clock.advance(501);
  assert.is(await watching.exists('/mine'), null);
});

for (const carrier of ['tcp', 'bus'] as const) {
  t(`a client over ${carrier} without a connection gives up its session exactly by the clock`, async () => {
    // In real time this would take longer than the test waits.
    const ensemble = await ensembleOf({ tickTimeMs: 2000 });
    const client = ensemble.client({ sessionTimeoutMs: 30_000, carrier });
    await client.connected();
    await ensemble.cut({ client });
    await clock.advance(39_999);
    assert.is(client.state, 'suspended');
    await clock.advance(1);
    await eventually(() => client.state === 'lost');
  });
}

t('session ids stay unique if a replica restarts while the clock stands still', async () => {
  const ensemble = await ensembleOf();
  const empty = await ensemble.snapshot();
  const ids = new Set<string>();
  for (let lives = 0; lives < 3; lives += 1) {
    const client = ensemble.client();
    await client.exists('/');
    ids.add(`${client.sessionId?.hi} ${client.sessionId?.lo}`);
    await ensemble.restore(empty);
  }
  assert.is(ids.size, 3);
});

t('a TTL znode expires by the clock', async () => {
  const ensemble = await ensembleOf({ extendedTypes: true, containerCheckIntervalMs: 1000 });
  const client = ensemble.client();
  await client.create('/short', null, { mode: 'persistentWithTtl', ttlMs: 5000 });
  await clock.advance(4000);
  assert.ok(await client.exists('/short'));
  await clock.advance(3000);
  assert.is(await client.exists('/short'), null);
});

t('retries, timeouts, windows, cron, delays and expiries happen exactly by the clock', async () => {
  const topology = await topologyOf([
    {
      name: 'retried',
      topic: 'orders',
      handler: {
        use: testPlugin('scripted-handler'),
        timeoutMs: 5000,
        retry: { attempts: 3, delayMs: 1000, maxDelayMs: 60_000, jitter: 0 },
      },
    },
    { name: 'done', topic: 'done' },
    { name: 'noon', topic: 'noon', generator: { use: 'cron', options: { schedule: '0 12 * * *' } } },
    {
      name: 'counted',
      topic: 'readings',
      operators: [{ use: 'window', options: { tumbling: { sizeMs: 10_000 }, idleMs: 1000 } }],
      to: 'counts',
    },
    { name: 'counts', topic: 'counts' },
  ]);
  let handled = 0;
  script.act = async ({ type }) => {
    handled += 1;
    if (handled === 1) throw new Error('not yet');
    return { events: [{ topic: 'done', event: { type: `${type} done` } }] };
  };
  topology.fail('retried', { at: 'handler', with: 'hang', when: ({ type }) => type === 'slow' });
  await topology.publish('orders', [{ type: 'retried' }]);
  await topology.publish('readings', [{ type: 'reading' }, { type: 'reading' }]);
  await clock.advance(20_000);
  assert.equal(times(topology, 'done'), [1000], 'a retry');
  assert.equal(times(topology, 'noon'), [10_000], 'cron');
  assert.equal(
    topology.events('counts').map(({ atMs, event }) => [atMs, event.time, countOf(event.data)]),
    [[10_000, '2030-01-01T12:00:00.000Z', 2]],
    'a window',
  );
  await topology.publish('orders', [{ type: 'slow' }]);
  await clock.advance(10_000);
  assert.is(times(topology, 'done').at(-1), 26_000, 'a timeout of 5 s, and a retry 1 s later');
  const inSeconds = (seconds: number): string => new Date(clock.now() + seconds * 1000).toISOString();
  await topology.publish('orders', [{ type: 'delayed', notbefore: inSeconds(3600) }]);
  // Expires before its delay ends.
  await topology.publish('orders', [{ type: 'stale', notbefore: inSeconds(7200), expiresat: inSeconds(7000) }]);
  await clock.advance(3_599_999);
  assert.is(times(topology, 'done').length, 2);
  await clock.advance(1);
  assert.is(times(topology, 'done').at(-1), 30_000 + 3_600_000, 'a delayed event');
  await clock.advance(7_200_000);
  assert.is(times(topology, 'done').length, 3);
  assert.is(topology.status().pipelines[0]?.expired, 1, 'an event that has expired');
});

t('an ensemble and a topology always have the same time', async () => {
  const ensemble = await ensembleOf();
  const seen: string[] = [];
  script.act = () => {
    seen.push(`${clock.now() - START_MS} ${ensemble.clock.now() - START_MS}`);
    return undefined;
  };
  const generator = { use: 'interval', options: { everyMs: 700 } };
  await topologyOf([{ name: 'ticks', topic: 'ticks', generator, handler: { use: testPlugin('scripted-handler') } }]);
  await clock.advance(2000);
  assert.equal(seen, ['700 700', '1400 1400']);
  await ensemble.clock.advance(100);
  assert.equal(seen.at(-1), '2100 2100', 'either clock moves both');
});

t('a closed ensemble no longer follows the clock', async () => {
  const ensemble = await startTestEnsemble({ replicas: 1, clock });
  await ensemble.close();
  await clock.advance(1000);
  assert.is(ensemble.clock.aheadMs, 0);
});

t.run();
