/** Two apps share pipelines over `kafka`: what one is asked to do depends on work that the other has. */

import { join } from 'node:path';
import { Kafka, logLevel, Partitioners } from 'kafkajs';
import { partitionOfKey } from '../../core/events/envelope/partitioner.ts';
import { defineHandler, definePropagator } from '../../core/hooks/define.ts';
import { options as kafkaOptions } from '../../plugins/propagators/kafka/options.ts';
import { openKafkaTopic } from '../../plugins/propagators/kafka/topic.ts';
import { defineJob, runsOf } from '../../plugins/workflow/index.ts';
import { type App, defineApp, type Runtime } from '../../runtime/app/index.ts';
import { HomeWriter } from '../../runtime/pipelines/event-path/intake/home-writer.ts';
import { collect } from '../support/collect.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { range } from '../support/handler-rig.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { unchecked } from '../support/unchecked.ts';

const t = suite('scenario/between processes');

const stores = makeTemporaryDirectory('between-processes');
const lines: string[] = [];
const jobOf = (worker: string) => defineJob({ name: 'job', run: () => worker });
let [server, a, b, brokers]: [Runtime, App, App, string] = unchecked([]);
/** Each runs once, when a process asks the broker for the topic's partitions. */
const beforeLayout: (() => Promise<unknown>)[] = [];
/** The counter's calls wait for it. */
let gate: Promise<void> | undefined;

const slowKafka = definePropagator({
  name: 'slow-kafka',
  options: kafkaOptions,
  async create(options, context) {
    assert.ok(context.brokerGroups);
    const propagator = await openKafkaTopic(options, context, await context.brokerGroups());
    const { external } = propagator;
    const layout = external?.layout;
    assert.ok(external && layout);
    external.layout = () => Promise.resolve(beforeLayout.shift()?.()).then(layout);
    return propagator;
  },
});

function appOf(name: string): App {
  const counter = defineHandler<undefined, number>({
    name: 'counter',
    state: true,
    create: () => ({
      handle: (_, { state = 0 }) => Promise.resolve(gate).then(() => ({ state: state + 1, reply: name })),
    }),
  });
  const options = { brokers, partitions: 2 };
  const pipelines = [
    { name: 'counter', topic: 'counter', handler: counter, propagator: { use: slowKafka, options } },
    { name: 'plain', topic: 'plain', handler: { use: () => ({ reply: name }) } },
  ];
  const ensemble = { connect: server.connectString, name };
  const config = { ensemble, pipelines, propagator: { use: 'kafka', options } };
  return defineApp({
    handlers: [jobOf(name)],
    config: unchecked(config),
    cwd: join(stores.path, name),
    log: (...line) => void lines.push(line.join(' ')),
  });
}

const keyIn = (partition: number, prefix: string): string =>
  range(50, (n) => `${prefix}/${n}`).find((key) => partitionOfKey(key, 2) === partition) ?? '';
const visit = (topic: string, partitionkey: string) =>
  a.request(topic, { type: 'visit', partitionkey }, { timeoutMs: 60_000 });
const ownersOf = (topic: string) => Promise.all([0, 1].map((partition) => visit(topic, keyIn(partition, 'who'))));

/** In one batch, like a producer with another partitioner. */
async function sendToPartition1(...keys: string[]): Promise<void> {
  const client = new Kafka({ brokers: [brokers], logLevel: logLevel.NOTHING });
  const producer = client.producer({ createPartitioner: Partitioners.DefaultPartitioner });
  await producer.connect();
  const messages = keys.map((key) => ({ key, value: '1', partition: 1 }));
  await producer.send({ topic: 'counter', messages }).finally(() => producer.disconnect());
}

/** Waits until all that was sent to partition 1 is handled, also what it has forwarded. */
async function untilForwarded(prefix: string): Promise<void> {
  await sendToPartition1(keyIn(0, prefix));
  await eventually(() => a.stateOf('counter', keyIn(0, prefix)));
  await ownersOf('counter');
}

t.before(async () => {
  const [kafkaPort = 0] = await findFreePorts(1);
  server = await start({ config: { ensemble: { inMemory: true, clientPort: 0, replicas: 1, kafkaPort } }, log() {} });
  brokers = `127.0.0.1:${kafkaPort}`;
  [a, b] = [appOf('a'), appOf('b')];
  await Promise.all([a.start(), b.start()]);
  for (const topic of ['counter', 'plain']) await eventually(async () => new Set(await ownersOf(topic)).size === 2);
});

t.after(async () => {
  await Promise.all([a?.stop(), b?.stop()]);
  await server?.close();
  stores.remove();
});

t('an erase covers an event that waits to be forwarded, and those that were read with it', async () => {
  const keys = [keyIn(1, 'waits'), keyIn(0, 'waits')];
  beforeLayout.push(() => a.erase(keys));
  await sendToPartition1(...keys);
  await untilForwarded('after waits');
  for (const key of keys) assert.is(await a.stateOf('counter', key), undefined, key);
});

t('an erase covers a forwarded event that is committed after its home has forgotten the key', async () => {
  const key = keyIn(0, 'late');
  await visit('counter', key);
  const { notes } = HomeWriter.prototype;
  let erasing: Promise<unknown> | undefined;
  HomeWriter.prototype.notes = async function () {
    HomeWriter.prototype.notes = notes;
    erasing = a.erase(key);
    await eventually(async () => (await a.stateOf('counter', key)) === undefined);
    return await this.notes();
  };
  await sendToPartition1(key);
  await untilForwarded('after late');
  await erasing;
  assert.is(await a.stateOf('counter', key), undefined);
});

t('an event is forwarded although the broker fails at first, and the log has the cause', async () => {
  beforeLayout.push(() => Promise.reject(new Error('no metadata')));
  await sendToPartition1(keyIn(0, 'fails'));
  await eventually(() => beforeLayout.length === 0);
  await untilForwarded('after fails');
  assert.is(await a.stateOf('counter', keyIn(0, 'fails')), 1);
  assert.match(lines.join('\n'), /cannot forward events yet: .*no metadata/);
});

t('forwarding waits while the home is far behind, says so, and then brings each event once', async () => {
  const sender = (await ownersOf('counter'))[1] === 'a' ? a : b;
  const keys = range(1300, (n) => keyIn(0, `flood/${n}`));
  let open = (): void => {};
  const problem = 'it cannot forward events until partition 0 has caught up';
  const { splitKeys: before = 0 } = await sender.statusOf('counter');
  let rounds = 0;
  const fateOfLastRound = async () => {
    const { partitionProblem, splitKeys = 0 } = await sender.statusOf('counter');
    if (splitKeys - before >= rounds * keys.length) return 'forwarded';
    return partitionProblem === problem ? 'waits' : null;
  };
  gate = new Promise((resolve) => (open = resolve));
  try {
    // One round at a time: the sender looks for room once for all events that it reads together.
    do {
      rounds += 1;
      assert.ok(rounds <= 20, 'forwarding never waits');
      await sendToPartition1(...keys);
    } while ((await eventually(fateOfLastRound)) === 'forwarded');
    assert.match(lines.join('\n'), problem);
  } finally {
    open();
  }
  await untilForwarded('after flood');
  await eventually(async () => {
    const states = await collect(a.states('counter', { prefix: 'flood/' }));
    return states.filter(({ state }) => state === rounds).length === keys.length;
  });
  assert.is((await sender.statusOf('counter')).partitionProblem, undefined);
});

t('either gets the results of all runs, and cancels them', async () => {
  const [here, there] = [runsOf(a, jobOf('a')), runsOf(b, jobOf('b'))];
  let runs = 0;
  const runIn = async (partition: number) =>
    there.result((await here.start(0, { key: keyIn(partition, `run ${++runs}`) })).key);
  await eventually(async () => (await runIn(0)) !== (await runIn(1)));
  for (const partition of [0, 1]) {
    await here.start(0, { key: keyIn(partition, 'one'), delayMs: 3_600_000 });
    await there.cancel(keyIn(partition, 'one'));
  }
  const many = range(10, (n) => `many/${n}`);
  await Promise.all(many.map((key) => here.start(0, { key, delayMs: 3_600_000 })));
  assert.is(await there.cancel({ prefix: 'many/' }), many.length);
  const keys = [...many, keyIn(0, 'one'), keyIn(1, 'one')];
  const ends = await Promise.all(keys.map((key) => here.result(key).catch(({ reason }) => reason)));
  assert.equal(new Set(ends), new Set(['cancelled']));
});

t('a topic does not grow while the other process has unread events whose keys would move', async () => {
  const page = a.page({ base: '/', authorize: () => true });
  const body = JSON.stringify({ topic: 'plain', partitions: 3 });
  const init = { method: 'POST', headers: { 'content-type': 'application/json' }, body };
  const grow = () => page(new Request('http://localhost/api/events.grow', init));
  const partitionkey = keyIn((await ownersOf('plain')).indexOf('b'), 'unread');
  const reading = b.consume('plain', { group: 'books' }, () => lines.push('books has begun')).subscribe();
  await eventually(() => lines.includes('books has begun'));
  reading.unsubscribe();
  await b.pause('plain');
  // It ends the pull that began before the pause.
  await a.publish('plain', { type: 'visit', partitionkey });
  await eventually(async () => (await b.statusOf('plain')).inFlight === 1);
  await a.publish(
    'plain',
    range(5, String).map(() => ({ type: 'visit', partitionkey })),
  );
  assert.match(await (await grow()).text(), /pipeline plain has unread events/);
  await b.resume('plain');
  await visit('plain', partitionkey);
  await eventually(async () => (await grow()).ok);
  const warned = lines.flatMap((line) => /group (\S+) had unread events when topic plain grew/.exec(line)?.[1] ?? []);
  assert.equal(warned, ['books']);
});

t.run();
