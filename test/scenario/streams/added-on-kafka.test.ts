/** Deploys that add a table on Kafka, with two workers. Kafka is our own port here. */

import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { definePipeline, type Stream } from '../../../plugins/streams/index.ts';
import { type App, defineApp, type Runtime } from '../../../runtime/app/index.ts';
import { startTestEnsemble } from '../../../runtime/app/testing.ts';
import { eventually } from '../../support/eventually.ts';
import { findFreePorts } from '../../support/free-ports.ts';
import { start } from '../../support/start-runtime.ts';
import { assert, suite } from '../../support/suite.ts';
import { makeTemporaryDirectory } from '../../support/temporary-directory.ts';
import { valuesOf } from './backfill-support.ts';
import { add, at, numbers, SUM } from './support.ts';

const t = suite('scenario/streams/added-on-kafka', { timeoutMs: 300_000 });
const directory = makeTemporaryDirectory('added-on-kafka');
const [kafkaPort = 0] = await findFreePorts(1);
const broker: Runtime = await start({
  config: { ensemble: { replicas: 1, clientPort: 0, inMemory: true, kafkaPort } },
  log: () => {},
});
const ensemble = await startTestEnsemble({ replicas: 1 });
const apps: App[] = [];
const KEYS = Array.from({ length: 12 }, (_, key) => `k${key}`);
const each = (value: number) => Object.fromEntries(KEYS.map((key) => [key, value]));

const stopAll = () => Promise.all(apps.splice(0).map((app) => app.stop()));
t.after(async () => {
  await stopAll();
  await Promise.all([ensemble.close(), broker.close()]);
  directory.remove();
});

type Build = (values: Stream<number>) => unknown;

const sum = (name: string) => (values: Stream<number>) => values.scan(add, 0, { name: `${name}-sum` }).keep({ name });
const latest: Build = (values) => values.keyBy(() => 'all').keep({ name: 'latest' });
const windows = (sizeMs: number): readonly Build[] => {
  const sums = (values: Stream<number>, name: string) =>
    values
      .window({ tumbling: { sizeMs } }, { name, early: true })
      .aggregate(SUM)
      .map((result) => result.sum);
  return [
    (values) => sums(values, 'by-key').keep({ name: 'windows' }),
    (values) =>
      sums(values, 'for-all')
        .keyBy(() => 'all')
        .keep({ name: 'newest' }),
  ];
};
const total: Build = (values) => sum('total')(values.keyBy(() => 'all'));

async function worker(name: string, ...builds: readonly Build[]): Promise<App> {
  const definition = definePipeline('p', (from) => void builds.map((build) => build(from(numbers))));
  const config = {
    ensemble: { connect: `${ensemble.connectString}/app`, name },
    propagator: { use: 'kafka', options: { brokers: `127.0.0.1:${kafkaPort}`, partitions: 4 } },
  };
  // In one directory, a second app would replace the first.
  const cwd = join(directory.path, name);
  mkdirSync(cwd, { recursive: true });
  const app = defineApp({ handlers: [definition], cwd, config, env: {}, signals: false, log() {} });
  await app.start();
  apps.push(app);
  return app;
}

async function feed(app: App, second: number, value: number): Promise<void> {
  await app.publish(
    numbers,
    KEYS.map((key) => at(second, key, value)),
  );
  await app.catchUp('p');
}

/** Its findings also have those of the other worker. */
async function lackingIn(app: App): Promise<readonly string[]> {
  const { lacksPast = [] } = (await app.status()).pipelines.pipelines[0]?.signs ?? {};
  return lacksPast.map(({ tables, cause }) => `${tables}: ${cause}`);
}

/** Both have their partitions before the backfill begins. */
async function deployToBoth(...builds: readonly Build[]): Promise<readonly [App, App]> {
  await apps[0]?.pause('p');
  await stopAll();
  const both = await Promise.all([worker('one', ...builds), worker('two', ...builds)]);
  const hasShare = async (app: App) => (await lackingIn(app)).length > 0;
  await eventually(async () => (await hasShare(both[0])) && (await hasShare(both[1])), { withinMs: 60_000 });
  await both[0].resume('p');
  return both;
}

t('each worker fills its own partitions, and catchUp waits for both', async () => {
  const old = await worker('one', sum('old'), ...windows(10_000));
  await feed(old, 1, 1);
  await old.publish(numbers, at(5, 'k0', 0));
  await old.catchUp('p');
  const [one, two] = await deployToBoth(sum('old'), sum('new'), latest, ...windows(10_000));
  await feed(one, 2, 2);
  assert.equal([await valuesOf(one, 'p/new'), await valuesOf(one, 'p/latest')], [each(3), { all: 0 }]);
  await feed(two, 3, 4);
  assert.equal([await valuesOf(two, 'p/new'), await two.countStates('p/new', { by: 'partial' })], [each(7), {}]);
});

t('so it is after a step has changed, but a table with other keys waits for a single worker', async () => {
  const [one] = await deployToBoth(sum('old'), sum('new'), ...windows(20_000));
  await one.catchUp('p');
  assert.equal(
    [await valuesOf(one, 'p/windows'), await one.countStates('p/windows', { by: 'partial' })],
    [each(7), {}],
  );
  assert.match((await lackingIn(one)).join(), /^p\/newest: its values may come from any worker/);
  await stopAll();
  const alone = await worker('one', sum('old'), sum('new'), ...windows(20_000));
  await alone.catchUp('p');
  assert.equal([await alone.countStates('p/newest', { by: 'partial' }), await lackingIn(alone)], [{}, []]);
});

t(
  'the first merging table is refused beside other workers, and continues with their state once they are gone',
  async () => {
    await assert.rejects(worker('three', sum('old'), total), /other workers still run them separately/);
    await stopAll();
    const app = await worker('three', sum('old'), sum('new'), total);
    await feed(app, 6, 8);
    const tables = await Promise.all(['old', 'new', 'total'].map((name) => valuesOf(app, `p/${name}`)));
    assert.equal(tables, [each(15), each(15), { all: 15 * KEYS.length }]);
  },
);

t('an added table gets the past without an erased key, whose events Kafka still has', async () => {
  await apps[0]?.erase(['k0'], { topics: [] });
  await stopAll();
  const app = await worker('three', sum('old'), sum('later'));
  await app.catchUp('p');
  const { k0: _, ...others } = each(15);
  assert.equal(await valuesOf(app, 'p/later'), others);
});

t.run();
