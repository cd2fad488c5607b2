/** A definition that merges has a group at Kafka, which keeps other apps out and has a copy of its position (E675, E676). Our port is the broker. */

import { cpSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { Kafka, logLevel } from 'kafkajs';
import { definePipeline } from '../../plugins/streams/index.ts';
import { type App, defineApp } from '../../runtime/app/index.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { typeCommand } from '../support/typed-commands.ts';

const t = suite('scenario/merging definition on kafka', { timeoutMs: 120_000 });
const directory = makeTemporaryDirectory('merging-on-kafka');
const [kafkaPort = 0] = await findFreePorts(1);
const brokers = `127.0.0.1:${kafkaPort}`;
const server = await start({
  config: { ensemble: { inMemory: true, clientPort: 0, replicas: 1, kafkaPort, kafkaInitialRebalanceDelayMs: 0 } },
  log() {},
});
const client = new Kafka({ brokers: [brokers], clientId: 'another-program', logLevel: logLevel.NOTHING });
const admin = client.admin();
const apps: App[] = [];
const lines: string[] = [];
let tests = 0;
/** Each test has its own topics and groups. */
let prefix = '';

const count = (total: number): number => total + 1;
/** How many events the definition has handled. The backfill of an added table skips `tap`. */
let handled = 0;
const usage = definePipeline('usage', (from) =>
  from('calls')
    .tap(() => void handled++)
    .keyBy(() => 'all')
    .scan(count, 0)
    .keep(),
);
const separate = definePipeline('usage', (from) => from('calls').to('copies'));
const calls = (length: number) => Array.from({ length }, (_, n) => ({ type: 'call', partitionkey: `user-${n}` }));
const kafka = (more: object = {}) => ({
  use: 'kafka',
  options: { brokers, prefix, partitions: 2, sessionTimeoutMs: 6000, ...more },
});

t.before(() => admin.connect());
t.before.each(() => {
  prefix = `test-${++tests}.`;
  lines.length = 0;
  handled = 0;
});
t.after.each(async () => void (await Promise.all(apps.splice(0).map((app) => app.stop()))));
t.after(async () => {
  await admin.disconnect();
  await server.close();
  directory.remove();
});

type Definition = NonNullable<NonNullable<Parameters<typeof defineApp>[0]>['handlers']>;

/** Apps of the same name have the same data directory, and so the same ensemble. */
async function startApp(name: string, config: object = {}, handlers: Definition = [usage]): Promise<App> {
  const app = defineApp({
    handlers,
    config: { propagator: kafka(), ...config },
    cwd: join(directory.path, prefix + name),
    env: {},
    signals: false,
    log: (_, text) => void lines.push(text),
  });
  await app.start();
  apps.push(app);
  return app;
}

async function totalAfter(app: App, more: number): Promise<unknown> {
  if (more > 0) await app.publish('calls', calls(more));
  await app.catchUp('usage');
  return await app.stateOf('usage', 'all');
}

async function command(name: string, line: string): Promise<void> {
  const { exitCode, stderr } = await typeCommand(line.split(' '), { cwd: join(directory.path, prefix + name) });
  assert.is(exitCode, 0, stderr);
}

/** Null if the group has no offsets. */
async function lagAtKafka(): Promise<number | null> {
  const [groupId, topic] = [`${prefix}usage`, `${prefix}calls`];
  const [found] = await admin.fetchOffsets({ groupId, topics: [topic] });
  const offsets = (found?.partitions ?? []).map(({ offset }) => Number(offset));
  if (offsets.every((offset) => offset < 0)) return null;
  const ends = (await admin.fetchTopicOffsets(topic)).map(({ offset }) => Number(offset));
  return ends.reduce((sum, end) => sum + end, 0) - offsets.reduce((sum, offset) => sum + offset, 0);
}

async function startWithoutPosition(): Promise<App> {
  const first = await startApp('first');
  assert.is(await totalAfter(first, 20), 20);
  await first.stop();
  await admin.deleteGroups([`${prefix}usage`]);
  const second = await startApp('second');
  await second.publish('calls', calls(5));
  const { findings = [] } = await second.status();
  assert.match(JSON.stringify(findings), 'it is blocked: it has state, but neither the ensemble nor Kafka knows');
  await assert.rejects(second.catchUp('usage'), /is blocked/);
  assert.is(await second.stateOf('usage', 'all'), 20);
  return second;
}

t('Kafka has its lag, and a second app without a prefix is refused', async () => {
  const production = await startApp('production');
  assert.is(await totalAfter(production, 20), 20);
  await production.pause('usage');
  await production.publish('calls', calls(7));
  await eventually(async () => (await lagAtKafka()) === 7);
  await assert.rejects(startApp('staging'), /another ensemble reads it in group \S+usage .* its own prefix/);
  await production.resume('usage');
  assert.is(await totalAfter(production, 0), 27);
  await eventually(async () => (await lagAtKafka()) === 0);
  assert.not.match(lines.join('\n'), 'cannot copy');
});

t('of two apps that start together, at most one keeps running', async () => {
  const started = await Promise.allSettled([startApp('one'), startApp('other')]);
  const isRefused = async (one: (typeof started)[number]): Promise<boolean> =>
    /its own prefix/.test(
      one.status === 'rejected' ? String(one.reason) : `${(await one.value.statusOf('usage')).stall?.detail}`,
    );
  await eventually(async () => (await Promise.all(started.map(isRefused))).includes(true), { withinMs: 90_000 });
});

t('a new ensemble continues from the offsets in Kafka, and warns', async () => {
  const first = await startApp('first');
  assert.is(await totalAfter(first, 20), 20);
  await first.stop();
  assert.not.match(lines.join('\n'), 'another ensemble');
  assert.is(await totalAfter(await startApp('second'), 20), 40);
  assert.match(lines.join('\n'), 'an app with another ensemble has read its inputs');
});

const perUser = definePipeline('usage', (from) => from('calls').scan(count, 0).keep());
for (const [kind, stream, key] of [
  ['that merges', usage, 'all'],
  ['that does not merge', perUser, 'user-0'],
] as const) {
  t(`a new ensemble holds a stream ${kind} if the old app has not stopped cleanly`, async () => {
    const [groupId, topic] = [`${prefix}usage`, `${prefix}calls`];
    const offsets = async () => (await admin.fetchOffsets({ groupId, topics: [topic] }))[0]?.partitions ?? [];
    const first = await startApp('first', {}, [stream]);
    await totalAfter(first, 1);
    await eventually(async () => (await lagAtKafka()) === 0);
    const running = await offsets();
    await totalAfter(first, 1);
    await first.stop();
    assert.equal(new Set((await offsets()).map(({ metadata }) => metadata)), new Set(['threadkeeper']));
    // What a kill would have left: the last event is in the state, and not in the offsets.
    const member = client.consumer({ groupId, maxWaitTimeInMs: 100 });
    await member.subscribe({ topic });
    await member.run({ autoCommit: false, eachMessage: async () => {} });
    await member.commitOffsets(running.map((one) => ({ ...one, topic })));
    await member.disconnect();
    const second = await startApp('second', {}, [stream]);
    await assert.rejects(second.catchUp('usage'), /is blocked/);
    await second.reprocess('usage');
    await second.catchUp('usage');
    assert.is(await second.stateOf('usage', key), 2);
  });
}

t('a definition without state repeats no output on a new ensemble', async () => {
  const both = definePipeline('usage', (from) => from('calls').merge(from('more')).to('copies'));
  const copies = definePipeline('copies', (from) => from('copies').scan(count, 0).keep());
  for (const [name, expected] of [
    ['first', 1],
    ['second', 2],
  ] as const) {
    const app = await startApp(name, {}, [both, copies]);
    await app.publish('calls', calls(1));
    await app.catchUp('usage');
    await app.catchUp('copies');
    assert.is(await app.stateOf('copies', 'user-0'), expected);
    await app.stop();
  }
});

t('without any position it is blocked, also after a restart, until a reprocess', async () => {
  await (await startWithoutPosition()).stop();
  const app = await startApp('second');
  await assert.rejects(app.catchUp('usage'), /is blocked/);
  await app.reprocess('usage');
  assert.is(await totalAfter(app, 0), 25);
  assert.equal((await app.status()).findings, []);
});

t('the seek that a blocked stream advises keeps its state', async () => {
  const app = await startWithoutPosition();
  const [, seek = ''] = /"threadkeeper (events seek [^"]+)"/.exec(lines.join('\n')) ?? [];
  await command('second', seek);
  await eventually(async () => (await app.status()).findings?.length === 0);
  assert.is(await totalAfter(app, 3), 23);
});

t('apps that only share their input each read all of it, and so does one that has lost its state', async () => {
  const topics = { calls: { propagator: kafka() } };
  const first = await startApp('first', { propagator: 'log', topics });
  assert.is(await totalAfter(first, 20), 20);
  const others = [
    await startApp('on-log', { propagator: 'log', topics }),
    await startApp('blue', { propagator: kafka({ prefix: `${prefix}blue.` }), topics }),
    await startApp('green', { propagator: kafka({ prefix: `${prefix}green.` }), topics }),
  ];
  for (const app of others) assert.is(await totalAfter(app, 0), 20);
  await others[1]?.stop();
  await admin.deleteTopics({ topics: [`${prefix}blue.usage.state`] });
  const again = await startApp('new-blue', { propagator: kafka({ prefix: `${prefix}blue.` }), topics });
  assert.is(await totalAfter(again, 0), 20);
});

t("it works beside another program in a group of its name, and leaves that one's offsets alone", async () => {
  const writer = await startApp('writer', { topics: { calls: {} } }, []);
  await writer.publish('calls', calls(20));
  const consumer = client.consumer({ groupId: `${prefix}usage`, maxWaitTimeInMs: 100 });
  await consumer.subscribe({ topic: `${prefix}calls`, fromBeginning: true });
  await consumer.run({ eachMessage: async () => {} });
  try {
    await eventually(async () => (await lagAtKafka()) === 0);
    consumer.pause([{ topic: `${prefix}calls` }]);
    const app = await startApp('app');
    assert.is(await totalAfter(app, 0), 20);
    await eventually(() => lines.some((line) => line.includes('another program uses that group')));
    await app.stop();
    assert.is((await consumer.describeGroup()).members.length, 1);
  } finally {
    await consumer.disconnect();
  }
});

t('it reads nothing again if it begins to merge at the restart of a move', async () => {
  const before = await startApp('app', { propagator: 'log' }, [separate]);
  await before.publish('calls', calls(20));
  await before.catchUp('usage');
  await command('app', `events move --all --to kafka://${brokers}?prefix=${prefix}`);
  await before.stop();
  assert.equal([await totalAfter(await startApp('app'), 5), handled], [25, 5]);
});

t('a seek back also repeats what it has read before it began to merge', async () => {
  const before = await startApp('app', {}, [separate]);
  await before.publish('calls', calls(20));
  await before.catchUp('usage');
  await before.stop();
  const app = await startApp('app');
  assert.equal([await totalAfter(app, 5), handled], [25, 5]);
  await command('app', 'events seek usage usage.merged --to start --keep-state');
  await eventually(async () => (await totalAfter(app, 0)) === 50);
});

t('a move gives Kafka its offsets, so it can restart on a new ensemble', async () => {
  const before = await startApp('app', { propagator: 'log' });
  assert.is(await totalAfter(before, 20), 20);
  await before.pause('usage');
  await before.publish('calls', calls(4));
  await command('app', `events move --all --to kafka://${brokers}?prefix=${prefix}`);
  await before.stop();
  assert.is(await totalAfter(await startApp('new'), 1), 25);
});

t('a move back leaves no group on the event log', async () => {
  const before = await startApp('app');
  assert.is(await totalAfter(before, 20), 20);
  await eventually(async () => (await lagAtKafka()) === 0);
  await command('app', `events move --all --from kafka://${brokers}?prefix=${prefix}`);
  await before.stop();
  assert.is(await totalAfter(await startApp('app', { propagator: 'log' }), 1), 21);
  const { stdout } = await typeCommand(['events', 'lag', '--json'], { cwd: join(directory.path, `${prefix}app`) });
  assert.match(stdout, 'usage.merged');
  assert.not.match(stdout, /"topic": "calls",\s+"isPipeline"/);
});

t('a restored backup from before its first start skips nothing', async () => {
  const config = { ensemble: { dataDir: 'data' }, topics: { calls: {} } };
  const [backup, data] = [join(directory.path, 'backup'), join(directory.path, `${prefix}app`, 'data')];
  const empty = await startApp('app', config, []);
  await command('app', `backup ${backup}`);
  await empty.stop();
  const app = await startApp('app', config);
  assert.is(await totalAfter(app, 20), 20);
  await app.stop();
  rmSync(data, { recursive: true });
  cpSync(backup, data, { recursive: true });
  assert.is(await totalAfter(await startApp('app', config), 1), 21);
});

t('events forget deletes its offsets in Kafka', async () => {
  const before = await startApp('app');
  assert.is(await totalAfter(before, 20), 20);
  await before.stop();
  assert.is(await lagAtKafka(), 0);
  await startApp('app', { strict: false, topics: { calls: {} } }, []);
  await command('app', 'events forget usage --yes');
  assert.is(await lagAtKafka(), null);
});

t.run();
