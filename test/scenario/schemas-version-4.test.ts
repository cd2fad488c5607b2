/**
 * A data directory of commit e07e445, with its schema files. That build left the entry types of maps out of the message indexes,
 * and put a length before Avro's "bytes". It published one event to each topic: a `Shop.Refunded` of 7 to `refunds` (the text
 * of shop.proto) and to `described` (a descriptor of it), "hello" to `blobs`, and an order. A Kafka client then added a
 * CloudEvent to `blobs`, whose bytes happen to begin with their length. The refund is also a dead letter of `failing`.
 */

import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { inflateRawSync } from 'node:zlib';
import type { CloudEvent } from '../../core/events/envelope/envelope.ts';
import { recordToWrite } from '../../core/events/envelope/passed-record.ts';
import { propertiesOf } from '../../core/kit/properties.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { packageUrl } from '../../runtime/kit/own-files.ts';
import { eventually } from '../support/eventually.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { typeCommand } from '../support/typed-commands.ts';

const FIXTURE = packageUrl('test/fixtures/schemas-version-4.json');
/** By path, deflated and in base 64. */
const files: Readonly<Record<string, string>> = JSON.parse(readFileSync(FIXTURE, 'utf8'));

const t = suite('scenario/schemas of version 4');
const directory = makeTemporaryDirectory('schemas-version-4');
const inDirectory = (path: string): string => join(directory.path, path);
/** By pipeline, then by event id. */
const handled: Record<string, Record<string, unknown>> = {};
let runtime: Runtime;

function pipeline(name: string, topic: string, forwardTo: string | null = null) {
  const use = (event: CloudEvent) => {
    handled[name] = { ...handled[name], [event.id]: event.data };
    if (forwardTo === null) return {};
    const changed = [
      { ...event, id: `${event.id} renamed` },
      { ...event, id: `${event.id} changed`, data: { refunded: 1 } },
    ];
    return { events: [event, ...changed].map((one) => ({ topic: forwardTo, event: one })) };
  };
  return { name, topic, propagator: { use: 'log', options: { partitions: 1 } }, handler: { use } };
}

t.before(async () => {
  for (const [path, content] of Object.entries(files)) {
    mkdirSync(dirname(inDirectory(path)), { recursive: true });
    writeFileSync(inDirectory(path), inflateRawSync(Buffer.from(content, 'base64')));
  }
  const refunds = { schema: inDirectory('shop.proto'), message: 'Refunded' };
  runtime = await start({
    log: () => {},
    config: {
      ensemble: { clientPort: 0, replicas: 1, dataDir: inDirectory('data') },
      pipelines: [
        ...['refunds', 'described', 'blobs', 'orders', 'copies'].map((topic) => pipeline(`read-${topic}`, topic)),
        pipeline('forward', 'refunds', 'copies'),
        pipeline('failing', 'refunds'),
      ],
      schemas: {
        refunds,
        copies: refunds,
        described: { from: 'registry', message: 'Refunded' },
        blobs: { schema: inDirectory('blob.avsc') },
        orders: { schema: inDirectory('order.avsc') },
      },
    },
  });
});

t.after(async () => {
  await runtime.close();
  directory.remove();
});

async function assertHandled(name: string, expected: Readonly<Record<string, unknown>>): Promise<void> {
  await eventually(() => Object.keys(expected).every((id) => handled[name]?.[id] !== undefined));
  for (const [id, data] of Object.entries(expected)) assert.equal(handled[name]?.[id], data, `${name}: ${id}`);
}

/** The payloads of a topic's records, in hex. */
async function stored(topic: string): Promise<readonly string[]> {
  const { events } = await (await (await runtime.eventLog()).reader(topic)).read(0, 0, 1 << 20);
  return events.map(({ event }) => recordToWrite(event).value?.toString('hex', 5) ?? '');
}

t('old records keep their meaning beside new ones, which have the standard indexes', async () => {
  for (const topic of ['refunds', 'described']) {
    await runtime.publish(topic, [{ id: 'new', type: 't', data: { refunded: 8 } }]);
    await assertHandled(`read-${topic}`, { old: { refunded: 7 }, new: { refunded: 8 } });
    assert.equal(await stored(topic), ['0400020807', '0400040808']);
  }
});

t(
  "old bytes lose their length, and those of new records and of another program's CloudEvents are taken whole",
  async () => {
    await runtime.publish('blobs', [{ id: 'new', type: 't', data: 'AkI=' }]);
    await assertHandled('read-blobs', { old: 'aGVsbG8=', client: 'AkE=', new: 'AkI=' });
    assert.equal(await stored('blobs'), ['0a68656c6c6f', '0241', '0242']);
  },
);

t('a frame that a program publishes is standard, even if an old record has the same bytes', async () => {
  const frame = Buffer.from('0000000001' + '0400020807', 'hex').toString('base64');
  await runtime.publish('copies', [{ id: 'frame', type: 't', data_base64: frame }]);
  await assertHandled('read-copies', { frame: { paid: 7 } });
});

t('an old record keeps its meaning when it is forwarded, redriven or shown', async () => {
  const [same, changed] = [{ refunded: 7 }, { refunded: 1 }];
  await assertHandled('read-copies', { old: same, 'old renamed': same, 'old changed': changed });
  await runtime.pipelines.redrive({ pipeline: 'failing' });
  await assertHandled('failing', { 'old~r1': same });
  const { stdout } = await typeCommand([
    'events',
    'tail',
    'described',
    '--client-port',
    String(runtime.clientPorts[0]),
  ]);
  assert.match(stdout, /"refunded":7/);
});

t('old schemas keep their ids, and are found in other spellings', async () => {
  const api = await runtime.pipelines.registry();
  for (const topic of ['refunds', 'blobs', 'orders']) {
    assert.equal(await api('GET', `/subjects/${topic}-value/versions`), [1]);
  }
  const order = { type: 'record', name: 'Order', namespace: 'shop', fields: [{ name: 'item', type: 'string' }] };
  assert.is(propertiesOf(await api('POST', '/subjects/orders-value', { schema: JSON.stringify(order) })).id, 3);
});

t('a schema with other indexes gets its own id, although the old build would have called it the same', async () => {
  const api = await runtime.pipelines.registry();
  const schema = `syntax = "proto3"; message Shop {
    message Paid { int32 paid = 1; } message Refunded { int32 refunded = 1; } map<string, string> tags = 1; }`;
  const register = async (subject: string) =>
    propertiesOf(await api('POST', `/subjects/${subject}/versions`, { schemaType: 'PROTOBUF', schema })).id;
  assert.equal([await register('one'), await register('another')], [5, 5]);
});

t.run();
