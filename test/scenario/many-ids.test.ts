/** A topic with `dedupeMs` forgets no id early, unless you set `dedupeCount`. When it is full, it holds up new events. */

import { PublishRefusedError } from '../../runtime/app/index.ts';
import { testTopology } from '../../runtime/app/testing.ts';
import { FINGERPRINTS } from '../../runtime/events/topics/produce/window-bounds.ts';
import { eventually } from '../support/eventually.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/many-ids');
const { idsMax } = FINGERPRINTS;
const HOUR_MS = 3_600_000;

t.after.each(() => {
  FINGERPRINTS.idsMax = idsMax;
});

const order = (id: number) => ({ type: 'order', source: '/shop', id: String(id) });
const isFull = (error: unknown): boolean =>
  error instanceof PublishRefusedError && error.code === 'IDS_FULL' && /set dedupeCount/.test(error.message);

t('ids beyond 100,000 are remembered, also after a restart, unless dedupeCount asks for that bound', async () => {
  const directory = makeTemporaryDirectory('many-ids');
  const droppedOf = async (orders: object, ids: readonly number[]) => {
    const ensemble = { dataDir: directory.path, clientPort: 0, replicas: 1 };
    const runtime = await start({ config: { ensemble, topics: { orders } }, log: () => {} });
    try {
      await runtime.publish('orders', ids.map(order));
      return (await (await runtime.eventLog()).openTopic('orders')).counts.repeated;
    } finally {
      await runtime.close();
    }
  };
  try {
    const unbounded = { dedupeMs: HOUR_MS };
    assert.is(await droppedOf(unbounded, [...Array(105_000).keys(), 0]), 1);
    assert.is(await droppedOf({ ...unbounded, dedupeCount: 100_000 }, [1, 104_000]), 1);
    assert.is(await droppedOf(unbounded, [2, 104_000]), 2);
  } finally {
    directory.remove();
  }
});

t('a full partition refuses new events and holds up a handler, until it has room', async () => {
  FINGERPRINTS.idsMax = 2;
  const handler = { use: 'forward', options: { topic: 'orders' } };
  const config = {
    ensemble: { inMemory: true, clientPort: 0, replicas: 1 },
    topics: { orders: { dedupeMs: HOUR_MS } },
    pipelines: [{ name: 'p', topic: 'in', handler }],
  };
  const lines: string[] = [];
  const runtime = await start({ config, log: (_, line) => void lines.push(line) });
  try {
    await runtime.publish('orders', [order(1), order(2)]);
    await assert.rejects(runtime.publish('orders', order(3)), isFull);
    await runtime.publish('orders', order(1));
    const topic = await (await runtime.eventLog()).openTopic('orders');
    const status = async () => JSON.stringify(await runtime.status());
    assert.match(await status(), /writeProblem[^}]*remembers 2 ids/);
    await runtime.publish('in', order(4));
    await eventually(() => lines.some((line) => /waits: .*topic orders is full/.test(line)));
    assert.is(topic.counts.published, 2);
    FINGERPRINTS.idsMax = 3;
    await eventually(() => topic.counts.published === 3);
    assert.not.match(await status(), 'writeProblem');
  } finally {
    await runtime.close();
  }
});

t('the test kit follows the same rule', async () => {
  FINGERPRINTS.idsMax = 2;
  const topology = await testTopology({ topics: { orders: { dedupeMs: HOUR_MS } } });
  try {
    await topology.publish('orders', [order(1), order(2), order(1)]);
    await assert.rejects(topology.publish('orders', order(3)), isFull);
    await topology.advance(HOUR_MS + 1);
    await topology.publish('orders', order(3));
    assert.is(topology.events('orders').length, 3);
  } finally {
    await topology.close();
  }
});

t.run();
