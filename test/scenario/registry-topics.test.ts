/** Topics whose schemas are in a registry: handlers get values, and a topic's schema holds for Kafka clients too. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Kafka, logLevel, Partitioners } from 'kafkajs';
import { type CloudEvent, EventFormatError } from '../../core/events/envelope/envelope.ts';
import { recordToWrite } from '../../core/events/envelope/passed-record.ts';
import { ConfigError } from '../../core/kit/errors.ts';
import { EVENT_REQUESTS } from '../../runtime/app/api/requests/event-requests.ts';
import type { Configuration } from '../../runtime/app/config/configuration.ts';
import { startTestEnsemble } from '../../runtime/app/testing.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { startTestPipelines } from '../support/pipelines.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { typeCommand } from '../support/typed-commands.ts';
import { unchecked } from '../support/unchecked.ts';

const t = suite('scenario/registry topics');

const directory = makeTemporaryDirectory('registry-topics');
const opened: { close(): Promise<void> }[] = [];
t.after.each(async () => {
  for (const one of opened.splice(0).reverse()) await one.close();
});
t.after(() => directory.remove());

const ORDER = JSON.stringify({
  type: 'record',
  name: 'Order',
  fields: [
    { name: 'item', type: 'string' },
    { name: 'id', type: 'long' },
  ],
});
const TEA = { item: 'tea', id: '9223372036854775807' };
/** `TEA` with schema 1. */
const FRAME = Buffer.from('0000000001' + '06746561' + 'feffffffffffffffff01', 'hex');
/** `{ item: 'k', id: 1 }`, with schema 1 too. */
const KEY = Buffer.from('0000000001' + '026b02', 'hex');
const propagator = { use: 'log', options: { partitions: 1 } };

function file(name: string, text: string): string {
  writeFileSync(join(directory.path, name), text);
  return join(directory.path, name);
}

async function register(url: string, subject: string, schema: string): Promise<void> {
  const response = await fetch(`${url}/subjects/${subject}/versions`, {
    method: 'POST',
    body: JSON.stringify({ schema }),
  });
  assert.is(response.status, 200, await response.text());
}

/** A runtime whose pipeline `orders` collects what its handler gets. */
async function open({ ensemble = {}, pipelines = [], schemas = {} }: Configuration) {
  const handled: unknown[] = [];
  const handler = { use: (event: CloudEvent) => void handled.push(event.data) };
  let [broker, url] = ['', ''];
  const runtime = await start({
    log: () => {},
    config: {
      ensemble: { clientPort: 0, replicas: 1, inMemory: true, kafkaPort: 0, registryPort: 0, ...ensemble },
      pipelines: [{ name: 'orders', topic: 'orders', propagator, handler }, ...pipelines],
      schemas,
    },
    onRunning: (_, { kafkaPorts, registryUrl = '' }) => {
      [broker, url] = [`127.0.0.1:${kafkaPorts[0]}`, registryUrl];
    },
  });
  opened.push(runtime);
  const produce = async (...values: readonly (Buffer | string | null)[]): Promise<void> => {
    const kafka = new Kafka({ brokers: [broker], logLevel: logLevel.NOTHING });
    const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner });
    await producer.connect();
    await producer.send({
      topic: 'orders',
      messages: values.map((value) => ({ key: KEY, value, headers: { by: 'kafka' } })),
    });
    await producer.disconnect();
  };
  const stored = async (topic: string) => {
    const { events } = await (await (await runtime.eventLog()).reader(topic)).read(0, 0, 1 << 20);
    return events.map(({ event }) => recordToWrite(event));
  };
  const command = (...args: string[]) => typeCommand([...args, '--client-port', String(runtime.clientPorts[0])]);
  const causes = () => runtime.pipelines.deadLetters('orders').map(({ cause }) => cause.message);
  return { runtime, url, broker, handled, produce, stored, command, causes };
}

t('what you publish is encoded; handlers, consumers and observables get the value', async () => {
  const { runtime, handled, stored } = await open({ schemas: { orders: { schema: file('order.avsc', ORDER) } } });
  const observed: unknown[] = [];
  runtime.events('orders').subscribe(({ data }) => observed.push(data));
  await runtime.publish('orders', [{ type: 'order', data: TEA }]);
  const refusal = await assert.rejects(
    runtime.publish('orders', [{ type: 'order', data: { item: 1 } }]),
    EventFormatError,
  );
  assert.match(refusal.message, /schema of topic orders: data\.item: expected string, found 1/);
  assert.equal(
    (await stored('orders')).map(({ value }) => value),
    [FRAME],
  );
  await using consumer = await runtime.consumer('orders', { group: 'report', from: 'start', ack: 'manual' });
  assert.equal(
    (await consumer.pull())?.map(({ event }) => event.data),
    [TEA],
  );
  await eventually(() => handled.length > 0 && observed.length > 0);
  assert.equal([handled, observed], [[TEA], [TEA]]);
});

t('an operator sees the value of a record, and what passes it keeps its bytes and headers', async () => {
  const operators = [{ use: 'filter', options: { where: { part: 'data.item', is: 'tea' } } }];
  const { url, produce, stored } = await open({
    pipelines: [
      { name: 'teas', topic: 'orders', operators, to: 'teas' },
      { name: 'copy', topic: 'orders', handler: { use: 'forward', options: { topic: 'copies' }, threads: 1 } },
      { name: 'copies', topic: 'copies', propagator },
    ],
    schemas: { orders: { from: 'registry' }, copies: { from: 'registry' } },
  });
  await register(url, 'orders-value', ORDER);
  await register(url, 'copies-value', ORDER);
  await produce(Buffer.from('0000000001' + '026102', 'hex'), FRAME);
  await eventually(async () => (await stored('teas')).length > 0 && (await stored('copies')).length === 2);
  const originals = await stored('orders');
  assert.equal([await stored('teas'), await stored('copies')], [originals.slice(1), originals]);
});

t('over kafka, the live view decodes keys and values too', async () => {
  const { runtime, url, broker, produce } = await open({});
  await register(url, 'orders-value', ORDER);
  const pipelines = [{ name: 'orders', topic: 'orders', propagator: { use: 'kafka', options: { brokers: broker } } }];
  const config = {
    ensemble: { connect: `${runtime.connectString}/app` },
    pipelines,
    schemas: { orders: { from: url } },
  };
  const host = await start({ config, log: () => {} });
  try {
    const leaving = new AbortController();
    const answer = EVENT_REQUESTS['events.tail']?.answer(
      { topic: 'orders', from: 'end', follow: true },
      { host, signal: leaving.signal },
    );
    assert.ok(answer?.type === 'stream');
    const first = answer.pieces[Symbol.asyncIterator]()
      .next()
      .finally(() => leaving.abort());
    while (!leaving.signal.aborted) await produce(FRAME);
    const { event, record } = unchecked<{ event: { data: unknown }; record: { key: string } }>((await first).value);
    assert.equal([record.key, event.data], ['{"item":"k","id":1}', TEA]);
  } finally {
    await host.close();
  }
});

t('registryPort with connect is refused, with the way out', async () => {
  const config = { ensemble: { connect: '127.0.0.1:9', registryPort: 0 } };
  await assert.rejects(start({ config }), /registryPort.*external registry/);
});

t('events tail and query decode values, also on a topic without a configured schema', async () => {
  const { url, produce, command } = await open({});
  await register(url, 'orders-value', ORDER);
  await produce(FRAME, Buffer.from('000000000900', 'hex'));
  const { stdout } = await command('events', 'tail', 'orders');
  assert.match(stdout, `{"item":"k","id":1}  ${JSON.stringify(TEA)}`);
  assert.match(stdout, 'base64:AAAAAAkA');
  const items = await command('query', "select coalesce(data->>'item', data->>'base64') item from orders");
  assert.is(items.stdout, 'item\ntea\nAAAAAAkA\n');
  assert.match((await command('events', 'schemas')).stdout, /orders-value +1 +1 +AVRO/);
});

t(
  "a Kafka client's record that does not match a JSON Schema becomes a dead letter, and its key continues",
  async () => {
    const schema = { type: 'object', properties: { id: { type: 'integer' } }, required: ['item'] };
    const { handled, produce, causes } = await open({ schemas: { orders: { schema } } });
    const framed = Buffer.concat([FRAME.subarray(0, 5), Buffer.from('{"item":"cake"}')]);
    await produce('{"wrong":1}', '{"item":"tea","id":9223372036854775807}', framed);
    await eventually(() => handled.length === 2 && causes().length > 0);
    assert.equal(handled, [TEA, { item: 'cake' }]);
    assert.match(causes().join(), /schema of topic orders: data must have required property 'item'/);
  },
);

t(
  'a record without a frame, with an unknown or foreign schema, or with damaged bytes becomes a dead letter; a tombstone passes',
  async () => {
    const { url, handled, produce, causes } = await open({ schemas: { orders: { from: 'registry' } } });
    await register(url, 'orders-value', ORDER);
    await register(url, 'other-value', '"int"');
    const wrong = [
      '{"item":"tea"}',
      Buffer.from('000000000900', 'hex'),
      Buffer.from('000000000202', 'hex'),
      FRAME.subarray(0, 7),
    ];
    await produce(...wrong, null, FRAME);
    await eventually(() => handled.length === 2 && causes().length === 4);
    assert.equal(handled, [undefined, TEA]);
    assert.match(
      causes().join('\n'),
      /wire format.*\n.*Schema 9 not found\n.*not a version of the subject orders-value\n.*truncated/,
    );
  },
);

t(
  'a backlog that was valid when it was written is handled after an incompatible change; later records need the new schema',
  async () => {
    const ensemble = { inMemory: false, dataDir: join(directory.path, 'backlog') };
    const first = await open({ ensemble, schemas: { orders: { schema: { required: ['old'] } } } });
    await first.runtime.pipelines.pause('orders');
    await first.runtime.publish('orders', [{ type: 'order', data: { old: 1 } }]);
    await first.runtime.close();
    const second = await open({
      ensemble,
      schemas: { orders: { schema: { required: ['new'] }, compatibility: 'none' } },
    });
    await second.runtime.pipelines.resume('orders');
    await second.produce('{"old":2}');
    await eventually(() => second.causes().length === 1 && first.handled.length + second.handled.length > 0);
    assert.equal(second.handled, [{ old: 1 }]);
  },
);

const USERS = { kafkaSasl: ['PLAIN'], saslUsers: { ada: 'p@ss' } } as const;
const loginAt = (url: string, password = 'p%40ss'): string => url.replace('//', `//ada:${password}@`);

t('schemas move to an external registry with their ids; pipelines use it, and wait while it is away', async () => {
  const external = {
    replicas: 1,
    registry: true,
    inMemory: false,
    dataDir: join(directory.path, 'external'),
    ...USERS,
  };
  const there = await startTestEnsemble(external);
  opened.push(there);
  const { url } = there.registry;
  const here = await open({ schemas: { orders: { schema: file('order.avsc', ORDER) } } });
  const moved = await here.command('events', 'move-schemas', '--to', loginAt(url));
  assert.equal([moved.exitCode, moved.stdout.split('\n')[0]], [0, `1 versions copied to ${url}`]);
  const refused = await assert.rejects(open({ schemas: { orders: { from: loginAt(url, 'guess') } } }), ConfigError);
  assert.match(refused.message, /schemas\.orders\.from: .*Unauthorized/);
  assert.ok(!refused.message.includes('guess'));

  await there.close();
  const { runtime, handled, produce, causes } = await open({ schemas: { orders: { from: loginAt(url) } } });
  await produce(FRAME);
  const problem = () => runtime.pipelines.status().topics.find(({ name }) => name === 'orders')?.registryProblem;
  assert.match(String(await eventually(problem)), `the schema registry at ${url} cannot be reached`);
  opened.push(await startTestEnsemble({ ...external, registryPort: Number(new URL(url).port) }));
  await runtime.publish('orders', [{ type: 'order', data: { item: 'cake', id: 2 } }]);
  await eventually(() => handled.length === 2);
  assert.equal([handled, causes(), problem()], [[TEA, { item: 'cake', id: 2 }], [], undefined]);
});

t('a reload that corrects the address of the registry frees the events that wait for it', async () => {
  const [port] = await findFreePorts(1);
  const flow = { name: 'orders', topic: 'orders', handler: { use: 'log', threads: 0 } };
  const { pipelines, lines } = await startTestPipelines({
    pipelines: [flow],
    schemas: { orders: { from: `http://127.0.0.1:${port}` } },
  });
  opened.push(pipelines);
  const publishing = pipelines.publish('orders', [{ type: 'order', data: TEA }]);
  await eventually(() => lines.some((line) => line.includes('topic orders waits for its schema registry')));
  const orders = { schema: file('order.avsc', ORDER), version: null, compatibility: 'backward' } as const;
  await pipelines.reload({ wanted: { ...pipelines.config, schemas: { orders } } });
  await publishing;
  await eventually(() => pipelines.status().pipelines[0]?.handled === 1);
});

t.run();
