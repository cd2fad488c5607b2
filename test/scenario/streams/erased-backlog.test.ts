/** After an erase, steps and operators make its keys only from later events, also if the stream had not read the earlier ones (E972). */

import { defineOperator } from 'threadkeeper/plugin';
import { propertiesOf } from '../../../core/kit/properties.ts';
import { definePipeline, type Stream } from '../../../plugins/streams/index.ts';
import type { PipelineSettings, Runtime } from '../../../runtime/app/index.ts';
import { testTopology } from '../../../runtime/app/testing.ts';
import { eventually } from '../../support/eventually.ts';
import { findFreePorts } from '../../support/free-ports.ts';
import { start } from '../../support/start-runtime.ts';
import { assert, suite } from '../../support/suite.ts';
import { unchecked } from '../../support/unchecked.ts';
import { afterCall, Service, Site, valuesOf } from './backfill-support.ts';
import { add, at, numbers, SUM } from './support.ts';

const t = suite('scenario/streams/erased-backlog', { timeoutMs: 120_000 });
const site = new Site();
t.after.each(() => site.close());
t.after(() => site.directory.remove());

const ONE = { topics: { numbers: { partitions: 1 } } };

const userOf = (value: number) => `user-${value}`;
const streamOf = (chain: (values: Stream<number>) => unknown) =>
  definePipeline('p', (from) => void chain(from(numbers)));
const ofOperators = (...operators: readonly unknown[]) => ({ name: 'p', topic: 'numbers', operators });
const KEY_BY = { use: 'keyBy', options: { by: 'subject' } };
const MAP = { use: 'map', options: { key: 'subject' } };
const sumOf = ({ sum }: { readonly sum: number }) => sum;
const DAILY = {
  use: 'window',
  options: { tumbling: { sizeMs: 86_400_000 }, early: true, aggregates: { sum: { by: 'sum', of: 'data' } } },
};
const MAKERS = {
  keyBy: streamOf((values) => values.keyBy(userOf).scan(add, 0).keep()),
  groupBy: streamOf((values) => values.groupBy(userOf).aggregate(SUM).map(sumOf).keep()),
  'keyBy before mapAsync': streamOf((values) => afterCall(values.keyBy(userOf)).scan(add, 0).keep()),
  'the operator keyBy before a window': ofOperators(KEY_BY, DAILY, 'keep'),
  'the operator map before a window': ofOperators(MAP, DAILY, 'keep'),
};
const ofUser = (second: number, key: string, user: number) => ({ ...at(second, key, user), subject: userOf(user) });

async function sumsIn(app: Pick<Runtime, 'states' | 'catchUp'>): Promise<string> {
  await app.catchUp('p');
  const rows = Object.entries(await valuesOf(app, 'p'));
  return rows.map(([key, value]) => `${key}=${propertiesOf(value).sum ?? value}`).join(' ');
}

async function checkBacklog(app: Pick<Runtime, 'states' | 'catchUp' | 'publish' | 'pause' | 'resume' | 'erase'>) {
  await app.publish(numbers, ofUser(1, 'a', 1));
  await app.catchUp('p');
  await app.pause('p');
  await app.publish(numbers, [ofUser(2, 'b', 1), ofUser(3, 'c', 2)]);
  await app.erase('user-1', { topics: [] });
  await app.resume('p');
  assert.is(await sumsIn(app), 'user-2=2');
  await app.publish(numbers, ofUser(4, 'd', 1));
  assert.is(await sumsIn(app), 'user-1=1 user-2=2');
}

t('keyBy makes no erased key from a backlog on Kafka', async () => {
  const [kafkaPort = 0] = await findFreePorts(1);
  const ensemble = { replicas: 1, clientPort: null, dataDir: `${site.dataDir}-broker`, kafkaPort };
  await using _broker = await start({ config: { ...ONE, propagator: 'log', ensemble }, log() {} });
  const propagator = { use: 'kafka', options: { brokers: `127.0.0.1:${kafkaPort}` } };
  await checkBacklog(await site.deploy(MAKERS.keyBy, { propagator, topics: {} })).finally(() => site.close());
});

t('keyBy makes no erased key from a backlog in the test kit', async () => {
  await using topology = await testTopology({ handlers: [MAKERS.keyBy] });
  await checkBacklog(unchecked(topology));
});

for (const [what, pipeline] of Object.entries(MAKERS)) {
  t(`${what} makes no erased key from a backlog, and does from later events`, async () => {
    await checkBacklog(await site.deploy(unchecked(pipeline), ONE));
  });

  t(`${what} makes no erased key after a restart, in a backfill or in a reprocess`, async () => {
    let app = await site.deploy(unchecked(pipeline));
    await app.pause('p');
    await app.publish(numbers, [ofUser(1, 'a', 1), ofUser(2, 'b', 1), ofUser(3, 'c', 2)]);
    await app.erase('user-1', { topics: [] });
    await app.publish(numbers, ofUser(4, 'd', 1));
    app = await site.deploy(unchecked(pipeline));
    await app.resume('p');
    assert.is(await sumsIn(app), 'user-1=1 user-2=2');
    await app.backfill('p');
    assert.is(await sumsIn(app), 'user-1=1 user-2=2');
    await app.reprocess('p');
    assert.is(await sumsIn(app), 'user-1=1 user-2=2');
  });
}

for (const propagator of ['log', 'memory'])
  t(`the operator keyBy emits no erased key from a backlog, also without a table: ${propagator}`, async () => {
    const pipelines = [{ ...ofOperators(KEY_BY), to: 'out' }];
    const topics = { numbers: { partitions: 1, propagator }, out: { partitions: 1 } };
    const app = await site.deploy(MAKERS.keyBy, { pipelines, topics, strict: false });
    await app.pause('p');
    await app.publish(numbers, [ofUser(1, 'a', 1), ofUser(2, 'b', 2)]);
    await app.erase('user-1', { topics: ['out'] });
    await app.publish(numbers, ofUser(3, 'c', 1));
    await app.resume('p');
    await app.catchUp('p');
    assert.equal(await Array.fromAsync(app.read('out'), ({ partitionkey }) => partitionkey), ['user-2', 'user-1']);
  });

const inList = (event: ReturnType<typeof ofUser>) => ({ ...event, data: [event.data] });
const OWN = defineOperator({
  name: 'own',
  create: () => ({ apply: (event) => [{ event: { ...event, partitionkey: String(event.subject) }, topic: null }] }),
});
const REKEYING = {
  map: [MAP],
  split: [{ use: 'split', options: { part: 'data', key: 'subject' } }],
  window: [{ use: 'window', options: { by: 'subject', tumbling: { sizeMs: 86_400_000 }, early: true } }],
  'an operator of yours': [OWN],
};

async function withBacklog(operators: readonly unknown[]) {
  const pipelines = [unchecked<PipelineSettings>({ ...ofOperators(...operators), to: 'out' })];
  const topics = { numbers: { partitions: 2 }, out: { partitions: 1 } };
  const ensemble = { replicas: 1, clientPort: null, dataDir: site.dataDir };
  const app = await start({ config: { propagator: 'log', ensemble, pipelines, topics }, log() {} });
  await app.pause('p');
  await app.publish(numbers.name, [inList(ofUser(1, 'a', 1)), inList(ofUser(2, 'b', 2))]);
  await app.erase('user-1', { topics: ['out'] });
  await app.resume('p');
  await app.catchUp('p');
  return app;
}

for (const [what, operators] of Object.entries(REKEYING))
  t(`${what} makes no erased key from a backlog, and does from later events`, async () => {
    await using app = await withBacklog(operators);
    const keys = () => Array.fromAsync(app.read('out'), ({ partitionkey }) => partitionkey);
    assert.equal(await keys(), ['user-2']);
    await app.publish(numbers.name, inList(ofUser(3, 'c', 1)));
    await app.catchUp('p');
    assert.equal(await keys(), ['user-2', 'user-1']);
  });

const PROBE = { part: 'type', is: 'probe' };
const ROW = { not: PROBE };
const STORING = {
  join: { left: PROBE, right: ROW, by: 'subject', withinMs: 3_600_000 },
  lookup: { table: ROW, by: 'subject', missing: 'drop' },
};

for (const [use, options] of Object.entries(STORING))
  t(`${use} stores no event of a backlog under an erased key`, async () => {
    await using app = await withBacklog([{ use, options }]);
    const probes = [ofUser(3, 'finds-1', 1), ofUser(3, 'finds-2', 2)].map((one) => ({ ...one, type: 'probe' }));
    await app.publish(numbers.name, probes);
    await app.catchUp('p');
    assert.equal(await Array.fromAsync(app.read('out'), ({ partitionkey }) => partitionkey), ['finds-2']);
  });

t('mapAsync is not called for an erased key, and a call that has begun does not make it', async () => {
  const service = new Service();
  const stream = streamOf((values) => values.keyBy(userOf).mapAsync(service.call).scan(add, 0).keep());
  const app = await site.deploy(stream, ONE);
  service.close();
  await app.publish(numbers, at(1, 'a', 1));
  await eventually(() => service.waiting > 0);
  await app.erase('user-1', { topics: [] });
  service.open();
  assert.is(await sumsIn(app), '');
  await app.pause('p');
  await app.publish(numbers, [at(2, 'b', 1), at(3, 'c', 2)]);
  await app.erase('user-1', { topics: [] });
  await app.resume('p');
  assert.equal([await sumsIn(app), service.calls], ['user-2=2', 2]);
});

t('a dead letter from before the erase does not make the key when you redrive it', async () => {
  let isStrict = true;
  const checked = (value: number) => (isStrict ? assert.unreachable('not yet') : value) as number;
  const app = await site.deploy(
    streamOf((values) => values.map(checked).keyBy(userOf).scan(add, 0).keep()),
    ONE,
  );
  await app.publish(numbers, [at(1, 'a', 1), at(2, 'b', 2)]);
  await app.catchUp('p');
  await app.erase('user-1', { topics: [] });
  isStrict = false;
  await app.pipelines.redrive({ pipeline: 'p' });
  await eventually(async () => (await app.stateOf('p', 'user-2')) === 2);
  assert.is(await sumsIn(app), 'user-2=2');
});

t.run();
