/** Ports, brokers and the controller together, as a client of another project sees them. */

import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { Admin } from '@platformatic/kafka';
import { apis } from '../../../../../core/events/kafka/apis.ts';
import type { KafkaEndpoint } from '../../../../../runtime/ensemble/security/kafka-port.ts';
import { KafkaService } from '../../../../../runtime/events/broker/kafka-service.ts';
import { configHandlers } from '../../../../../runtime/events/kafka-api/controller/configs.ts';
import { KafkaController } from '../../../../../runtime/events/kafka-api/controller/kafka-controller.ts';
import { metadataHandlers } from '../../../../../runtime/events/kafka-api/controller/metadata.ts';
import { topicHandlers } from '../../../../../runtime/events/kafka-api/controller/topics.ts';
import type { ApiHandlers } from '../../../../../runtime/events/shared/api-handlers.ts';
import { ReadMemory } from '../../../../../runtime/events/storage/segments/read-memory.ts';
import { makeLinkPorts } from '../../../../../runtime/kit/bus/link-ports.ts';
import type { Link } from '../../../../../runtime/kit/bus/message-bus.ts';
import { openPortLink } from '../../../../../runtime/kit/bus/port-link.ts';
import { makeAuthority } from '../../../../support/certificates.ts';
import { eventually } from '../../../../support/eventually.ts';
import { KafkaClient } from '../../../../support/kafka-client.ts';
import { MemoryTopics } from '../../../../support/memory-topics.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('kafka/service');

const ENDPOINT: Omit<KafkaEndpoint, 'broker'> = { host: '127.0.0.1', port: 0, tls: null, sasl: null };

const CHUNK_BYTES = 1 << 20;

/** Answers with chunks that are full of the offset asked for, as many as the client has room for. */
const fetchFilled = (({ topics, maxBytes }) => {
  const memory = new ReadMemory();
  const offset = topics[0]?.partitions[0]?.fetchOffset ?? 0;
  const records = Array.from({ length: maxBytes / CHUNK_BYTES }, () => memory.take(CHUNK_BYTES).fill(offset));
  const partitions = [{ partitionIndex: 0, highWatermark: 0, records }];
  return Object.assign({ responses: [{ topic: 't', partitions }] }, { onSent: () => memory.free() });
}) satisfies ApiHandlers['fetch'];

class Scene {
  readonly topics = new MemoryTopics();
  readonly lines: string[] = [];
  readonly controller: KafkaController;
  /** The brokers' ends of the links. */
  readonly links = new Map<number, Link>();
  readonly live = new Set([1, 2, 3]);
  onChange: () => void = () => undefined;
  /** Of the last client that asked for data. */
  principal: string | null = null;

  constructor(endpoint: Partial<KafkaEndpoint> = {}, advertised: string | null = null) {
    const { topics } = this;
    const log = (_level: string, line: string): void => void this.lines.push(line);
    this.controller = new KafkaController({
      clusterId: 'cluster-of-this-test-0',
      endpoints: [1, 2, 3].map((broker) => ({ ...ENDPOINT, ...endpoint, broker })),
      advertised,
      hosts: {
        live: () => [...this.live],
        onChange: (listener) => {
          this.onChange = listener;
          return () => undefined;
        },
        connect: () => null,
        openListener: (replica, port) => {
          const { port1, port2 } = makeLinkPorts();
          const link = openPortLink(port2);
          this.links.set(replica, link);
          const describeLogDirs: ApiHandlers['describeLogDirs'] = (_request, { context }) => {
            this.principal = context.principal;
            return { results: [] };
          };
          const owner = { handlersFor: () => ({ describeLogDirs, fetch: fetchFilled }) };
          new KafkaService({ link, port, owner: () => owner, log });
          return openPortLink(port1);
        },
      },
      handlers: (cluster) => ({
        ...metadataHandlers({ cluster, topics, createsTopics: true }),
        ...topicHandlers(topics),
        ...configHandlers({ topics, createsTopics: true }),
      }),
    });
  }

  get brokers(): string[] {
    return this.controller.ports.map((port) => `127.0.0.1:${port}`);
  }
}

let scene: Scene | null = null;
let admin: Admin | null = null;

async function open(...options: ConstructorParameters<typeof Scene>): Promise<Scene> {
  scene = new Scene(...options);
  await scene.controller.settled();
  return scene;
}

t.after.each(async () => {
  await admin?.close();
  scene?.controller.close();
  scene = null;
  admin = null;
});

t('an admin client makes topics, and reads their configs, through any broker', async () => {
  const { brokers, topics } = await open();
  admin = new Admin({ clientId: 'test', bootstrapBrokers: brokers.slice(2) });
  const [made] = await admin.createTopics({ topics: ['orders'], partitions: 4, replicas: 3 });
  assert.equal([made?.name, made?.partitions], ['orders', 4]);
  assert.equal(await admin.listTopics(), ['orders']);
  assert.is((await topics.topicView('orders'))?.partitions.length, 4);
  const metadata = await admin.metadata({ topics: ['orders'] });
  assert.equal(
    [...metadata.brokers.values()].map(({ host, port }) => `${host}:${port}`),
    brokers,
  );
});

t('brokers offer what owner, controller and connections answer, and no markers', async () => {
  const { brokers } = await open();
  const client = await KafkaClient.connect(brokers[0] ?? '');
  const { apiKeys } = await client.ask(apis.apiVersions, 2, {});
  await client.close();
  const offered = new Set(apiKeys.map(({ apiKey }) => apiKey));
  const wanted = [apis.produce, apis.metadata, apis.apiVersions, apis.saslHandshake, apis.saslAuthenticate];
  assert.equal(
    wanted.filter(({ key }) => !offered.has(key)),
    [],
  );
  assert.not.ok(offered.has(apis.writeTxnMarkers.key));
});

t('TLS and SCRAM together; a wrong password is refused', async () => {
  const authority = makeAuthority();
  const { key, cert } = authority.issue('server');
  const users = new Map([['ann', 'secret']]);
  const { brokers } = await open({
    tls: { context: { key, cert }, clientAuth: 'none' },
    sasl: { mechanisms: ['SCRAM-SHA-512', 'PLAIN'], users },
  });
  for (const [mechanism, password, isKnown] of [
    ['SCRAM-SHA-512', 'secret', true],
    ['PLAIN', 'secret', true],
    ['SCRAM-SHA-512', 'wrong', false],
    ['SCRAM-SHA-256', 'secret', false],
  ] as const) {
    admin = new Admin({
      clientId: 'test',
      bootstrapBrokers: brokers,
      tls: { ca: authority.cert },
      sasl: { mechanism, username: 'ann', password },
      retries: 0,
    });
    if (isKnown) assert.equal(await admin.listTopics(), []);
    else await assert.rejects(admin.listTopics(), Error);
    await admin.close();
  }
});

t('what a slow client has not read yet stays as it is while others are served from the same memory', async () => {
  const authority = makeAuthority();
  for (const isSecure of [false, true]) {
    const { brokers } = await open(isSecure ? { tls: { context: authority.issue('server'), clientAuth: 'none' } } : {});
    const options = isSecure ? { tls: { ca: authority.cert } } : {};
    const [slow, fast] = [
      await KafkaClient.connect(brokers[0] ?? '', options),
      await KafkaClient.connect(brokers[0] ?? '', options),
    ];
    const fetch = async (client: KafkaClient, offset: number, chunks: number): Promise<boolean> => {
      const partitions = [{ partition: 0, fetchOffset: offset, partitionMaxBytes: CHUNK_BYTES }];
      const request = {
        maxWaitMs: 0,
        minBytes: 0,
        maxBytes: chunks * CHUNK_BYTES,
        topics: [{ topic: 't', partitions }],
      };
      const { responses } = await client.ask(apis.fetch, 12, request);
      const records = responses[0]?.partitions[0]?.records ?? Buffer.alloc(0);
      return Buffer.from(records).equals(Buffer.alloc(chunks * CHUNK_BYTES, offset));
    };
    // More than the system takes at once.
    slow.socket.pause();
    const answer = fetch(slow, 1, 24);
    for (let offset = 2; offset < 12; offset += 1) assert.ok(await fetch(fast, offset, 4));
    slow.socket.resume();
    assert.ok(await answer, isSecure ? 'TLS' : 'plain');
    await Promise.all([slow.close(), fast.close()]);
    scene?.controller.close();
  }
});

t('a client with a certificate is known by its subject; without one it is not let in', async () => {
  const authority = makeAuthority();
  const server = authority.issue('server');
  const context = { key: server.key, cert: server.cert, ca: authority.cert };
  const { brokers } = await open({ tls: { context, clientAuth: 'need' } });
  const [address = ''] = brokers;
  const client = await KafkaClient.connect(address, { tls: { ca: authority.cert, ...authority.issue('ann') } });
  await client.ask(apis.describeLogDirs, 2, { topics: null });
  await client.close();
  assert.is(scene?.principal, 'CN=ann');
  const stranger = await KafkaClient.connect(address, { tls: { ca: authority.cert } });
  await assert.rejects(stranger.ask(apis.describeLogDirs, 2, { topics: null }), Error);
  await stranger.close();
});

t('clients are told the advertised address, or else the one at which they came', async () => {
  const { controller } = await open({ host: '0.0.0.0' });
  const client = { brokerHost: '10.1.2.3' };
  assert.equal(
    controller.brokers(client).map(({ host, port }) => `${host}:${port}`),
    controller.ports.map((port) => `10.1.2.3:${port}`),
  );
  controller.close();
  const advertised = async (address: string): Promise<string[]> =>
    (await open({}, address)).controller.brokers(client).map(({ id, host, port }) => `${id} ${host}:${port}`);
  assert.equal(
    await advertised('events.example:19092'),
    [1, 2, 3].map((id) => `${id} events.example:${19_091 + id}`),
  );
  scene?.controller.close();
  assert.match((await advertised('[::1]'))[0] ?? '', /^1 ::1:\d+$/);
});

t('a taken port is no reason to stop: the log names it, and it is opened as soon as it is free', async () => {
  const taken = createServer().listen(0, '127.0.0.1');
  await once(taken, 'listening');
  const address = taken.address();
  const port = typeof address === 'object' ? (address?.port ?? 0) : 0;
  const { controller, lines } = await open({ port });
  assert.is(controller.ports.length, 0);
  assert.match(lines.join('\n'), new RegExp(`Kafka port ${port} cannot be opened .*EADDRINUSE`));
  taken.close();
  // One of the three gets it.
  await eventually(() => controller.ports.length === 1);
});

t('when a thread was replaced, its broker is back on its port; its clients were disconnected', async () => {
  const { controller, live, links, onChange } = await open();
  const before = controller.ports;
  const socket = connect({ host: '127.0.0.1', port: before[1] ?? 0 });
  await once(socket, 'connect');
  live.delete(2);
  links.get(2)?.close();
  await once(socket, 'close');
  await eventually(() => controller.ports.length === 2);
  assert.equal(
    controller.brokers({ brokerHost: '' }).map(({ id }) => id),
    [1, 3],
  );
  live.add(2);
  onChange();
  await eventually(() => controller.ports.length === 3);
  assert.equal(controller.ports, before);
});

t.run();
