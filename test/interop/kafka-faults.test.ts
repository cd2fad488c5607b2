/** The `kafka` propagator and `events move` when a part of the cluster fails. Our own Kafka port is the broker, and proxies make the faults. */

import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server } from 'node:net';
import { createServer as createTlsServer } from 'node:tls';
import { Admin, Producer } from '@platformatic/kafka';
import type { Subscription } from '../../core/hooks/steps.ts';
import { type Runtime, start } from '../../runtime/app/index.ts';
import { CHECKS, withBench } from '../../runtime/testing/propagator-checks.ts';
import { eventually } from '../support/eventually.ts';
import { moveIn } from '../support/move-topic.ts';
import { assert, suite } from '../support/suite.ts';
import { startTcpProxy } from '../support/tcp-proxy.ts';

const faults = suite('interop/kafka faults');

let broker: Runtime;
let port = 0;
let admin: Admin;
let producer: Producer;

faults.before(async () => {
  const ensemble = { clientPort: 0, inMemory: true, kafkaPort: 0, kafkaInitialRebalanceDelayMs: 0, replicas: 1 };
  broker = await start({ config: { ensemble }, log: () => undefined });
  port = (await broker.status()).replicas[0]?.kafkaPort ?? 0;
  const options = { clientId: 'other', bootstrapBrokers: [`127.0.0.1:${port}`] };
  admin = new Admin(options);
  producer = new Producer(options);
});
faults.after(async () => {
  await Promise.all([admin.close(), producer.close()]);
  await broker.close();
});

const kafka = (brokers: string, more: object = {}) => ({ use: 'kafka', options: { brokers, partitions: 2, ...more } });

const NEVER = new AbortController().signal;
/** Keys of the partitions 0 and 1. */
const KEYS = ['a', 'd'];
const event = (id: string, partition: number) =>
  ({ specversion: '1.0', id, source: '/t', type: 't', partitionkey: KEYS[partition] ?? '' }) as const;

const startEmpty = () =>
  start({ config: { ensemble: { clientPort: 0, inMemory: true, replicas: 1 } }, log: () => undefined });

async function listen(server: Server): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return (server.address() as AddressInfo).port;
}

/** Writes a record to each partition of the topic that the last check has created. @returns its name */
async function fillNewTopic(known: readonly string[]): Promise<string> {
  const topic = await eventually(async () => (await admin.listTopics()).find((name) => !known.includes(name)) ?? '');
  await producer.send({ messages: [0, 1].map((partition) => ({ topic, partition, value: Buffer.from('1') })) });
  return topic;
}

async function nextPartitions(group: Subscription): Promise<readonly number[]> {
  return ((await group.pull(10)) ?? []).map(({ partition }) => partition);
}

faults('events are published, committed in transactions and read, also compressed', async () => {
  const checks = Object.entries(CHECKS).filter(([name]) => /^(events arrive|prepare: events|progress)/.test(name));
  assert.is(checks.length, 3);
  for (const [index, [, check]] of checks.entries()) {
    await withBench(kafka(`127.0.0.1:${port}`, { compression: ['gzip', 'snappy', 'zstd'][index] }), check);
  }
});

faults('a move passes over a frozen first bootstrap broker, in both directions', async () => {
  const frozen = await startTcpProxy(port);
  frozen.freeze();
  const known = await admin.listTopics();
  await admin.createTopics({ topics: ['moved'], partitions: 2 });
  await fillNewTopic(known);
  const here = await startEmpty();
  const address = `kafka://127.0.0.1:${frozen.port},127.0.0.1:${port}`;
  assert.is(await moveIn(here, 'moved', 'from', address), 2);
  assert.is(await moveIn(here, 'moved', 'to', `${address}/moved-again`), 2);
  await Promise.all([here.close(), frozen.stop()]);
});

faults('a frozen first bootstrap broker is passed over', async () => {
  const frozen = await startTcpProxy(port);
  frozen.freeze();
  const known = await admin.listTopics();
  await withBench(kafka(`127.0.0.1:${frozen.port},127.0.0.1:${port}`), async ({ open }) => {
    const group = (await open()).subscribe('frozen');
    await fillNewTopic(known);
    assert.ok((await nextPartitions(group)).length > 0);
  });
  await frozen.stop();
});

faults('an offset beyond the end is reported, and the other partitions are read', async () => {
  const known = await admin.listTopics();
  await withBench(kafka(`127.0.0.1:${port}`), async ({ open }) => {
    const topic = await open();
    const topics = [{ name: await fillNewTopic(known), partitionOffsets: [{ partition: 0, offset: 99n }] }];
    await admin.alterConsumerGroupOffsets({ groupId: 'beyond', topics });
    const group = topic.subscribe('beyond');
    assert.equal(await nextPartitions(group), [1]);
    assert.match(await eventually(() => group.problem?.() ?? ''), /partition 0: .*offset 99 is beyond the end/);
  });
});

faults(
  'a partition without a leader is reported, and holds up neither readers, publishers nor the lag of others',
  async () => {
    let leaderless: string | null = null;
    // In a Metadata response, the name of a topic is followed by its id, a flag, a count, and its first partition.
    const proxy = createServer((client) => {
      const upstream = connect(port, '127.0.0.1');
      for (const socket of [client, upstream]) socket.on('error', () => undefined);
      client.pipe(upstream);
      client.on('close', () => upstream.destroy());
      upstream.on('data', (chunk: Buffer) => {
        if (leaderless !== null && chunk.includes(leaderless)) {
          const at = chunk.indexOf(leaderless) + leaderless.length + 18;
          chunk.writeInt16BE(5, at); // LEADER_NOT_AVAILABLE
          chunk.writeInt32BE(-1, at + 6);
        }
        client.write(chunk);
      });
    });
    const known = await admin.listTopics();
    await withBench(kafka(`127.0.0.1:${await listen(proxy)}`), async ({ open }) => {
      await open();
      leaderless = await fillNewTopic(known);
      const topic = await open();
      const group = topic.subscribe('leaderless');
      assert.equal(await nextPartitions(group), [1]);
      assert.match(await eventually(() => group.problem?.() ?? ''), /partition 0: .*no leader/);
      const waiting = topic.publish([event('waits', 0), event('beside', 1)], NEVER);
      const prepared = topic.prepare?.([event('aborted', 0)], NEVER).then((part) => part.aborted());
      await topic.publish([event('passes', 1)], NEVER);
      (await topic.prepare?.([event('aborted', 1)], NEVER))?.aborted();
      assert.match(await eventually(() => topic.problem?.() ?? ''), /partition 0 has no leader/);
      await eventually(async () => ((await group.lag?.()) ?? 0) >= 3);
      leaderless = null;
      await Promise.all([waiting, prepared]);
      await eventually(async () => (await nextPartitions(group)).includes(0));
      await eventually(() => group.problem?.() === null && topic.problem?.() === null);
    });
    proxy.close();
  },
);

faults('a writer that closes at any point of a prepare, and reports no outcome, blocks no later one', async () => {
  await withBench(kafka(`127.0.0.1:${port}`), async ({ open }) => {
    const topic = await open();
    for (let point = 1, isReached = true; isReached; point += 1) {
      const closing = new AbortController();
      const { signal } = closing;
      let checks = 0;
      // It closes right after one of the checks, as when a generator loses its lease.
      signal.throwIfAborted = () => {
        if (signal.aborted) throw signal.reason;
        if (++checks === point) closing.abort();
      };
      await topic.prepare?.([event('closed', 0)], signal).catch((error) => assert.is(error, signal.reason));
      isReached = signal.aborted;
      assert.ok(isReached || point > 3);
      closing.abort();
      let isPrepared = false;
      const next = topic.prepare?.([event('next', 0)], NEVER).finally(() => (isPrepared = true));
      await eventually(() => isPrepared);
      (await next)?.aborted();
    }
  });
});

faults('the lag of a pipeline is in the metrics', async () => {
  let release = (): void => {};
  const held = new Promise<void>((resolve) => (release = resolve));
  const pipeline = {
    name: 'slow',
    topic: 'lagging',
    propagator: kafka(`127.0.0.1:${port}`),
    handler: { use: () => held },
  };
  const ensemble = { clientPort: 0, adminPort: 0, inMemory: true, replicas: 1 };
  const runtime = await start({ config: { ensemble, pipelines: [pipeline] }, log: () => undefined });
  try {
    await runtime.publish('lagging', [{ type: 'a' }, { type: 'b' }, { type: 'c' }]);
    const url = `http://127.0.0.1:${(await runtime.status()).replicas[0]?.adminPort}/metrics`;
    const sample = 'threadkeeper_group_lag{group="slow",topic="lagging"} 3';
    await eventually(async () => (await (await fetch(url)).text()).includes(sample), { everyMs: 250 });
  } finally {
    release();
    await runtime.close();
  }
});

faults('TLS names the server, for a move too', async () => {
  const names: string[] = [];
  const server = createTlsServer({
    SNICallback: (name, done) => {
      names.push(name);
      done(new Error('the name is all that the test needs'));
    },
  });
  const address = `localhost:${await listen(server)}`;
  await withBench(kafka(address, { tls: {} }), async ({ open }) => void (await open()));
  assert.is(names[0], 'localhost');
  const here = await startEmpty();
  names.length = 0;
  await assert.rejects(moveIn(here, 'none', 'from', `kafkas://${address}`), /Kafka at localhost/);
  await here.close();
  server.close();
  assert.is(names[0], 'localhost');
});

faults.run();
