/** The propagator `kafka` against Apache Kafka: the contract of all propagators, other programs on the same topics, and failures. */

import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { Producer } from '@platformatic/kafka';
import type { Delivery } from '../../core/events/contracts.ts';
import type { CloudEvent } from '../../core/events/envelope/envelope.ts';
import { defineHandler } from '../../core/hooks/index.ts';
import { type Runtime, start } from '../../runtime/app/index.ts';
import { startTestEnsemble } from '../../runtime/app/testing.ts';
import { type CheckedPropagator, propagatorChecks, withBench } from '../../runtime/testing/propagator-checks.ts';
import { type ApacheKafka, SHORT_SESSION, startApacheKafka } from '../support/apache-kafka.ts';
import { eventually } from '../support/eventually.ts';
import { testPlugin } from '../support/pipelines.ts';
import { resetScript, script } from '../support/plugins/scripted-handler.ts';
import { assert, suite } from '../support/suite.ts';

const kafka = suite('interop/kafka propagator');

const NEVER = new AbortController().signal;
const EVENTS: readonly CloudEvent[] = ['a', 'b', 'c'].map((id) => ({
  specversion: '1.0',
  id,
  source: '/t',
  type: 't',
  partitionkey: id,
}));

let broker: ApacheKafka;
let runtime: Runtime | null = null;
/** What plugins log. */
const lines: string[] = [];
const { error: tell } = console;

kafka.before(async () => {
  console.error = (line: string) => void lines.push(line);
  broker = await startApacheKafka({ config: SHORT_SESSION });
});
kafka.before.each(() => {
  resetScript();
  lines.length = 0;
});
kafka.after.each(async () => {
  await runtime?.close();
  runtime = null;
});
kafka.after(async () => {
  console.error = tell;
  await broker.stop();
});

function propagatorAt({ address }: ApacheKafka, more: object = {}): CheckedPropagator {
  return { use: 'kafka', options: { brokers: address, partitions: 3, ...more } };
}

/** A pipeline with the scripted handler, on this thread. */
async function begin(topic: string, propagator: CheckedPropagator): Promise<Runtime> {
  const handler = { use: testPlugin('scripted-handler'), threads: 0 };
  runtime = await start({
    config: {
      ensemble: { inMemory: true, clientPort: 0, replicas: 1 },
      pipelines: [{ name: topic, topic, propagator, handler }],
    },
  });
  return runtime;
}

function handled(): number {
  return runtime?.pipelines.status().pipelines[0]?.handled ?? 0;
}

for (const { name, run } of propagatorChecks({
  use: 'kafka',
  // Read when a check runs: the broker has its port by then.
  get options() {
    return propagatorAt(broker).options;
  },
})) {
  kafka(name, run);
}

kafka('other programs write events, and read those of ours; Kafka’s tools see the group', async () => {
  const { publish } = await begin('shared', propagatorAt(broker)).then((one) => ({
    publish: (id: string) => one.publish('shared', [{ type: 'greeting', id, data: { text: 'hello' } }]),
  }));
  const seen: CloudEvent[] = [];
  script.act = (event) => {
    seen.push(event);
    return {};
  };
  const producer = new Producer({ clientId: 'other', bootstrapBrokers: [broker.address] });
  const key = Buffer.from('ada');
  await producer.send({ messages: [{ topic: 'shared', key, value: Buffer.from('{"total":5}') }] });
  await producer.close();
  await publish('ours');
  await eventually(() => seen.length === 2);
  const theirs = seen.find(({ type }) => type === 'shared');
  assert.equal([theirs?.data, theirs?.partitionkey, theirs?.source], [{ total: 5 }, 'ada', 'kafka:shared']);
  const options = ['--topic', 'shared', '--from-beginning', '--max-messages', '2'];
  const output = await broker.tool('org.apache.kafka.tools.consumer.ConsoleConsumer', [
    ...options,
    ...['--formatter-property', 'print.headers=true'],
  ]);
  assert.match(output, /ce_id:ours.*\{"text":"hello"\}/);
  await eventually(async () => {
    const groups = await broker.tool('org.apache.kafka.tools.consumer.group.ConsumerGroupCommand', [
      ...['--describe', '--group', 'shared'],
    ]);
    // Group, topic, partition, offset, end, lag, member.
    const rows = groups.split('\n').filter((line) => /^shared\s+shared\s+\d/.test(line));
    const consumed = rows.map((row) => row.split(/\s+/)).filter(([, , , offset, end]) => offset === end);
    return rows.length === 3 && consumed.length > 0 && rows.every((row) => row.includes('threadkeeper'));
  });
});

kafka('brokers that are away are waited for, and cost no event an attempt', async () => {
  await broker.kill();
  const one = await begin('patient', propagatorAt(broker));
  const publishing = one.publish('patient', EVENTS);
  await eventually(() => lines.some((line) => line.includes(`waits for Kafka at ${broker.address}`)));
  await broker.restart();
  await publishing;
  await eventually(() => handled() === EVENTS.length);
  await broker.restart();
  await one.publish('patient', EVENTS);
  await eventually(() => handled() === 2 * EVENTS.length);
  assert.is(one.pipelines.status().pipelines[0]?.retried, 0);
});

kafka('what ZooKeeper has committed is in the topic once, even if Kafka has given the transaction up', async () => {
  for (const isGivenUp of [false, true]) {
    await withBench(propagatorAt(broker), async ({ open, apply }) => {
      const part = await (await open()).prepare?.(EVENTS, NEVER);
      assert.ok(part);
      await apply(part);
      // From here on, the first propagator is as silent as one whose process has died.
      if (isGivenUp) await giveUp(transactionIn(part.ops.at(-1)));
      const next = await open();
      const group = next.subscribe('g', 'start');
      const ids: string[] = [];
      const take = async (count: number): Promise<void> => {
        while (ids.length < count) for (const { event } of (await group.pull(10)) ?? []) ids.push(event.id);
      };
      await take(EVENTS.length);
      await next.publish(
        EVENTS.map((event) => ({ ...event, id: `${event.id} last` })),
        NEVER,
      );
      await take(2 * EVENTS.length);
      assert.equal(ids.sort(), ['a', 'a last', 'b', 'b last', 'c', 'c last']);
    });
  }
});

kafka('partitions that are added while events flow are read', async () => {
  const one = await begin('grown', propagatorAt(broker, { partitions: 1 }));
  await one.publish('grown', EVENTS);
  await eventually(() => handled() === EVENTS.length);
  await broker.tool('org.apache.kafka.tools.TopicCommand', ['--alter', '--topic', 'grown', '--partitions', '5']);
  const producer = new Producer({ clientId: 'other', bootstrapBrokers: [broker.address] });
  const messages = [0, 1, 2, 3, 4].map((partition) => ({ topic: 'grown', partition, value: Buffer.from('1') }));
  await producer.send({ messages });
  await producer.close();
  // By partition, which begins the id of such a message: the producer repeats some while a new partition has no leader yet.
  const partitions = () => new Set(script.calls.flatMap((id) => /^(\d)-\d+$/.exec(id)?.[1] ?? []));
  // Each record counts once, however many there are: its id is its place.
  await eventually(() => partitions().size === messages.length && handled() === new Set(script.calls).size);
});

kafka('a group goes on where Kafka’s tools have set it, once', async () => {
  await withBench(propagatorAt(broker, { partitions: 1 }), async ({ open }) => {
    /** All that waits for the group: the last event is a new one. */
    const take = async (last: string) => {
      const topic = await open();
      const group = topic.subscribe('reset', 'start');
      await topic.publish([{ specversion: '1.0', id: last, source: '/t', type: 't' }], NEVER);
      const taken: Delivery[] = [];
      while (taken.at(-1)?.event.id !== last) taken.push(...((await group.pull(10)) ?? []));
      await group.settle(taken);
      await group.close();
      await topic.close();
      return taken;
    };
    for (const id of ['a', 'b', 'c']) await take(id);
    const [{ topic = '' } = {}] = await take('d');
    await broker.tool('org.apache.kafka.tools.consumer.group.ConsumerGroupCommand', [
      ...['--group', 'reset', '--topic', topic, '--reset-offsets', '--to-offset', '1', '--execute'],
    ]);
    assert.equal(
      (await take('e')).map(({ event }) => event.id),
      ['b', 'c', 'd', 'e'],
    );
    assert.equal(
      (await take('f')).map(({ event }) => event.id),
      ['f'],
    );
  });
});

kafka('a wrong password is an error with the next step, and is shown nowhere', async () => {
  const guarded = await startApacheKafka({ users: { ada: 'lovelace' } });
  try {
    const sasl = { mechanism: 'PLAIN', username: 'ada', password: 'byron-1815' };
    const failure = await begin('guarded', propagatorAt(guarded, { sasl })).catch((error: unknown) => String(error));
    assert.match(String(failure), /SASL_AUTHENTICATION_FAILED.*check username and password/);
    assert.not.match([String(failure), ...lines].join('\n'), /byron/);
    const one = await begin('guarded', propagatorAt(guarded, { sasl: { ...sasl, password: 'lovelace' } }));
    await one.publish('guarded', EVENTS);
    await eventually(() => handled() === EVENTS.length);
  } finally {
    await runtime?.close();
    runtime = null;
    await guarded.stop();
  }
});

kafka('a topic that does not exist is named, where it may not be created', async () => {
  const failure = await begin('missing', propagatorAt(broker, { create: false })).catch((error: unknown) => error);
  assert.match(String(failure), /topic missing of Kafka at .*: the topic does not exist: create it/);
});

kafka('the wait for replies has its own connection, so it holds up no commit', async () => {
  const [FETCH, END_TRANSACTION, channel] = [1, 26, 'tracing:plt:kafka:connections:api:start'];
  const requests: { readonly connection: unknown; readonly apiKey: number }[] = [];
  const record = (request: unknown): void => void requests.push(request as (typeof requests)[number]);
  const connectionsOf = (key: number) => requests.flatMap((one) => (one.apiKey === key ? [one.connection] : []));
  const servers = await startTestEnsemble({ replicas: 1 });
  const handler = defineHandler({ name: 'echo', create: () => ({ handle: ({ data }) => ({ reply: data }) }) });
  const pipelines = [{ name: 'echo', topic: 'echo', propagator: propagatorAt(broker), handler }];
  const shared = await start({ config: { ensemble: { connect: servers.connectString }, pipelines }, log: () => {} });
  subscribe(channel, record);
  try {
    assert.is(await shared.request('echo', { type: 'call', data: 7 }), 7);
    await eventually(() => connectionsOf(END_TRANSACTION).length > 0);
    assert.not(connectionsOf(END_TRANSACTION).some((one) => connectionsOf(FETCH).includes(one)));
  } finally {
    unsubscribe(channel, record);
    await shared.close();
    await servers.close();
  }
});

function transactionIn(op: unknown): string {
  assert.ok(typeof op === 'object' && op !== null && 'data' in op && op.data instanceof Uint8Array);
  return JSON.parse(Buffer.from(op.data).toString()).transactionalId;
}

/** As Kafka does after a while: aborts what is open. */
async function giveUp(transactionalId: string): Promise<void> {
  const identity = { transactionalId, producerId: -1n, producerEpoch: -1 };
  const producer = new Producer({
    ...identity,
    clientId: 'impatient',
    bootstrapBrokers: [broker.address],
    idempotent: true,
  });
  // To begin one ends what the same id has left open.
  await producer.beginTransaction();
  await producer.close();
}

kafka.run();
