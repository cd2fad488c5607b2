/** Whatever else needs a definition ends its backfill, with an error, a line in the log and nothing changed, and does not wait for it. */

import { definePipeline } from '../../../plugins/streams/index.ts';
import type { Runtime } from '../../../runtime/app/index.ts';
import { eventually } from '../../support/eventually.ts';
import { findFreePorts } from '../../support/free-ports.ts';
import { grow } from '../../support/growth-results.ts';
import { start } from '../../support/start-runtime.ts';
import { assert, suite } from '../../support/suite.ts';
import { typeCommand } from '../../support/typed-commands.ts';
import { unchecked } from '../../support/unchecked.ts';
import { Service, Site, valuesOf } from './backfill-support.ts';
import { add, at, numbers } from './support.ts';

const t = suite('scenario/streams/backfill-ends', { timeoutMs: 120_000 });
const [OLD, NEW] = [
  { a: 1, d: 2 },
  { a: 10, d: 20 },
];
const site = new Site();
const others: Runtime[] = [];
let service = new Service();
/** Stands for a deploy that corrects a function. */
let factor = 1;

t.after.each(async () => {
  service.open();
  await site.close();
  for (const other of others.splice(0).reverse()) await other.close();
  [service, factor] = [new Service(), 1];
});
t.after(() => site.directory.remove());

const KINDS = ['separate', 'merging'] as const;

function totals(kind: (typeof KINDS)[number]) {
  return definePipeline('p', (from) => {
    const values = from(numbers).mapAsync((value) => service.call(factor * value));
    return (kind === 'merging' ? values.keyBy((_, { key }) => `${key}`) : values).scan(add, 0).keep();
  });
}

/** A second ensemble of ours is Kafka. */
async function startCluster() {
  const [kafkaPort] = await findFreePorts(1);
  const ensemble = { replicas: 1, clientPort: 0, inMemory: true, kafkaPort };
  const cluster = await start({ config: { ensemble }, log() {} });
  others.push(cluster);
  return { brokers: `127.0.0.1:${kafkaPort}`, connect: `127.0.0.1:${cluster.clientPorts[0]}/app` };
}

async function events({ clientPorts }: Runtime, ...words: readonly string[]): Promise<string> {
  const { exitCode, stdout, stderr } = await typeCommand(['events', ...words, '--client-port', `${clientPorts[0]}`]);
  assert.is(exitCode, 0, stdout + stderr);
  return stdout;
}

const withPort = () => ({ ensemble: { replicas: 1, clientPort: 0, dataDir: site.dataDir, forceSync: false } });

/** Holds a backfill in its calls. They stay open until the test ends them. */
async function startHeld(app: Runtime) {
  await app.publish(numbers, [at(1, 'a', 1), at(2, 'd', 2)]);
  await app.catchUp('p');
  factor = 10;
  service.close();
  const backfill = app.backfill('p');
  backfill.catch(() => {});
  await eventually(() => service.waiting > 0);
  return { backfill };
}

async function checkEnded(backfill: Promise<unknown>, cause: string): Promise<void> {
  const text = `the backfill of p has ended with nothing changed: ${cause}`;
  assert.match(await backfill.then(() => 'it has switched', String), text);
  assert.ok(site.lines.some((line) => line.includes(text)));
}

interface Ending {
  act(app: Runtime): Promise<unknown>;
  /** What has to come before you repeat the backfill. */
  finish?(app: Runtime): Promise<unknown>;
}

const ENDINGS: Record<string, Ending> = {
  'a reload': { act: ({ pipelines }) => pipelines.reload({ wanted: pipelines.config }) },
  'a seek': {
    act: (app) => events(app, 'seek', 'p', app.pipelines.declared[0]?.topic ?? '', '--to', 'end'),
  },
  'a move': {
    act: async (app) => events(app, 'move', '--all', '--to', `kafka://${(await startCluster()).brokers}`),
    finish: (app) => events(app, 'move', '--abort'),
  },
};

for (const kind of KINDS) {
  for (const [name, { act, finish }] of Object.entries(ENDINGS)) {
    t(`${name} ends that of a ${kind} definition, and a repeat works`, async () => {
      const app = await site.deploy(totals(kind), withPort());
      const { backfill } = await startHeld(app);
      await act(app);
      await checkEnded(backfill, `${name} has begun. Repeat it after that`);
      assert.equal(await valuesOf(app, 'p'), OLD);
      service.open();
      await finish?.(app);
      await app.backfill('p');
      assert.equal(await valuesOf(app, 'p'), NEW);
    });
  }
}

t('a growth ends it', async () => {
  const app = await site.deploy(totals('separate'));
  const { backfill } = await startHeld(app);
  await grow(app, 5, 'numbers');
  await checkEnded(backfill, 'a growth has begun');
  assert.equal(await valuesOf(app, 'p'), OLD);
});

t('a growth ends that of a merging definition once that has read a new partition, and a repeat works', async () => {
  const app = await site.deploy(totals('merging'));
  const { backfill } = await startHeld(app);
  await grow(app, 5, 'numbers');
  await app.catchUp('p');
  service.open();
  await checkEnded(backfill, 'topic numbers has grown. Repeat it');
  assert.equal(await valuesOf(app, 'p'), OLD);
  await app.backfill('p');
  assert.equal(await valuesOf(app, 'p'), NEW);
});

t('on Kafka, a rebalance ends it, and a repeat works once the other worker has stopped', async () => {
  const { brokers, connect } = await startCluster();
  const configOf = (name: string) => ({
    ensemble: { connect, name, storeDir: `${site.dataDir}-${name}` },
    propagator: { use: 'kafka', options: { brokers, partitions: 2 } },
    topics: {},
  });
  const app = await site.deploy(totals('separate'), configOf('first'));
  const { backfill } = await startHeld(app);
  const config = unchecked<object>({ ...configOf('second'), pipelines: [totals('separate')] });
  const second = await start({ cwd: site.directory.path, config, log() {} });
  others.push(second);
  await checkEnded(backfill, 'its partitions were assigned again');
  assert.equal(await valuesOf(app, 'p'), OLD);
  service.open();
  await assert.rejects(app.backfill('p'), /does not have all its partitions. Stop the other workers/);
  await second.stop();
  await eventually(() => app.backfill('p', { dryRun: true }).then(Boolean, () => false));
  await app.backfill('p');
  assert.equal(await valuesOf(app, 'p'), NEW);
});

const DOUBTS = {
  'its partitions were assigned again': null,
  'the stream has no position in topic numbers': [],
};

for (const [cause, position] of Object.entries(DOUBTS)) {
  t(`it does not take a position of ${JSON.stringify(position)} for "nothing is handled"`, async () => {
    const app = await site.deploy(totals('merging'));
    await app.publish(numbers, [at(1, 'a', 1), at(2, 'd', 2)]);
    await app.catchUp('p');
    const { inputs } = unchecked<{ inputs: { reader: { inputs: object } } }>(
      app.pipelines.services.topics.named(app.pipelines.declared[0]?.topic ?? ''),
    ).inputs.reader;
    Object.assign(inputs, { settled: () => position });
    await checkEnded(app.backfill('p'), cause);
    assert.equal(await valuesOf(app, 'p'), OLD);
  });
}

t.run();
