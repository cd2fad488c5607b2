/** `events move` keeps each topic in one place, through restarts, failures and changes of mind. A second ensemble of ours is Kafka. */

import { once } from 'node:events';
import { rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { Consumer } from '@platformatic/kafka';
import { Kafka } from 'kafkajs';
import { firstValueFrom } from 'rxjs';
import { partitionOfKey } from '../../core/events/envelope/partitioner.ts';
import { apis } from '../../core/events/kafka/apis.ts';
import { KafkaErrorCode } from '../../core/events/kafka/error-code.ts';
import { RecordBatchWriter } from '../../core/events/records/record-batch-writer.ts';
import { defineGenerator, defineHandler, RetryLaterError } from '../../core/hooks/index.ts';
import { definePipeline } from '../../plugins/streams/index.ts';
import type { Configuration } from '../../runtime/app/config/configuration.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { AdminClient } from '../../runtime/kit/admin/admin-client.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { KafkaClient } from '../support/kafka-client.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from '../support/temporary-directory.ts';
import { typeCommand } from '../support/typed-commands.ts';

const t = suite('scenario/move all');

type Side = 'log' | 'kafka';

let place: TemporaryDirectory;
let cluster: Runtime;
let app: Runtime;
let broker = '';
let ownPort = 0;
let lines: string[] = [];
/** The data of each call of the handler. */
let calls: unknown[] = [];

const counter = defineHandler({
  name: 'counter',
  state: true,
  create: () => ({
    handle({ data }, { state }) {
      calls.push(data);
      return { state: Number(state ?? 0) + 1 };
    },
  }),
});
const COUNTER = { name: 'counter', topic: 'orders', handler: { use: counter, threads: 0 } };
let flow: Configuration = {};

t.before.each(async () => {
  const [kafkaPort = 0, own = 0] = await findFreePorts(2);
  const ensemble = { replicas: 1, clientPort: 0, inMemory: true, kafkaPort, registryPort: 0 };
  cluster = await start({ config: { ensemble }, log: () => {} });
  [broker, ownPort, calls] = [`127.0.0.1:${kafkaPort}`, own, []];
  flow = { topics: { orders: { partitions: 2 } }, pipelines: [COUNTER] };
  place = makeTemporaryDirectory('move-all');
});
t.after.each(async () => {
  await app?.close();
  await cluster.close();
  place.remove();
});

async function restart(side: Side, { pipelines = true, prefix = '' } = {}): Promise<void> {
  await app?.stop();
  lines = [];
  const propagator = side === 'log' ? 'log' : { use: 'kafka', options: { brokers: broker, ...(prefix && { prefix }) } };
  const ensemble = { replicas: 1, clientPort: 0, dataDir: place.path, kafkaPort: ownPort, registryPort: 0 };
  app = await start({
    config: { strict: true, ...flow, ensemble, propagator },
    pipelines,
    log: (_, text) => lines.push(text),
  });
}

/** @returns what it printed, after its exit code */
async function events(...words: readonly string[]): Promise<string> {
  const { exitCode, stdout, stderr } = await typeCommand([
    'events',
    ...words,
    '--client-port',
    `${app.clientPorts[0]}`,
  ]);
  return `${exitCode} ${stdout}${stderr}`;
}

async function moveAll(side: Side, ...flags: readonly string[]): Promise<string> {
  const said = await events('move', '--all', side === 'kafka' ? '--to' : '--from', `kafka://${broker}`, ...flags);
  assert.match(said, /^0 /, said);
  return said;
}

const event = (key: string, data: unknown = key) => ({ type: 't', partitionkey: key, data });

async function count(key: string, expected: number): Promise<void> {
  await app.publish('orders', event(key));
  await eventually(async () => Number(await app.stateOf('counter', key)) >= expected);
  assert.is(await app.stateOf('counter', key), expected);
}

/** As a Kafka client that still has the old address. */
async function writeHere(topic: string) {
  const writer = new RecordBatchWriter();
  writer.add({ key: Buffer.from('late'), value: Buffer.from('"late"'), headers: [], timeMs: Date.now() });
  const topicData = [{ name: topic, partitionData: [{ index: 0, records: writer.finish() }] }];
  const client = await KafkaClient.connect(`127.0.0.1:${ownPort}`);
  await client.ask(apis.metadata, 9, { topics: [{ name: topic }] });
  const { responses } = await client.ask(apis.produce, 9, { acks: -1, timeoutMs: 30_000, topicData });
  await client.close();
  return responses[0]?.partitionResponses[0];
}

async function offsetsIn(runtime: Runtime): Promise<string> {
  const topics = await runtime.topics();
  return topics.map(({ topic, partitions }) => `${topic}: ${partitions.map(({ highWater }) => highWater)}`).join('; ');
}

t('with a prefix, topics, offsets and state move to Kafka and back, and no event runs again', async () => {
  const address = `kafka://${broker}?prefix=staging.`;
  await restart('log');
  await count('ada', 1);
  assert.match(await events('move', '--all', '--to', address), /^0 .*"prefix":"staging\."/s);
  await restart('kafka', { prefix: 'staging.' });
  await count('ada', 2);
  assert.equal(
    (await cluster.topics()).filter(({ topic }) => !topic.startsWith('staging.')),
    [],
  );
  assert.not.match(lines.join('\n'), /another/);
  assert.match(await events('move', '--all', '--from', `kafka://${broker}`), /^1 .*does not have the topic/s);
  assert.match(await events('move', '--all', '--from', address), /^0 /);
  await restart('log');
  await count('ada', 3);
  assert.is(calls.length, 3);
});

t('the old side stays paused and closed through a restart, and --abort opens it', async () => {
  flow = { ...flow, strict: false };
  await restart('log');
  await count('ada', 1);
  assert.match(await moveAll('kafka'), /set "propagator" to \{"use":"kafka","options":\{"brokers":\["127/);
  for (const _ of ['before the restart', 'after it']) {
    await assert.rejects(app.publish('orders', event('ada')), /events move has taken topics .*orders.* to kafka:/);
    assert.is((await writeHere('orders'))?.errorCode, KafkaErrorCode.invalidTopic);
    assert.match(await events('resume', 'counter'), /^1 .*Set the propagator to kafka and restart/);
    await assert.rejects(app.pipelines.reload({ wanted: app.pipelines.config }), /events move --abort/);
    const [{ state, stall } = {}] = app.pipelines.status().pipelines;
    assert.equal([state, /events move/.test(stall?.detail ?? '')], ['paused', true]);
    assert.match(lines.join('\n'), /so the pipelines are paused/);
    await restart('log');
  }
  assert.match(await events('move', '--abort'), /^0 back on the old side: counter.state, orders/);
  await count('ada', 2);
  assert.is((await writeHere('orders'))?.errorCode, 0);
  await app.pipelines.drain('counter');

  await restart('kafka');
  await assert.rejects(app.publish('orders', event('ada')), /has taken .* to the event log/);
  await restart('log');
  await moveAll('kafka');
  await restart('kafka');
  await count('ada', 3);
  assert.equal(calls, ['ada', 'ada', 'late', 'ada']);
});

t('the timeline of a key moves to Kafka with its state, and survives the loss of the store there', async () => {
  flow = { ...flow, timeline: { keepMs: 3_600_000 } };
  await restart('log');
  await count('ada', 1);
  await moveAll('kafka');
  await restart('kafka');
  await count('ada', 2);
  await app.stop();
  rmSync(join(place.path, 'stores'), { recursive: true });
  await restart('kafka');
  await count('ada', 3);
  const [, printed = ''] = (await events('timeline', 'ada', '--json')).split(/^0 /);
  assert.equal(
    JSON.parse(printed).map(({ state }: { readonly state: unknown }) => state),
    [1, 2, 3],
  );
});

t('a backlog that was read ahead moves there and back, and runs once, in the order of its keys', async () => {
  const limit = (perTenant: { readonly perSecond?: number }): void => {
    flow = { ...flow, pipelines: [{ ...COUNTER, handler: { ...COUNTER.handler, limits: { perTenant } } }] };
  };
  const numbers = Array.from({ length: 40 }, (_, n) => n);
  limit({ perSecond: 0.0001 });
  await restart('log');
  for (const [round, side] of (['kafka', 'log'] as const).entries()) {
    await app.publish(
      'orders',
      numbers.slice(20 * round, 20 * (round + 1)).map((n) => event(`acme/${n % 4}`, n)),
    );
    // Each start allows one call.
    await eventually(() =>
      app.pipelines.status().pipelines.every(({ stored, inFlight }) => stored === 19 * (round + 1) && inFlight === 0),
    );
    // Otherwise the move would first try to drain it.
    await app.pipelines.pause('counter');
    await moveAll(side);
    if (side === 'log') limit({});
    await restart(side);
    await app.pipelines.resume('counter');
  }
  await eventually(() => calls.length >= numbers.length);
  await app.pipelines.drain('counter');
  const byKey = (a: unknown, b: unknown): number => (Number(a) % 4) - (Number(b) % 4);
  assert.equal(calls.toSorted(byKey), numbers.toSorted(byKey));
});

t('there and back twice under load, every generated event takes effect once', async () => {
  let last = Infinity;
  let next = 0;
  const numbers = defineGenerator({
    name: 'numbers',
    async *generate(_, { checkpoint, clock, signal }) {
      for (next = Number(checkpoint ?? 0); next < last; next += 1) {
        yield { events: [event(`k${next % 5}`, next)], checkpoint: String(next + 1) };
        await clock.wait(5, signal);
      }
    },
  });
  flow = { ...flow, pipelines: [{ ...COUNTER, generator: numbers }] };
  const handleMore = async (): Promise<void> => {
    const before = calls.length;
    await eventually(() => calls.length > before + 10);
  };
  await restart('log');
  for (const side of ['kafka', 'log', 'kafka', 'log'] as const) {
    await handleMore();
    await moveAll(side);
    await events('move', '--abort');
    await handleMore();
    await moveAll(side);
    assert.match(await moveAll(side), /^orders +\d+ +0 +counter$/m);
    await restart(side);
    assert.match(await moveAll(side), /no topic is left/);
  }
  last = next + 10;
  await eventually(() => calls.includes(last - 1) && calls.length >= last);
  await app.pipelines.drain('counter');
  assert.equal(
    calls.toSorted((a, b) => Number(a) - Number(b)),
    Array.from({ length: last }, (_, index) => index),
  );
  const states = await Promise.all([0, 1, 2, 3, 4].map((key) => app.stateOf<number>('counter', `k${key}`)));
  assert.is(
    states.reduce((sum = 0, one = 0) => sum + one),
    last,
  );
});

t('events that a group has handled out of order are not delivered again, in either direction', async () => {
  flow = { topics: { jobs: { partitions: 1 } } };
  /** Acknowledges the chosen events. @returns all that it got */
  const work = async (chosen: readonly number[], until: number): Promise<readonly unknown[]> => {
    const consumer = await app.consumer('jobs', { group: 'workers', ack: 'manual' });
    const got: unknown[] = [];
    const acks: unknown[] = [];
    const reading = consumer.deliveries$.subscribe((delivery) => {
      got.push(delivery.event.data);
      if (chosen.includes(Number(delivery.event.data))) acks.push(delivery.ack());
    });
    await eventually(() => got.includes(until));
    await Promise.all(acks);
    reading.unsubscribe();
    await consumer.close();
    return got;
  };
  await restart('log');
  await app.publish(
    'jobs',
    [0, 1, 2, 3, 4, 5, 6, 7].map((number) => event(`k${number}`, number)),
  );
  await work([0, 2, 3, 6], 7);
  await moveAll('kafka');
  await restart('kafka');
  assert.equal(await work([5], 7), [1, 4, 5, 7]);
  await moveAll('log');
  await restart('log');
  assert.equal(await work([], 7), [1, 4, 7]);
});

for (const [from, to] of [
  ['log', 'kafka'],
  ['kafka', 'log'],
] as const)
  t(`a move to ${to} waits for a consume's running work, and holds the rest, so no event comes twice`, async () => {
    await restart(from);
    let finish = (): void => {};
    const finished = new Promise<void>((resolve) => (finish = resolve));
    const got: unknown[] = [];
    const consume = () =>
      app
        .consume('orders', { group: 'books', stopTimeoutMs: 120_000 }, ({ data }) => got.push(data) && finished)
        .subscribe();
    await app.publish(
      'orders',
      [1, 2, 3].map((number) => event('ada', number)),
    );
    consume();
    await eventually(() => got.length === 1);
    const moved = moveAll(to);
    await eventually(() => lines.some((line) => line.startsWith('consumer books of topic orders gets no more events')));
    finish();
    await moved;
    assert.equal(got, [1]);
    await restart(to);
    consume();
    await eventually(() => got.includes(3));
    assert.equal(got, [1, 2, 3]);
  });

t('after --abort, consumers go on with the events that the move has held back', async () => {
  await restart('kafka');
  await app.publish(
    'orders',
    [1, 2].map((number) => event('ada', number)),
  );
  await moveAll('log');
  const got: unknown[] = [];
  app.consume('orders', { group: 'books' }, ({ data }) => got.push(data)).subscribe();
  const consumer = await app.consumer('orders', { group: 'audit', ack: 'manual' });
  consumer.deliveries$.subscribe(({ event, ack }) => got.push(event.data) && ack());
  await moveAll('log');
  assert.equal(got, []);
  assert.match(await events('move', '--abort'), /^0 /);
  await eventually(() => got.length === 4);
  assert.equal(got.toSorted(), [1, 1, 2, 2]);
});

t('a held pipeline writes nothing to Kafka after the last copy, so the topics can move there again', async () => {
  const caller = defineHandler({
    name: 'caller',
    tasks: true,
    create: () => ({
      handle: () => ({ tasks: { call: { data: null } } }),
      runTask() {
        throw new RetryLaterError('not ready', 3_600_000);
      },
      onTask() {},
    }),
  });
  flow = { pipelines: [{ name: 'caller', topic: 'orders', handler: { use: caller, threads: 0 } }] };
  await restart('log');
  await moveAll('kafka');
  await restart('kafka');
  await app.publish('orders', event('ada'));
  await eventually(() => app.pipelines.status().pipelines[0]?.tasks?.retried === 1);
  // Otherwise the move would first try to drain it.
  await app.pipelines.pause('caller');
  await moveAll('log');
  await app.stop();
  // Even a paused pipeline moves its stored backoffs when the clock is set back.
  const { now } = Date;
  Date.now = () => now() - 60_000;
  try {
    await restart('kafka');
    await eventually(() => app.pipelines.status().pipelines[0]?.tasks?.waiting === 1);
    await restart('log');
  } finally {
    Date.now = now;
  }
  await moveAll('kafka');
});

t('a key that Kafka has deleted and forgotten does not come back with the move', async () => {
  flow = { topics: { prices: { partitions: 1, cleanup: 'compact' } } };
  await restart('log');
  await app.publish('prices', [event('tea'), event('cups')]);
  await moveAll('kafka');
  await restart('kafka');
  await restart('log', { pipelines: false });
  // As compaction leaves it, once the tombstone of `tea` is gone too.
  const there = await cluster.eventLog();
  await there.deleteTopic('prices');
  await there.openTopic('prices', { partitions: 1, cleanup: 'compact' });
  await cluster.publish('prices', event('cups'));
  await moveAll('log');
  await restart('log');
  assert.match(await events('tail', 'prices', '--from', 'start'), /^0 [^\n]*"cups"\n$/);
});

/** Its pipeline is paused by hand, so a move does not drain it. */
async function startSlowEvent(side: Side = 'log'): Promise<{ finish(): void }> {
  let finish = (): void => {};
  const finished = new Promise<void>((resolve) => (finish = resolve));
  const slow = defineHandler({
    name: 'slow',
    create: () => ({
      async handle({ data }) {
        calls.push(data);
        await finished;
      },
    }),
  });
  // A stop that gave up on the event would make it run again.
  const handler = { use: slow, threads: 0, timeoutMs: 120_000, stopTimeoutMs: 120_000 };
  flow = { pipelines: [{ name: 'slow', topic: 'orders', handler }] };
  await restart('log');
  if (side === 'kafka') await moveAll(side).then(() => restart(side));
  await app.publish('orders', event('ada'));
  await eventually(() => calls.length === 1);
  await app.pipelines.pause('slow');
  return { finish };
}

t('a move that stops in its last copy refuses a start on the new side, and a repeat finishes it', async () => {
  const { finish } = await startSlowEvent();
  const moving = events('move', '--all', '--to', `kafka://${broker}`);
  await eventually(() => app.pipelines.lock.heldFor !== null);
  const stopping = app.stop();
  assert.not.match(await moving, /^0 /);
  finish();
  await stopping;

  await assert.rejects(restart('kafka'), /the last copy of topic orders has not finished/);
  await restart('log');
  await assert.rejects(app.publish('orders', event('bob')), /repeat events move --all/);
  await moveAll('kafka');
  await restart('kafka');
  await app.pipelines.resume('slow');
  await app.publish('orders', event('ada', 'next'));
  await eventually(() => calls.includes('next'));
  assert.equal(calls, ['ada', 'next']);
});

t('a command that is interrupted while it waits for a running event can be aborted', async () => {
  const slow = await startSlowEvent();
  const client = await AdminClient.connect(app.clientPorts[0] ?? 0);
  const moving = (async () => {
    for await (const _ of client.stream('events.moveAll', { direction: 'to', address: `kafka://${broker}` }));
  })();
  await eventually(() => app.pipelines.lock.heldFor !== null);
  assert.match(await events('move', '--abort'), /^1 .*another events move is running/);
  client.close();
  await moving.catch(() => {});
  await eventually(async () => (await events('move', '--abort')).startsWith('0 back on the old side'));
  slow.finish();
  await app.publish('orders', event('bob'));
  assert.is(app.pipelines.status().pipelines[0]?.state, 'paused');
  await app.pipelines.resume('slow');
  await eventually(() => calls.length === 2);
});

t('a move back fails if a topic grows meanwhile, and the next one has the new partitions', async () => {
  const slow = await startSlowEvent('kafka');
  const moved = events('move', '--all', '--from', `kafka://${broker}`);
  await eventually(() => app.pipelines.lock.heldFor !== null);
  // Typed commands run one at a time.
  const growth = { topic: 'orders', partitions: 20, others: async () => [] };
  assert.match(String(await app.places.growExternal(app.pipelines, growth).catch(String)), /cannot grow during a move/);
  await (await cluster.eventLog()).growTopic('orders', 20);
  await cluster.publish('orders', event('bob'));
  slow.finish();
  const advice = /^1 .*topic orders.* has grown to 20 partitions during the move: run events move --abort/s;
  assert.match(await moved, advice);
  assert.match(await events('move', '--all', '--from', `kafka://${broker}`), advice);
  assert.match(await events('move', '--abort'), /^0 /);
  await moveAll('log');
  await restart('log');
  await app.pipelines.resume('slow');
  await eventually(() => calls.length === 2);
  assert.equal(calls, ['ada', 'bob']);
});

t('a move to Kafka fails if a topic grows meanwhile', async () => {
  const slow = await startSlowEvent();
  const log = await app.eventLog();
  await log.openTopic('spare', { partitions: 1 });
  const moved = events('move', '--all', '--to', `kafka://${broker}`);
  await eventually(() => app.pipelines.lock.heldFor !== null);
  await log.growTopic('spare', 3);
  slow.finish();
  assert.match(await moved, /^1 .*topic spare has grown to 3 partitions during the move/s);
});

for (const side of ['log', 'kafka'] as const)
  for (const to of ['kafka', 'log'] as const)
    t(`a move to ${to} names a group whose unread events are removed on the side of ${side}`, async () => {
      flow = { topics: { orders: { partitions: 1, retentionMs: 3_600_000 } }, pipelines: [COUNTER] };
      await restart('log');
      await count('ada', 1);
      await app.pipelines.pause('counter');
      await app.publish('orders', [event('bob'), event('cy')]);
      assert.not.match(await moveAll('kafka'), /retention has removed/);
      await (to === 'kafka' ? events('move', '--abort') : restart('kafka'));
      const client = await KafkaClient.connect(side === 'log' ? `127.0.0.1:${ownPort}` : broker);
      const topics = [{ name: 'orders', partitions: [{ partitionIndex: 0, offset: 2 }] }];
      await client.ask(apis.deleteRecords, 2, { topics, timeoutMs: 30_000 }).finally(() => client.close());
      assert.match(await moveAll(to), /^orders: retention has removed events before group counter read them$/m);
    });

t('if one topic would be refused, none is written and nothing pauses', async () => {
  flow = { ...flow, topics: { a: {}, orders: { partitions: 1 } } };
  await restart('log');
  await app.publish('a', event('ada'));
  await count('ada', 1);
  await (await cluster.eventLog()).openTopic('orders', { partitions: 1 });
  await cluster.publish('orders', event('foreign'));
  assert.match(await events('move', '--all', '--to', `kafka://${broker}`), /^1 .*topic orders at .* has other data/);
  assert.is(await offsetsIn(cluster), 'orders: 1');
  await count('ada', 2);
});

t('a transaction that a client commits after the topic was closed is copied too', async () => {
  flow = { topics: { orders: { partitions: 1 } } };
  await restart('log');
  const kafka = new Kafka({ brokers: [`127.0.0.1:${ownPort}`], logLevel: 0 });
  const producer = kafka.producer({ transactionalId: 'slow', createPartitioner: () => () => 0 });
  await producer.connect();
  const transaction = await producer.transaction();
  await transaction.send({ topic: 'orders', messages: [{ value: '"in a transaction"' }] });
  const moving = moveAll('kafka');
  await eventually(() => app.pipelines.lock.heldFor !== null);
  await eventually(async () => (await writeHere('orders'))?.errorCode === KafkaErrorCode.invalidTopic);
  await transaction.commit();
  await producer.disconnect();
  await moving;
  const there = await typeCommand([
    'events',
    'tail',
    'orders',
    '--from',
    'start',
    '--client-port',
    `${cluster.clientPorts[0]}`,
  ]);
  assert.match(there.stdout, /"in a transaction"/);
});

t('a renamed pipeline takes its state and backlog along, also if it is renamed in the same restart', async () => {
  await restart('log');
  await count('ada', 1);
  for (const [side, name, formerly] of [
    ['kafka', 'tally', 'counter'],
    ['log', 'counter', 'tally'],
  ] as const) {
    await app.pipelines.pause(formerly);
    await app.publish('orders', event('ada'));
    assert.match(await moveAll(side), /^counter\.state /m);
    flow = { ...flow, pipelines: [{ ...COUNTER, name, formerly }] };
    await restart(side);
    await app.pipelines.resume(name);
    await app.publish('orders', event('ada', side));
    await eventually(() => calls.includes(side));
    await eventually(async () => (await app.stateOf(name, 'ada')) === calls.length);
    assert.equal(
      lines.filter((line) => /left|behind/.test(line) && !line.includes('starts paused')),
      [],
    );
  }
  assert.equal(calls, ['ada', 'ada', 'kafka', 'ada', 'log']);
});

for (const [first, second] of [
  ['kafka', 'log'],
  ['log', 'kafka'],
] as const) {
  t(`a pipeline that was forgotten on ${first} begins anew after a move to ${second}`, async () => {
    flow = { ...flow, strict: false };
    await restart('log');
    await count('ada', 1);
    for (const side of first === 'kafka' ? [first] : [second, first]) {
      await moveAll(side);
      await restart(side);
    }
    // With a topic on Kafka, `forget` can reach the old copies there.
    const audit = { propagator: { use: 'kafka', options: { brokers: broker } } };
    flow = { topics: { orders: { partitions: 2 }, ...(first === 'log' ? { audit } : {}) }, strict: false };
    await restart(first);
    assert.match(await events('forget', 'counter', '--yes'), /^0 /);
    await moveAll(second);
    flow = { ...flow, strict: true, pipelines: [COUNTER] };
    await restart(second);
    assert.is(app.pipelines.lock.heldFor, null);
    await app.publish('orders', event('ada', 'last'));
    await eventually(() => calls.includes('last'));
    await app.pipelines.drain('counter');
    assert.equal([calls, await app.stateOf('counter', 'ada')], [['ada', 'ada', 'last'], 2]);
  });
}

t('forget says that its group on Kafka still has members, and works once they have left', async () => {
  flow = { ...flow, strict: false };
  await restart('kafka');
  await count('ada', 1);
  flow = { topics: { orders: { partitions: 2 } }, strict: false };
  await restart('kafka');
  const member = new Consumer({ clientId: 'other', groupId: 'counter', bootstrapBrokers: [broker] });
  try {
    member.topics.track('orders');
    await member.joinGroup({});
    assert.match(await events('forget', 'counter', '--yes'), /group counter: it still has members\. Stop them/);
  } finally {
    await member.close();
  }
  assert.match(await events('forget', 'counter', '--yes'), /^0 /);
});

t('the command names each place that has the old propagator, and no other', async () => {
  const handler = { ...COUNTER.handler, order: 'key' } as const;
  flow = {
    topics: { clicks: { propagator: 'log' } },
    pipelines: [{ ...COUNTER, operators: [{ use: 'sample', options: { rate: 1 } }], handler }],
  };
  await restart('log');
  assert.match(await moveAll('kafka'), /, set topics\.clicks\.propagator, "propagator" to \{/);
});

t('schemas are copied on request, and topics that only clients use move too', async () => {
  flow = { ...flow, schemas: { orders: { schema: { type: 'string' } } } };
  await restart('log');
  await (await app.eventLog()).openTopic('clicks', {});
  assert.match(await moveAll('kafka'), /clicks is not in the configuration.*\n1 versions of schemas stay/);
  await moveAll('kafka', '--registry', cluster.registryUrl ?? '');
  assert.equal(await (await fetch(`${cluster.registryUrl}/subjects`)).json(), ['orders-value']);
  await restart('kafka');
  await assert.rejects(app.publish('clicks', event('ada')), /topic clicks has moved to kafka:/);
  await assert.rejects(app.consumer('clicks', { group: 'g', ack: 'manual' }), /has moved/);
  assert.match(await events('topics'), /^clicks +moved to kafka:/m);
});

t('one moved topic is closed once its pipeline reads Kafka, and no command shows the old copy', async () => {
  flow = { ...flow, strict: false };
  await restart('log');
  await app.pipelines.pause('counter');
  await app.publish('orders', event('old'));
  assert.match(await events('move', 'orders', '--to', `kafka://${broker}`), /^0 /);
  await restart('kafka');
  for (const pipelines of [false, true]) {
    await restart('kafka', { pipelines });
    assert.match((await writeHere('orders'))?.errorMessage ?? '', /topic orders has moved to kafka:/);
    for (const words of [
      ['tail', 'orders'],
      ['groups', 'orders'],
      ['seek', 'counter', 'orders', '--to', 'start'],
    ])
      assert.match(await events(...words), /^1 threadkeeper: topic orders has moved to kafka:/);
    assert.match(await events('topics'), /^orders +moved to kafka:/m);
  }
  await assert.rejects(restart('log'), /the event log lacks the events.*events move --abort/s);
  await restart('log', { pipelines: false });
  assert.match(await events('move', '--abort'), /^0 back on the old side: orders/);
  await restart('log');
  assert.is((await writeHere('orders'))?.errorCode, 0);
});

t(
  'a start on the event log is refused until one moved topic is back, by the command that the refusal names',
  async () => {
    flow = { topics: { orders: { partitions: 1, retentionMs: 3_600_000 } } };
    await restart('log');
    await app.publish('orders', event('both'));
    await events('move', 'orders', '--to', `kafka://${broker}`);
    await restart('kafka');
    await app.publish('orders', event('there'));
    const refusal = await restart('log').then(String, String);
    const [, command = ''] = /--no-pipelines.*?run "threadkeeper events ([^"]+)"/s.exec(refusal) ?? [];
    await restart('log', { pipelines: false });
    assert.match(await events(...command.split(' ')), /^0 /, refusal);
    await restart('log');
    const stored = await events('tail', 'orders', '--from', 'start');
    assert.equal(stored.match(/"(both|there)"/g), ['"both"', '"there"']);
  },
);

t('a move back of one topic refuses events that Kafka lacks before it writes', async () => {
  flow = { topics: { orders: { partitions: 1, retentionMs: 3_600_000 } } };
  await restart('log');
  await app.publish('orders', event('both'));
  await events('move', 'orders', '--to', `kafka://${broker}`);
  await app.publish('orders', event('here'));
  await cluster.publish('orders', event('there'));
  await restart('log', { pipelines: false });
  assert.match(await events('move', 'orders', '--from', `kafka://${broker}`), /^1 .*has events that .* lacks/);
  assert.is(await offsetsIn(app), 'orders: 2');
});

t('a topic that has gone to Kafka without a move stays open here, and writes to it are reported', async () => {
  flow = { ...flow, strict: false };
  await restart('log');
  await count('ada', 1);
  await restart('kafka');
  await eventually(() => lines.some((line) => /topic orders is in Kafka, and no pipeline reads/.test(line)));
  assert.match(await events('tail', 'orders'), /^1 .*not in the event log/);
  assert.is((await writeHere('orders'))?.errorCode, 0);
  await eventually(() => lines.some((line) => /a client writes to topic orders in the event log/.test(line)));
});

t('a move says how many processes it can feed, grows on request, and events grow follows the topic', async () => {
  const partitionsIn = async (runtime: Runtime) =>
    (await runtime.topics()).find(({ topic }) => topic === 'orders')?.partitions.length;
  const grow = (topic: string, partitions: number) => events('grow', topic, '--partitions', String(partitions));
  flow = { ...flow, strict: false };
  await restart('log');
  await count('ada', 1);
  const report = await moveAll('kafka', '--partitions', '4');
  assert.match(report, /a restore needs the history of counter\.state.*max\.compaction\.lag\.ms/);
  assert.match(report, /orders has 4 partitions, so it can feed up to 4 processes.*events grow orders/);
  assert.match(await grow('orders', 6), /^1 .*has moved to kafka:/);
  await restart('kafka');
  await count('ada', 2);
  assert.match(await grow('orders', 3), /^1 .*can only grow/);
  assert.match(await grow('counter.state', 2), /^1 .*one partition/);
  assert.match(await grow('orders', 6), /^0 topic orders has 6 partitions/);
  assert.equal([await partitionsIn(app), await partitionsIn(cluster)], [4, 6]);
  for (const key of 'abcdefgh') await count(key, 1);
  await count('ada', 3);
});

for (const name of ['sums', 'renamed'])
  t(
    `a move with more partitions leaves the values of the definition ${name} in one, and a growth is refused`,
    async () => {
      const sums = (own: string) =>
        definePipeline(own, (from) =>
          from('orders')
            .keyBy(() => 'all')
            .window({ tumbling: { sizeMs: 1000 } })
            .aggregate({ count: { by: 'count' } })
            .keep(),
        );
      const listing = (...pipelines: readonly object[]) => ({ pipelines }) as Configuration;
      const at = (second: number) => new Date(second * 1000).toISOString();
      const countAt = async (second: number): Promise<unknown> => {
        await app.publish(
          'orders',
          [...'abcdefgh'].map((key) => ({ ...event(key), time: at(second) })),
        );
        assert.match(await events('advance', name, '--to', at(second + 1), '--yes'), /^0 /);
        const kept = async () => (await app.stateOf(name, 'all')) as { start: string; count: number } | undefined;
        await eventually(async () => (await kept())?.start === at(second));
        return (await kept())?.count;
      };
      flow = listing(sums('sums'));
      await restart('log');
      if (name !== 'sums') flow = listing(sums(name), { name, formerly: 'sums' });
      await restart('log');
      assert.is(await countAt(10), 8);
      assert.match(await events('grow', 'sums.merged', '--partitions', '4'), /^1 .*stores no events: use the inputs/);
      assert.not.match(await moveAll('kafka', '--partitions', '4'), /events grow sums\.merged/);
      await restart('kafka');
      assert.not((await cluster.topics()).some(({ topic }) => topic === 'sums.merged'));
      assert.is(await countAt(20), 8);
      await moveAll('log');
      await restart('log');
      assert.is(await countAt(30), 8);
    },
  );

for (const [from, to] of [
  ['log', 'kafka'],
  ['kafka', 'log'],
] as const)
  t(`a move to ${to} is refused until cancel has taken effect, and later events run whatever their time`, async () => {
    const drop = (key: string) => app.cancel('counter', { key });
    const address = [to === 'kafka' ? '--to' : '--from', `kafka://${broker}`];
    await restart(from);
    await count('bob', 1);
    await app.pause('counter');
    await restart(from);
    await app.publish('orders', event('ada', 'dropped'));
    await drop('ada');
    for (const what of ['--all', 'counter.state'])
      assert.match(await events('move', what, ...address), /^1 .*counter has not skipped .* events drain/s);
    assert.is(app.pipelines.lock.heldFor, null);
    await app.resume('counter');
    await app.pipelines.drain('counter');
    await app.pause('counter');

    // These keep the next mark open, and it covers none of them.
    await restart(from);
    await app.publish(
      'orders',
      [...'abcdefgh'].map((key) => event(key, 'other')),
    );
    await drop('eve');
    const kafka = new Kafka({ brokers: [from === 'kafka' ? broker : `127.0.0.1:${ownPort}`], logLevel: 0 });
    const producer = kafka.producer({ createPartitioner: () => () => partitionOfKey('eve', 2) });
    await producer.connect();
    const timestamp = String(Date.now() - 600_000);
    await producer.send({ topic: 'orders', messages: [{ key: 'eve', value: '"backdated"', timestamp }] });
    await producer.disconnect();
    await moveAll(to);
    await restart(to);
    await app.resume('counter');
    await app.publish('orders', event('eve', 'last'));
    await eventually(() => calls.includes('last'));
    assert.equal(
      calls.filter((data) => data !== 'other'),
      ['bob', 'backdated', 'last'],
    );
  });

t('a move back accepts what an erase on Kafka took from the old copy, and does not bring it back', async () => {
  flow = { ...flow, topics: { orders: { partitions: 1 } } };
  await restart('log');
  for (const [at, key] of ['ada', 'bob', 'ada', 'bob'].entries()) await count(key, 1 + (at >> 1));
  await count('ada', 3);
  await (await app.eventLog()).seek('orders', 'audit', { offset: 2 });
  await moveAll('kafka');
  await restart('kafka');
  await app.erase('ada');
  await count('bob', 3);
  for (const _ of ['once', 'repeated']) await moveAll('log');
  await restart('log');
  await count('bob', 4);
  assert.equal([calls.length, await app.stateOf('counter', 'ada')], [7, undefined]);
  assert.match(await events('tail', 'orders', '--from', 'start'), /^0 ([^\n]*"bob"\n){4}$/);
  const consumer = await app.consumer('orders', { group: 'audit', ack: 'manual' });
  assert.is((await firstValueFrom(consumer.deliveries$)).offset, 3);
  await consumer.close();
});

t('events that were erased on Kafka stay out of a seek, a reprocess and a move back', async () => {
  await restart('kafka');
  await count('ada', 1);
  await count('bob', 1);
  await count('ada', 2);
  await app.erase('ada');
  const handledAgain = async (again: () => Promise<unknown>): Promise<unknown[]> => {
    calls = [];
    await again();
    await app.catchUp('counter');
    return calls;
  };
  const seek = async (): Promise<void> => {
    await app.stop();
    await (await cluster.eventLog()).seek('orders', 'counter', 'start');
    await restart('kafka');
  };
  assert.equal(await handledAgain(seek), ['bob']);
  assert.equal(await handledAgain(() => app.reprocess('counter')), ['bob']);
  await moveAll('log');
  await restart('log');
  assert.equal(await handledAgain(() => app.reprocess('counter')), ['bob']);
  assert.match(await events('tail', 'orders', '--from', 'start'), /^0 [^\n]*"bob"\n$/);
});

t('events that were erased on Kafka before their pipeline read them do not run after a move back', async () => {
  await restart('kafka');
  await count('bob', 1);
  await app.pause('counter');
  await restart('kafka');
  await app.publish('orders', [event('ada', 'erased'), event('bob')]);
  await app.erase('ada');
  await app.publish('orders', event('ada', 'later'));
  await moveAll('log');
  await restart('log');
  await app.resume('counter');
  await app.catchUp('counter');
  assert.equal(calls.sort(), ['bob', 'bob', 'later']);
});

t('a move back of all topics is refused in a process that does not run their pipelines', async () => {
  await restart('log', { pipelines: false });
  assert.match(await events('move', '--all', '--from', `kafka://${broker}`), /^1 .*knows no topic/s);
  await restart('kafka');
  await count('ada', 1);
  await restart('log', { pipelines: false });
  assert.match(await events('move', '--all', '--from', `kafka://${broker}`), /^1 .*does not run pipeline counter/s);
  await restart('kafka');
  await moveAll('log');
  await restart('log');
  await count('ada', 2);
});

t('events that were erased after an earlier copy do not run on the new side', async () => {
  // Without any retention, the second move would refuse the copy.
  const propagator = { use: 'log', options: { partitions: 1, retentionMs: 86_400_000 } };
  flow = { ...flow, topics: { orders: { propagator } } };
  await restart('log');
  await count('bob', 1);
  await app.pipelines.pause('counter');
  await app.publish('orders', [event('bob'), event('ada'), event('bob'), event('ada')]);
  await moveAll('kafka');
  await events('move', '--abort');
  await app.erase('ada');
  await moveAll('kafka');
  flow = { ...flow, topics: {} };
  await restart('kafka');
  await app.pipelines.resume('counter');
  await count('bob', 4);
  assert.equal(calls, ['bob', 'bob', 'bob', 'bob']);
});

t('an erase is refused from the start of a move, because the copy would keep its keys', async () => {
  await restart('log');
  await count('ada', 1);
  const [port = 0] = await findFreePorts(1);
  const silent = createServer().listen(port, '127.0.0.1');
  const moving = events('move', '--all', '--to', `kafka://127.0.0.1:${port}`);
  const [socket] = await once(silent, 'connection');
  const refusal = await app.erase('ada').catch(String);
  silent.close();
  socket.destroy();
  assert.not.match(await moving, /^0 /);
  assert.match(String(refusal), /events move is copying topics/);
  await app.erase('ada');
});

t('a cancel after a move covers a long backlog that was read before it', async () => {
  const limit = (perTenant: { readonly perSecond?: number }): void => {
    flow = { ...flow, pipelines: [{ ...COUNTER, handler: { ...COUNTER.handler, limits: { perTenant } } }] };
  };
  limit({ perSecond: 0.0001 });
  await restart('log');
  await count('acme/1', 1);
  await app.publish('orders', new Array(1500).fill(event('acme/1', 'dropped')));
  await eventually(() => app.pipelines.status().pipelines[0]?.stored === 1500);
  await app.pause('counter');
  await moveAll('kafka');
  limit({});
  await restart('kafka');
  await app.cancel('counter', { key: 'acme/1' });
  await app.resume('counter');
  await app.publish('orders', event('acme/1', 'last'));
  await eventually(() => calls.includes('last'));
  assert.equal(calls, ['acme/1', 'last']);
});

t.run();
