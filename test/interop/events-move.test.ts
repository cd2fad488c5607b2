/**
 * `threadkeeper events move` with a real Apache Kafka, whose own consumer judges the result: a process that is killed in the middle
 * of a copy leaves nothing that is missing or doubled after the next one, groups go on at the right event, and the topic comes back.
 */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Admin, Producer } from '@platformatic/kafka';
import type { MoveProgress, MoveReport } from '../../runtime/events/move/move-topic.ts';
import type { GroupSummary } from '../../runtime/events/topics/admin/summaries.ts';
import type { StartPosition } from '../../runtime/events/topics/groups/place.ts';
import { AdminClient } from '../../runtime/kit/admin/admin-client.ts';
import { sharedApacheKafka } from '../support/apache-kafka.ts';
import { askAdmin } from '../support/ask-admin.ts';
import { numbered } from '../support/event-runtime.ts';
import { eventually } from '../support/eventually.ts';
import { IS_LONG_RUN } from '../support/long-run.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { startThreadkeeper, ThreadkeeperProcess } from '../support/threadkeeper-process.ts';

const t = suite('interop/events move', { timeoutMs: IS_LONG_RUN ? 3_000_000 : 300_000 });

const PARTITIONS = 3;
const EVENTS = IS_LONG_RUN ? 1_000_000 : 4500;
const KEYS = 20;
/** Owners of the partitions. */
const REPLICAS = IS_LONG_RUN ? 3 : 1;
/** Events of each partition that a pipeline has not handled. */
const LAST = 5;
/** Offset at which the group stands in each partition. */
const HALF_WAY = Math.floor(EVENTS / PARTITIONS / 3);
/** So that a copy takes several transactions. */
const FILLER = 'x'.repeat(200);
/** By one process of Kafka's consumer, which has two minutes. */
const CONSUMED_AT_ONCE = 200_000;
const CONSUMER = 'org.apache.kafka.tools.consumer.ConsoleConsumer';

const place = makeTemporaryDirectory('move');
let lastOnes: readonly number[] = [];
let kafka: Awaited<ReturnType<typeof sharedApacheKafka>>;
let running: ThreadkeeperProcess;

const configuration = join(place.path, 'rc.json');

t.before(async () => {
  const topic = { name: 'feeds', topic: 'orders', propagator: { use: 'log', options: { partitions: PARTITIONS } } };
  writeFileSync(configuration, JSON.stringify({ pipelines: [topic] }));
  [kafka, running] = await Promise.all([sharedApacheKafka(), startAgain()]);
});
t.after(async () => {
  await running?.signal('SIGTERM');
  place.remove();
});

function startAgain(...args: readonly string[]): Promise<ThreadkeeperProcess> {
  const flags = ['--client-port', '0', '--data-dir', join(place.path, 'data'), '--replicas', String(REPLICAS)];
  return startThreadkeeper([configuration, ...flags, ...args]);
}

const port = (): number => running.clientPorts[0] ?? 0;

/** @returns what it printed; an exit code other than the expected one fails the test */
async function move(topic: string, flag: '--to' | '--from', { fails = false, path = '' } = {}): Promise<string> {
  const args = ['events', 'move', topic, flag, `kafka://${kafka.address}${path}`, '--client-port', String(port())];
  const command = new ThreadkeeperProcess(args, {});
  const exitCode = await command.ended;
  const { stdout, stderr } = command;
  assert.is(exitCode, fails ? 1 : 0, stdout + stderr);
  return stdout + stderr;
}

async function publish(from: number, count: number): Promise<void> {
  for (let at = from; at < from + count; at += 500) {
    const events = numbered(at, Math.min(500, from + count - at), KEYS).map((event) => ({ ...event, filler: FILLER }));
    await askAdmin(port(), 'events.produce', { topic: 'orders', events });
  }
}

interface Consumed {
  readonly partition: number;
  readonly number: number;
}

/** What Kafka's own consumer gets for a group. */
async function consume(group: string, count: number): Promise<readonly Consumed[]> {
  if (count > CONSUMED_AT_ONCE) {
    const some = await consume(group, CONSUMED_AT_ONCE);
    return [...some, ...(await consume(group, count - CONSUMED_AT_ONCE))];
  }
  const output = await kafka.tool(CONSUMER, [
    ...['--topic', 'orders', '--group', group, '--isolation-level', 'read_committed'],
    ...['--max-messages', String(count), '--timeout-ms', '20000'],
    ...['--command-property', 'auto.offset.reset=earliest', '--formatter-property', 'print.partition=true'],
  ]);
  return [...output.matchAll(/^Partition:(\d+)\t(\d+)$/gm)].map(([, partition, number]) => {
    return { partition: Number(partition), number: Number(number) };
  });
}

/** Kills the process as soon as it says that something is copied. */
async function moveAndKill(): Promise<void> {
  const client = await AdminClient.connect(port());
  const params = { topic: 'orders', direction: 'to', address: `kafka://${kafka.address}` };
  const pieces = client.stream('events.move', params) as AsyncIterable<MoveProgress | MoveReport>;
  for await (const piece of pieces) {
    assert.equal([piece.type, piece.type === 'progress' && piece.step], ['progress', 'copied']);
    break;
  }
  await running.signal('SIGKILL');
  client.close();
}

/** By partition, in order. */
function byPartition(events: readonly Consumed[]): readonly (readonly number[])[] {
  return Array.from({ length: PARTITIONS }, (_, wanted) => {
    return events.filter(({ partition }) => partition === wanted).map(({ number }) => number);
  });
}

async function seek(group: string, to: StartPosition, partition?: number): Promise<GroupSummary> {
  return (await askAdmin(port(), 'events.seek', {
    topic: 'orders',
    group,
    to,
    partition,
    keepState: true,
  })) as GroupSummary;
}

async function groupsHere(): Promise<readonly GroupSummary[]> {
  return (await askAdmin(port(), 'events.groups', { topic: 'orders' })) as readonly GroupSummary[];
}

t('a move that was killed in the middle is completed by the next one, and the group goes on at its event', async () => {
  await publish(0, EVENTS);
  await seek('billing', { offset: HALF_WAY });
  const { partitions } = await seek('audit', 'end');
  for (const { partition, offset } of partitions) await seek('audit', { offset: offset - LAST }, partition);
  await moveAndKill();
  running = await startAgain();
  const said = await move('orders', '--to');
  const [, copied] = /^(\d+) events copied/m.exec(said) ?? [];
  assert.ok(Number(copied) > 0 && Number(copied) < EVENTS, said);
  assert.match(said, new RegExp(`^${EVENTS} events in ${PARTITIONS} partitions are the same on both sides`, 'm'));
  assert.match(said, /^last step: write "topic":"orders","propagator":\{"use":"kafka","options":\{"brokers"/m);

  const there = byPartition(await consume('everything', EVENTS));
  assert.equal(
    there.flat().sort((a, b) => a - b),
    Array.from({ length: EVENTS }, (_, index) => index),
  );
  for (const numbers of there)
    assert.equal(
      numbers,
      [...numbers].sort((a, b) => a - b),
    );
  lastOnes = there.flatMap((numbers) => numbers.slice(-LAST)).sort((a, b) => a - b);
  const rest = there.map((numbers) => numbers.slice(HALF_WAY));
  assert.equal(byPartition(await consume('billing', rest.flat().length)), rest);
});

t('a pipeline of the same name goes on at its event, with nothing changed but the propagator', async () => {
  const propagator = { use: 'kafka', options: { brokers: kafka.address } };
  const handler = { use: 'log', threads: 0, options: { text: 'audited {partitionkey} {data}' } };
  const file = join(place.path, 'kafka.json');
  writeFileSync(file, JSON.stringify({ pipelines: [{ name: 'audit', topic: 'orders', propagator, handler }] }));
  const there = await startThreadkeeper([file, '--client-port', '0', '--in-memory', '--replicas', '1']);
  try {
    const audited = () => [...there.stdout.matchAll(/audited k\d+ (\d+)$/gm)].map(([, number]) => Number(number));
    await eventually(() => audited().length >= LAST * PARTITIONS);
    assert.equal(
      audited().sort((a, b) => a - b),
      lastOnes,
    );
  } finally {
    assert.is(await there.signal('SIGTERM'), 0);
  }
});

t('repeated, it copies what is new, and leaves a group that has gone on there', async () => {
  await publish(EVENTS, 10);
  const said = await move('orders', '--to');
  assert.match(said, /^10 events copied/m);
  assert.equal(
    (await consume('billing', 10)).map(({ number }) => number).sort((a, b) => a - b),
    Array.from({ length: 10 }, (_, index) => EVENTS + index),
  );
});

t('back comes what was published there, and the group behind it', async () => {
  assert.match(
    await move('orders', '--from', { fails: true }),
    /topic orders is in use by a pipeline: stop them first/,
  );
  const news = [1, 2, 3].map((index) => EVENTS + 10 + index);
  const producer = new Producer({ clientId: 'test', bootstrapBrokers: [kafka.address] });
  const messages = news.map((number) => ({ topic: 'orders', partition: 1, value: Buffer.from(String(number)) }));
  await producer.send({ messages, acks: -1 });
  await producer.close();
  assert.equal(
    await consume('billing', 2),
    news.slice(0, 2).map((number) => ({ partition: 1, number })),
  );
  assert.match(await move('orders', '--to', { fails: true }), /topic orders at .* has other data: partition 1 /);

  await running.signal('SIGTERM');
  running = await startAgain('--no-pipelines');
  const said = await move('orders', '--from');
  assert.match(said, new RegExp(`^3 events copied.*\n${EVENTS + 13} events in 3 partitions are the same`, 'm'));
  const billing = (await groupsHere()).find(({ group }) => group === 'billing');
  assert.equal(
    billing?.partitions.map(({ lag }) => lag),
    [0, 1, 0],
  );
});

t('the cluster decides on max.message.bytes, and a move that exceeds it names the setting', async () => {
  const admin = new Admin({ clientId: 'test', bootstrapBrokers: [kafka.address] });
  const resources = [{ resourceType: 2 as const, resourceName: 'orders', configurationKeys: ['max.message.bytes'] }];
  const [described] = await admin.describeConfigs({ resources });
  const configs = [{ name: 'max.message.bytes', value: '1024' }];
  await admin.createTopics({ topics: ['narrow'], partitions: PARTITIONS, configs });
  await admin.close();
  assert.is(described?.configs[0]?.value, '1048588');
  assert.match(await move('orders', '--to', { fails: true, path: '/narrow' }), /raise its max\.message\.bytes/);
});

t.run();
