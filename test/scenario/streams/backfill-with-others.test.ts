/** A backfill beside the other features, above all those that hide events from it. */

import { firstInputsPath } from '../../../core/events/backfill/first-inputs.ts';
import { definePipeline, type Stream } from '../../../plugins/streams/index.ts';
import type { Runtime } from '../../../runtime/app/index.ts';
import { eventually } from '../../support/eventually.ts';
import { findFreePorts } from '../../support/free-ports.ts';
import { start } from '../../support/start-runtime.ts';
import { assert, suite } from '../../support/suite.ts';
import { typeCommand } from '../../support/typed-commands.ts';
import { Site, valuesOf } from './backfill-support.ts';
import { at, numbers } from './support.ts';

const t = suite('scenario/streams/backfill-with-others', { timeoutMs: 120_000 });
const site = new Site();
let broker: Runtime | undefined;
t.after.each(async () => {
  await site.close();
  await broker?.close();
  broker = undefined;
});
t.after(() => site.directory.remove());

const DAY_MS = 86_400_000;
const defined = (build: (values: Stream<number>) => void) => definePipeline('p', (from) => void build(from(numbers)));
const sum = (values: Stream<number>, factor: number) => values.scan((total, value) => total + factor * value, 0).keep();
const totals = (factor: number) => defined((values) => sum(values, factor));
const merging = (factor: number) =>
  defined((values) =>
    sum(
      values.keyBy(() => 'all'),
      factor,
    ),
  );

async function feed(app: Runtime, ...events: ReturnType<typeof at<number>>[]): Promise<void> {
  await app.publish(numbers, events);
  await app.catchUp('p');
}

async function removeFirstEvent(app: Runtime): Promise<void> {
  await (await (await app.eventLog()).openTopic('numbers')).partition(0).removeBefore(1);
}

/** A status has the inputs noted, which otherwise takes up to ten seconds. */
async function untilInputsAreNoted(app: Runtime): Promise<void> {
  await app.status();
  const client = await app.client();
  await eventually(async () => (await client.exists(firstInputsPath('p'))) !== null);
}

/** @returns its address */
async function startBroker(): Promise<string> {
  const [kafkaPort = 0] = await findFreePorts(1);
  broker = await start({
    config: { ensemble: { replicas: 1, clientPort: 0, inMemory: true, kafkaPort } },
    log: () => {},
  });
  return `127.0.0.1:${kafkaPort}`;
}

for (const [name, build] of Object.entries({ separate: totals, merged: merging })) {
  t(`with ${name} partitions, it skips an event that was redriven for another pipeline`, async () => {
    const app = await site.deploy(build(1));
    const redriven = (pipeline: string, value: number) => ({ ...at(2, 'a', value), redrivefor: `numbers/${pipeline}` });
    await feed(app, at(1, 'a', 1), redriven('other', 2), redriven('p', 4));
    assert.equal([(await app.backfill('p')).changed, Object.values(await valuesOf(app, 'p'))], [0, [5]]);
  });
}

for (const [name, build] of Object.entries({ separate: totals, merged: merging })) {
  t(`with ${name} partitions, a topic that was created again lacks the earlier events, until a reprocess`, async () => {
    let app = await site.deploy(build(1));
    await feed(app, at(1, 'a', 1), at(2, 'b', 2));
    app = await site.deploy(build(1), { pipelines: [], topics: {} });
    await (await app.eventLog()).deleteTopic('numbers');
    app = await site.deploy(build(1));
    await feed(app, at(3, 'a', 4));
    const before = await valuesOf(app, 'p');
    await assert.rejects(app.backfill('p'), /the state of step scan has events that are gone/);
    assert.equal(await valuesOf(app, 'p'), before);
    await app.reprocess('p');
    await app.catchUp('p');
    app = await site.deploy(build(10));
    await app.backfill('p');
    assert.equal(Object.values(await valuesOf(app, 'p')), [40]);
  });
}

t('after a reprocess with downstream, it skips the earlier results that its definition has skipped', async () => {
  const feeder = definePipeline('feeder', (from) => from('raw').to('numbers'));
  const deploy = (factor: number) => site.deploy(totals(factor), { pipelines: [feeder, totals(factor)] });
  let app = await deploy(1);
  await app.publish('raw', [at(1, 'a', 1), at(2, 'b', 2)]);
  await app.catchUp('feeder');
  await app.reprocess('feeder', { downstream: true });
  await app.catchUp('feeder');
  app = await deploy(10);
  await app.backfill('p');
  assert.equal(await valuesOf(app, 'p'), { a: 10, b: 20 });
});

t('a partition that keepHandledMs has emptied keeps its values', async () => {
  const topics = { numbers: { partitions: 1, retentionMs: 7 * DAY_MS, keepHandledMs: 3_600_000 } };
  const app = await site.deploy(
    defined((values) => values.keep()),
    { topics },
  );
  await feed(app, at(1, 'a', 1));
  await removeFirstEvent(app);
  assert.match((await app.backfill('p')).warnings.join(), 'no longer has its first events');
  assert.is(await app.stateOf('p', 'a'), 1);
});

for (const isCut of [false, true]) {
  t(`a topic that has moved to Kafka ${isCut ? 'lacks what retention had removed' : 'is still whole'}`, async () => {
    const brokers = await startBroker();
    const ensemble = { replicas: 1, clientPort: 0, dataDir: site.dataDir, forceSync: false };
    const common = { ensemble, topics: { numbers: { partitions: 1 } } };
    let app = await site.deploy(totals(1), common);
    for (const value of [1, 2]) await feed(app, at(value, 'a', value));
    await untilInputsAreNoted(app);
    if (isCut) await removeFirstEvent(app);
    const move = ['events', 'move', '--all', '--to', `kafka://${brokers}`, '--client-port', `${app.clientPorts[0]}`];
    assert.is((await typeCommand(move)).exitCode, 0);
    app = await site.deploy(totals(10), { ...common, propagator: { use: 'kafka', options: { brokers } } });
    if (isCut) await assert.rejects(app.backfill('p'), /the state of step scan has events that are gone/);
    else await app.backfill('p');
    assert.is(await app.stateOf('p', 'a'), isCut ? 3 : 30);
  });
}

t('after a restore, whose offsets jump, it announces its events, and so does a reprocess', async () => {
  const ensemble = { replicas: 1, clientPort: 0, dataDir: site.dataDir, forceSync: false };
  const backup = `${site.dataDir}-backup`;
  let app = await site.deploy(totals(1), { ensemble });
  await feed(app, at(1, 'a', 1));
  assert.is((await typeCommand(['backup', backup, '--client-port', `${app.clientPorts[0]}`])).exitCode, 0);
  app = await site.deploy(totals(10), { ensemble: { ...ensemble, dataDir: backup } });
  await feed(app, at(2, 'a', 2));
  const reads = [{ topic: 'numbers', offsets: 2 }];
  assert.equal([(await app.backfill('p')).reads, await app.stateOf('p', 'a')], [reads, 30]);
  assert.equal((await app.reprocess('p', { dryRun: true })).reads, reads);
});

t('it announces its events also if Kafka is another Threadkeeper that was restored', async () => {
  const [kafkaPort = 0] = await findFreePorts(1);
  const brokerOn = (dataDir: string) =>
    start({ config: { ensemble: { replicas: 1, clientPort: 0, dataDir, forceSync: false, kafkaPort } }, log() {} });
  const onKafka = { propagator: { use: 'kafka', options: { brokers: `127.0.0.1:${kafkaPort}` } }, topics: {} };
  const event = (second: number) => at(second, 'a', 1);
  broker = await brokerOn(`${site.dataDir}-broker`);
  const sender = definePipeline('other', (from) => from(numbers).to('copies'));
  await (await site.deploy(sender, onKafka)).publish(numbers, [1, 2, 3].map(event));
  const backup = `${site.dataDir}-backup`;
  assert.is((await typeCommand(['backup', backup, '--client-port', `${broker.clientPorts[0]}`])).exitCode, 0);
  await site.close();
  await broker.close();
  broker = await brokerOn(backup);
  const app = await site.deploy(totals(1), onKafka);
  await feed(app, event(4), event(5));
  assert.equal((await app.backfill('p', { dryRun: true })).reads, [{ topic: 'numbers', offsets: 5 }]);
});

t.run();
