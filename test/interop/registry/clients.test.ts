/**
 * Schema registry clients, unchanged, against our registry. Each writes an order with two versions of a schema. A handler
 * reads both and answers with values of its own, which the client reads. `../kafka/install-clients` brings the clients.
 */

import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import type { CloudEvent } from '../../../core/events/envelope/envelope.ts';
import { type Runtime, start } from '../../../runtime/app/index.ts';
import { assert, suite } from '../../support/suite.ts';
import { unchecked } from '../../support/unchecked.ts';
import { CLIENTS, confluentClient, exchange, FORMATS, kafkajsClient, type Task } from './node-clients.ts';

const t = suite('interop/registry/clients');

const inRoot = (path: string): string => fileURLToPath(new URL(`../../../../${path}`, import.meta.url));

const avro = (item: string, ...more: readonly object[]): string =>
  JSON.stringify({
    type: 'record',
    namespace: 'shop',
    name: 'Order',
    fields: [{ name: 'item', type: item }, { name: 'id', type: 'long' }, ...more],
  });
const json = (item: string, more = {}): string =>
  JSON.stringify({
    title: 'Order',
    type: 'object',
    properties: { item: { type: item }, id: { type: 'integer' }, ...more },
    additionalProperties: false,
  });
const protobuf = (item: string, more = ''): string =>
  `syntax = "proto3"; package shop; message Order { ${item} item = 1; int64 id = 2; ${more} }`;

/** Confluent's clients get the descriptor that the registry makes of this text, and check it strictly. */
const MORE_FIELDS = `string note = 3; optional Size size = 10; map<string, Line> order_lines = 11;
  oneof paid_by { string card = 12; bool cash = 13; }
  message Line { repeated int32 counts = 1; } enum Size { SMALL = 0; LARGE = 1; } reserved 20 to 22;`;

const SCHEMAS = {
  AVRO: [avro('string'), avro('string', { name: 'note', type: ['null', 'string'], default: null }), avro('int')],
  JSON: [json('string'), json('string', { note: { type: 'string' } }), json('integer')],
  PROTOBUF: [protobuf('string'), protobuf('string', MORE_FIELDS), protobuf('int32')],
};

const TOPICS = ['kafkajs', 'confluent', 'python'].flatMap((client) => FORMATS.map((format) => `${client}-${format}`));

let runtime: Runtime;
let task: Task;

t.before(async () => {
  assert.ok(existsSync(CLIENTS), 'the clients are missing: run test/interop/kafka/install-clients');
  const propagator = { use: 'log', options: { partitions: 1 } };
  const answer = (topic: string) => (event: CloudEvent) => {
    const { item, id, note } = unchecked<{ item: string; id: unknown; note?: string }>(event.data);
    const data = { item: item.toUpperCase(), id, note: note || 'none' };
    return { events: [{ topic: `${topic}-answers`, event: { type: 'answer', data } }] };
  };
  runtime = await start({
    log: () => {},
    config: {
      ensemble: { clientPort: 0, replicas: 1, inMemory: true, kafkaPort: 0, registryPort: 0 },
      pipelines: TOPICS.flatMap((topic) => [
        { name: topic, topic, propagator, handler: { use: answer(topic) } },
        { name: `${topic}-answers`, topic: `${topic}-answers`, propagator },
      ]),
      schemas: Object.fromEntries(
        TOPICS.flatMap((topic) => [topic, `${topic}-answers`]).map((topic) => [topic, { from: 'registry' }]),
      ),
    },
    onRunning: (_, { kafkaPorts, registryUrl = '' }) => {
      task = { registry: registryUrl, brokers: `127.0.0.1:${kafkaPorts[0]}`, schemas: SCHEMAS };
    },
  });
});

t.after(() => runtime.close());

const expected = (firstId: string) => ({
  versions: [1, 2],
  refused: 409,
  answers: [
    { item: 'TEA', id: firstId, note: 'none' },
    { item: 'CAKE', id: '2', note: 'warm' },
  ],
});

for (const format of FORMATS) {
  t(`@kafkajs/confluent-schema-registry exchanges ${format} with a handler`, async () => {
    assert.equal(await exchange(task, `kafkajs-${format}`, format, kafkajsClient(task, format)), expected('1'));
  });

  t(`@confluentinc/schemaregistry exchanges ${format} with a handler`, async () => {
    assert.equal(await exchange(task, `confluent-${format}`, format, confluentClient(task, format)), expected('1'));
  });
}

t(
  "Python's confluent-kafka exchanges all formats with a handler, 64-bit numbers intact, and manages subjects",
  async () => {
    const program = [inRoot('test/interop/registry/confluent_registry.py'), JSON.stringify(task)];
    const { stdout } = await promisify(execFile)(inRoot('dist/kafka-clients/python/bin/python'), program, {
      timeout: 100_000,
    });
    assert.equal(JSON.parse(stdout), {
      ...Object.fromEntries(FORMATS.map((format) => [format, expected('9223372036854775807')])),
      admin: { found: true, level: 'FULL', compatible: false, listed: true, soft: [1], gone: 40401, hard: [1] },
    });
    assert.equal(runtime.pipelines.deadLetters(), []);
  },
);

t.run();
