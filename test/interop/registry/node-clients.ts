/** The two registry clients of Node.js: each registers, evolves, produces and consumes in each format, and reports what it saw. */

import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import { Kafka, logLevel, Partitioners } from 'kafkajs';
import { eventually } from '../../support/eventually.ts';

/** `install-clients` puts them there. They have no types here. */
export const CLIENTS = fileURLToPath(new URL('../../../kafka-clients/node/node_modules/', import.meta.url));
const load = createRequire(CLIENTS);

export const FORMATS = ['AVRO', 'JSON', 'PROTOBUF'] as const;
export type Format = (typeof FORMATS)[number];

export interface Task {
  readonly registry: string;
  readonly brokers: string;
  /** The first version, a compatible one that adds `note`, and an incompatible one. */
  readonly schemas: Readonly<Record<Format, readonly string[]>>;
}

interface Client {
  /** Registers the version for the topic, and encodes the value. */
  encode(topic: string, version: number, value: Readonly<Record<string, unknown>>): Promise<Buffer>;
  decode(topic: string, bytes: Buffer): Promise<Readonly<Record<string, unknown>>>;
}

export function kafkajsClient(task: Task, type: Format): Client {
  const { SchemaRegistry } = load('@kafkajs/confluent-schema-registry');
  const open = () => new SchemaRegistry({ host: task.registry, retry: { retries: 0 } });
  return {
    async encode(topic, version, value) {
      const registry = open();
      const { id } = await registry.register(
        { type, schema: task.schemas[type][version] },
        { subject: `${topic}-value` },
      );
      return await registry.encode(id, value);
    },
    decode: (_, bytes) => open().decode(bytes),
  };
}

export function confluentClient(task: Task, type: Format): Client {
  const confluent = load('@confluentinc/schemaregistry');
  const { SchemaRegistryClient, SerdeType } = confluent;
  const open = () => new SchemaRegistryClient({ baseURLs: [task.registry], maxRetries: 0 });
  const name = { AVRO: 'Avro', JSON: 'Json', PROTOBUF: 'Protobuf' }[type];
  return {
    async encode(topic, version, value) {
      const client = open();
      if (type !== 'PROTOBUF') {
        await client.register(`${topic}-value`, { schemaType: type, schema: task.schemas[type][version] });
        return await new confluent[`${name}Serializer`](client, SerdeType.VALUE, { useLatestVersion: true }).serialize(
          topic,
          value,
        );
      }
      const order = generatedOrder(version);
      const serializer = new confluent.ProtobufSerializer(client, SerdeType.VALUE, { autoRegisterSchemas: true });
      serializer.registry.add(order);
      return await serializer.serialize(topic, load('@bufbuild/protobuf').create(order, value));
    },
    decode: (topic, bytes) =>
      new confluent[`${name}Deserializer`](open(), SerdeType.VALUE, {}).deserialize(topic, bytes),
  };
}

/** What protoc would generate. */
function generatedOrder(version: number): unknown {
  const { create, createFileRegistry } = load('@bufbuild/protobuf');
  const [int32, int64, string] = [5, 3, 9];
  const field = [
    { name: 'item', number: 1, label: 1, type: version === 2 ? int32 : string },
    { name: 'id', number: 2, label: 1, type: int64 },
    ...(version === 1 ? [{ name: 'note', number: 3, label: 1, type: string }] : []),
  ];
  const file = { name: 'order.proto', package: 'shop', syntax: 'proto3', messageType: [{ name: 'Order', field }] };
  const descriptor = create(load('@bufbuild/protobuf/wkt').FileDescriptorProtoSchema, file);
  return createFileRegistry(descriptor, () => undefined).getMessage('shop.Order');
}

export async function exchange(task: Task, topic: string, type: Format, client: Client) {
  const ask = async (path: string, body?: object): Promise<unknown> => {
    const request = body === undefined ? {} : { method: 'POST', body: JSON.stringify(body) };
    return await (await fetch(task.registry + path, request)).json();
  };
  await ask(`/subjects/${topic}-answers-value/versions`, { schemaType: type, schema: task.schemas[type][1] });
  const kafka = new Kafka({ brokers: task.brokers.split(','), logLevel: logLevel.NOTHING });
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner });
  const consumer = kafka.consumer({ groupId: topic, maxWaitTimeInMs: 20 });
  try {
    await producer.connect();
    const values = [
      await client.encode(topic, 0, { item: 'tea', id: 1 }),
      await client.encode(topic, 1, { item: 'cake', id: 2, note: 'warm' }),
    ];
    await producer.send({ topic, messages: values.map((value) => ({ value })) });
    const refused = await client.encode(topic, 2, { item: 1, id: 3 }).then(
      () => null,
      (error) => error.status,
    );
    await consumer.connect();
    await consumer.subscribe({ topic: `${topic}-answers`, fromBeginning: true });
    const records: Buffer[] = [];
    await consumer.run({ eachMessage: async ({ message }) => void records.push(message.value ?? Buffer.alloc(0)) });
    await eventually(() => records.length === values.length);
    const answers = await Promise.all(records.map((bytes) => client.decode(`${topic}-answers`, bytes)));
    return {
      versions: await ask(`/subjects/${topic}-value/versions`),
      refused,
      answers: answers.map(({ item, id, note }) => ({ item, id: String(id), note })),
    };
  } finally {
    await Promise.all([producer.disconnect(), consumer.disconnect()]);
  }
}
