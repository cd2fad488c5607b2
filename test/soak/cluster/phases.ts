/** `npm run soak -- cluster`: the `kafka` propagator against three brokers. Each phase has its own topics, and can run alone. */

import assert from 'node:assert/strict';
import type { CloudEvent } from '../../../core/events/envelope/envelope.ts';
import { partitionOfKey } from '../../../core/events/envelope/partitioner.ts';
import { type Runtime, start } from '../../../runtime/app/index.ts';
import { formatStatus } from '../../../runtime/cli/status.ts';
import { runOnKafkaClasses } from '../../support/apache-kafka.ts';
import { eventually } from '../../support/eventually.ts';
import { runThreadkeeper } from '../../support/threadkeeper-process.ts';
import { type SoakOptions, UsageError } from '../options.ts';
import { right, SASL, SecureCluster } from './secure-cluster.ts';
import { ENSEMBLE, propagatorOf, Shop } from './shop.ts';

type Phase = (cluster: SecureCluster, name: string) => Promise<void>;

const CODECS = ['none', 'gzip', 'snappy', 'lz4', 'zstd'];
const LOOK = { everyMs: 250 };

const PHASES: Readonly<Record<string, Phase>> = {
  codecs: readCodecs,
  move: moveThereAndBack,
  rights: withShop(async (cluster, shop) => {
    const rights = [
      [right('write', 'topic', shop.orders), /orders cannot be written.*TOPIC_AUTHORIZATION_FAILED/],
      [right('read', 'topic', shop.orders), /billing is not moving.*TOPIC_AUTHORIZATION_FAILED/],
      [right('read', 'group', shop.billing), /billing is not moving.*GROUP_AUTHORIZATION_FAILED/],
      [right('write', 'topic', shop.invoices), /billing is not moving.*TOPIC_AUTHORIZATION_FAILED/],
      [right('write', 'transactionalId', 'threadkeeper-*'), /billing is not moving.*TRANSACTIONAL_ID_AUTH/],
    ] as const;
    for (const [one, cause] of rights) {
      await cluster.withdraw(one);
      await timed(shop.shows(cause));
      await cluster.grant(one);
      await shop.moves();
    }
  }),
  'freeze-bootstrap': withShop(async (cluster, shop) => {
    const thaw = cluster.freeze(1);
    await shop.moves();
    await shop.addMember();
    thaw();
  }),
  'freeze-coordinator': withShop(async (cluster, shop) => {
    const thaw = cluster.freeze(await cluster.coordinatorOf(shop.billing));
    await shop.moves();
    await shop.addMember();
    thaw();
  }),
  'freeze-all': withShop(async (cluster, shop) => {
    const thaw = cluster.freeze(1, 2, 3);
    await Promise.all(
      [/cannot be written/, /billing is not moving.*cannot be read/].map((one) => timed(shop.shows(one))),
    );
    thaw();
  }),
  'kill-bootstrap': withShop(async (cluster, shop) => {
    const restart = await cluster.kill(1);
    await shop.moves();
    await restart();
  }),
  'kill-coordinator': withShop(async (cluster, shop) => {
    const second = await shop.addMember();
    const restart = await cluster.kill(await cluster.coordinatorOf(shop.billing));
    await shop.moves();
    await second.close();
    await shop.moves();
    await restart();
  }),
  'no-leader': loseLeader,
};

export async function clusterSoak({ phases = Object.keys(PHASES) }: SoakOptions): Promise<null> {
  const unknown = phases.find((name) => !Object.hasOwn(PHASES, name));
  if (unknown !== undefined) throw new UsageError(`no phase "${unknown}": there are ${Object.keys(PHASES).join(', ')}`);
  const cluster = await SecureCluster.start();
  try {
    await cluster.createUser();
    for (const name of phases) {
      say(name);
      await PHASES[name]?.(cluster, name);
    }
  } catch (error) {
    console.error(error);
    await cluster.stop();
    // The phase's runtime would wait for the brokers forever.
    process.exit(1);
  }
  await cluster.stop();
  say('exact: nothing was lost or duplicated');
  return null;
}

function say(line: string): void {
  process.stdout.write(`${line}\n`);
}

async function timed(shown: Promise<string>): Promise<void> {
  const startMs = performance.now();
  const line = await shown;
  say(`  in status after ${((performance.now() - startMs) / 1000).toFixed(1)} s: ${line}`);
}

function withShop(disturb: (cluster: SecureCluster, shop: Shop) => Promise<void>): Phase {
  return async (cluster, name) => {
    const shop = new Shop(cluster, name);
    await shop.open();
    // A second fault before the replicas are in sync again would be more than the cluster can bear.
    await cluster.leadersOf(shop.orders);
    await disturb(cluster, shop);
    await cluster.leadersOf(shop.orders);
    const count = await shop.check();
    await shop.close();
    say(`  ${count} orders are exact; the longest waited ${(shop.longestWaitMs / 1000).toFixed(1)} s`);
  };
}

/** Starts a pipeline that may read and write its own topic. */
async function startReader(cluster: SecureCluster, topic: string, use: (event: CloudEvent) => unknown, more = {}) {
  const rights = (['read', 'write', 'create'] as const).map((operation) => right(operation, 'topic', topic));
  await cluster.grant(...rights, right('read', 'group', topic));
  const propagator = propagatorOf(cluster, { partitions: 3, ...more });
  const runtime = await start({
    config: { ensemble: ENSEMBLE, pipelines: [{ name: topic, topic, propagator, handler: { use } }] },
  });
  await cluster.leadersOf(topic);
  return runtime;
}

function writeCodecs(cluster: SecureCluster, topic: string): void {
  const login = [cluster.addresses.join(','), cluster.caFile, SASL.username, SASL.password];
  runOnKafkaClasses('test/soak/cluster/JavaCodecs.java', [...login, topic, CODECS.join(',')]);
}

async function readCodecs(cluster: SecureCluster, topic: string): Promise<void> {
  const read: string[] = [];
  const runtime = await startReader(cluster, topic, ({ data }) => void read.push(String(data)));
  await runtime.pipelines.pause(topic);
  writeCodecs(cluster, topic);
  await runtime.pipelines.resume(topic);
  const written = CODECS.flatMap((codec) => Array.from({ length: 200 }, (_, index) => `${codec}${index}`.repeat(300)));
  await eventually(() => read.length >= written.length, LOOK);
  await runtime.close();
  assert.deepEqual(read.sort(), written.sort());
  say(`  ${read.length} records of a Java producer are exact: ${CODECS.join(', ')}`);
}

/** `events move` brings Java's records here while the first broker is frozen, and then copies them to another topic. */
async function moveThereAndBack(cluster: SecureCluster, topic: string): Promise<void> {
  const operations = ['read', 'write', 'create', 'describeConfigs'] as const;
  const rights = operations.map((operation) => right(operation, 'topic', `${topic}*`));
  await cluster.grant(...rights, right('write', 'transactionalId', 'threadkeeper-*'));
  await cluster.administer((admin) => admin.createTopics({ topics: [topic], partitions: 3, replicas: 3 }));
  writeCodecs(cluster, topic);
  const runtime = await start({ config: { ensemble: ENSEMBLE } });
  const port = String((await runtime.status()).replicas[0]?.clientPort);
  const move = async (flag: string, name: string): Promise<void> => {
    const address = `kafkas://${SASL.username}:${SASL.password}@${cluster.addresses}/${name}?ca=${cluster.caFile}`;
    const { stdout, stderr } = await runThreadkeeper(['events', 'move', topic, flag, address, '--client-port', port]);
    assert.match(stdout + stderr, /^1000 events in 3 partitions are the same/m);
    say(`  ${stdout.split('\n')[0]}`);
  };
  const thaw = cluster.freeze(1);
  await move('--from', topic);
  thaw();
  await cluster.leadersOf(topic);
  await move('--to', `${topic}-copy`);
  await runtime.close();
  assert.deepEqual((await cluster.values(`${topic}-copy`)).toSorted(), (await cluster.values(topic)).toSorted());
}

/** The only replica of a partition is killed. */
async function loseLeader(cluster: SecureCluster, topic: string): Promise<void> {
  const handled: string[] = [];
  let held = Promise.resolve();
  const handle = ({ id }: CloudEvent): Promise<void> => held.then(() => void handled.push(id));
  const runtime = await startReader(cluster, topic, handle, { replicas: 1 });
  const keyOf = (partition: number) => [...'abcdefghij'].find((key) => partitionOfKey(key, 3) === partition) ?? '';
  const event = (id: string, partition: number) => ({ id, type: 'order', partitionkey: keyOf(partition) });
  await runtime.publish(topic, [event('first', 0)]);
  await eventually(async () => handled.length === 1 && (await runtime.pipelines.lag(topic)) === 0, LOOK);
  const restart = await cluster.kill((await cluster.leadersOf(topic))[0] ?? -1);
  const waiting = runtime.publish(topic, [event('waits', 0), event('beside', 1)]);
  await Promise.all([/cannot be written.*no leader/, /partition 0: .*no leader/].map((one) => shows(runtime, one)));
  await runtime.publish(topic, [event('passes', 1)]);
  await eventually(() => handled.length === 3, LOOK);
  let release = (): void => {};
  held = new Promise((resolve) => (release = resolve));
  await runtime.publish(topic, [event('lags', 2)]);
  await eventually(async () => (await runtime.pipelines.lag(topic)) === 1, LOOK);
  release();
  await restart();
  await waiting;
  await eventually(() => handled.length >= 5, LOOK);
  await runtime.close();
  assert.deepEqual(handled, ['first', 'beside', 'passes', 'lags', 'waits']);
}

function shows(runtime: Runtime, pattern: RegExp): Promise<void> {
  const look = async () => (await runtime.status().then(formatStatus)).split('\n').find((line) => pattern.test(line));
  return timed(eventually(look, { ...LOOK, withinMs: 30_000 }).then(String));
}
