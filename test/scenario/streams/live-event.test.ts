/** A merge on the event log asks no other thread about a live event, and still keeps the order of times (E677). */

import { join } from 'node:path';
import { Kafka, logLevel, Partitioners } from 'kafkajs';
import { partitionOfKey } from '../../../core/events/envelope/partitioner.ts';
import { definePipeline } from '../../../plugins/streams/index.ts';
import type { Runtime } from '../../../runtime/app/index.ts';
import { liveCostOf, MORE_MESSAGES_MAX } from '../../bench/one-pipeline/live-event.ts';
import { eventually } from '../../support/eventually.ts';
import { THIS_CHECKOUT } from '../../support/releases.ts';
import { start } from '../../support/start-runtime.ts';
import { assert, suite } from '../../support/suite.ts';
import { makeTemporaryDirectory } from '../../support/temporary-directory.ts';
import { at, START_MS } from './support.ts';

const t = suite('scenario/streams/live event', { timeoutMs: 120_000 });
const directory = makeTemporaryDirectory('live-event');
let runtime: Runtime | null = null;

t.after.each(async () => {
  await runtime?.close();
  runtime = null;
});
t.after(() => directory.remove());

const order = definePipeline('order', (from) =>
  from('early')
    .merge(from('late'))
    .keyBy(() => 'all')
    .scan((seen: readonly number[], value) => [...seen, Number(value)], [])
    .keep(),
);

/** Its merge has handled an event of each input, so it has looked where both end. */
async function startMerging(name: string, kafkaPort: number | null): Promise<Runtime> {
  const ensemble = { replicas: 1, clientPort: 0, kafkaPort, dataDir: join(directory.path, name) };
  const config: object = { ensemble, propagator: 'log', pipelines: [order] };
  runtime = await start({ config, log() {} });
  await runtime.publish('early', at(1, 'a', 1));
  await runtime.publish('late', at(2, 'a', 2));
  await runtime.catchUp('order');
  return runtime;
}

/** An open transaction has the event of second 3. */
async function checkOrder(running: Runtime, commit: () => Promise<unknown>): Promise<void> {
  const { merges, feeders } = running.pipelines.services;
  const pipeline = feeders().host.byName.get('order');
  const seen = () => running.stateOf('order', 'all');
  await running.publish('late', at(4, 'a', 4));
  await eventually(async () => (pipeline && merges().runOf(pipeline)?.isHeldUp) || String(await seen()).includes('4'));
  await commit();
  await running.catchUp('order');
  assert.equal(await seen(), [1, 2, 3, 4]);
}

t('a definition that merges sends at most one message more to other threads than one that does not', async () => {
  const load = { root: THIS_CHECKOUT, warmUp: 10, singles: 15 };
  const merging = await liveCostOf({ ...load, merges: true }, directory.path);
  const separate = await liveCostOf({ ...load, merges: false }, directory.path);
  assert.ok(separate.messages > 0);
  assert.ok(merging.messages <= separate.messages + MORE_MESSAGES_MAX, JSON.stringify({ merging, separate }));
});

t('a later event waits for an open transaction of this process', async () => {
  const running = await startMerging('own', null);
  const { topics, znodes, closing } = running.pipelines.services;
  const part = await topics.named('early').propagator.prepare(topics.completeAll([at(3, 'a', 3)], '/test'), closing);
  await checkOrder(running, async () => {
    assert.is(await znodes.commit(part.ops), 'committed');
    part.committed();
  });
});

t('a list that is published in several slices is merged as a whole', async () => {
  const first = definePipeline('first', (from) =>
    from('hits')
      .keyBy(() => 'all')
      .scan((seen: readonly number[], value) => [...seen, Number(value)].slice(0, 2), [])
      .keep(),
  );
  const ensemble = { replicas: 1, clientPort: 0, dataDir: join(directory.path, 'slices') };
  const config: object = { ensemble, propagator: 'log', topics: { hits: { partitions: 2 } }, pipelines: [first] };
  runtime = await start({ config, log() {} });
  await runtime.publish('hits', at(1, 'a', 1));
  await runtime.catchUp('first');
  const other = ['b', 'c', 'd', 'e'].find((key) => partitionOfKey(key, 2) !== partitionOfKey('a', 2)) as string;
  const later = Array.from({ length: 2 * runtime.pipelines.services.topics.named('hits').batchMax }, () =>
    at(3, 'a', 3),
  );
  await runtime.publish('hits', [...later, at(2, other, 2)]);
  await runtime.catchUp('first');
  assert.equal(await runtime.stateOf('first', 'all'), [1, 2]);
});

t('a later event waits for an open transaction of a Kafka client', async () => {
  const running = await startMerging('client', 0);
  const brokers = [`127.0.0.1:${(await running.status()).replicas[0]?.kafkaPort}`];
  const options = { transactionalId: 'writer', idempotent: true, createPartitioner: Partitioners.DefaultPartitioner };
  const producer = new Kafka({ brokers, logLevel: logLevel.NOTHING }).producer(options);
  await producer.connect();
  try {
    const transaction = await producer.transaction();
    await transaction.send({ topic: 'early', messages: [{ value: '3', timestamp: String(START_MS + 3000) }] });
    await checkOrder(running, () => transaction.commit());
  } finally {
    await producer.disconnect();
  }
});

t.run();
