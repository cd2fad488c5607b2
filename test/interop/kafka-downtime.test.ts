/**
 * A commit that ZooKeeper has decided takes effect once, however much Apache Kafka has forgotten when the next process starts.
 * Segments of a few milliseconds stand for the broker's seven days.
 */

import { randomUUID } from 'node:crypto';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { Admin, Producer } from '@platformatic/kafka';
import type { CloudEvent } from '../../core/events/envelope/envelope.ts';
import { definePropagator } from '../../core/hooks/index.ts';
import type { Propagator, TransactionPart } from '../../core/hooks/steps.ts';
import { options } from '../../plugins/propagators/kafka/options.ts';
import { openKafkaTopic } from '../../plugins/propagators/kafka/topic.ts';
import { withBench } from '../../runtime/testing/propagator-checks.ts';
import { type ApacheKafka, startApacheKafka } from '../support/apache-kafka.ts';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper } from '../support/threadkeeper-process.ts';

const t = suite('interop/kafka downtime');

const NEVER = new AbortController().signal;
const COMMITS = 'threadkeeper.commits';
const SHORT_SEGMENTS = { 'segment.ms': '50', 'min.cleanable.dirty.ratio': '0.000001' };

let broker: ApacheKafka;
let admin: Admin;
let producer: Producer;
const warnings: string[] = [];

t.before(async () => {
  const config = {
    'log.cleaner.backoff.ms': 100,
    'log.initial.task.delay.ms': 0,
    'log.retention.check.interval.ms': 200,
    'transaction.abort.timed.out.transaction.cleanup.interval.ms': 500,
  };
  broker = await startApacheKafka({ config });
  const access = { clientId: 'test', bootstrapBrokers: [broker.address] };
  admin = new Admin(access);
  producer = new Producer(access);
});
t.before.each(() => {
  warnings.length = 0;
});
t.after(async () => {
  await Promise.all([admin.close(), producer.close()]);
  await broker.stop();
});

/** Its clock does not wait for open transactions, so `close` leaves them as a kill would. */
function propagatorOf(topic: string, settings: object = {}, partitions = 1) {
  const use = definePropagator({
    name: 'mortal',
    options,
    async create(chosen, context) {
      assert.ok(context.brokerGroups);
      const purpose = topic.endsWith('.state') ? 'state' : 'events';
      const log = { ...context.log, warn: (text: string) => void warnings.push(text) };
      const wait: typeof context.clock.wait = (ms, signal) => context.clock.wait(Math.min(ms, 500), signal);
      const clock = { ...context.clock, wait };
      return await openKafkaTopic(chosen, { ...context, topic, purpose, log, clock }, await context.brokerGroups());
    },
  });
  return { use, options: { brokers: broker.address, partitions, settings: { ...SHORT_SEGMENTS, ...settings } } };
}

/** Each has the mark once, in its id. */
function eventsWith(mark: string, count = 3, bytes = 10): CloudEvent[] {
  return Array.from({ length: count }, (_, at) => {
    const data = String(at % 10).repeat(bytes);
    return { specversion: '1.0', id: `${mark}-${at}`, source: '/t', type: 't', partitionkey: `k${at}`, data };
  });
}

async function prepare(topic: Propagator, events: readonly CloudEvent[]): Promise<TransactionPart> {
  assert.ok(topic.prepare);
  return await topic.prepare(events, NEVER);
}

function recordIn({ ops }: TransactionPart) {
  const op = ops.at(-1);
  assert.ok(op !== undefined && 'data' in op);
  return JSON.parse(Buffer.from(op.data).toString());
}

/** As Kafka does in time: aborts the transaction if it is open, and forgets its outcome. */
async function fence(part: TransactionPart): Promise<void> {
  const identity = { transactionalId: recordIn(part).transactionalId, producerId: -1n, producerEpoch: -1 };
  const other = new Producer({ ...identity, clientId: 'test', bootstrapBrokers: [broker.address], idempotent: true });
  await other.beginTransaction();
  await other.close();
}

/** How often the segments of the topic's first partition have the text. */
function countOnDisk(topic: string, text: string): number {
  const folder = join(dirname(broker.logFile), 'data', `${topic}-0`);
  const list = () => readdirSync(folder).filter((name) => /\.log(\.swap)?$/.test(name));
  const names = list();
  const content = names.map((name) => readFileSync(join(folder, name), 'latin1')).join('');
  assert.equal(list(), names, 'the cleaner has replaced a segment meanwhile');
  return content.split(text).length - 1;
}

/** Kafka closes a segment only when a later record comes. */
async function cleanUntil(topic: string, text: string, countMax: number): Promise<void> {
  const filler = { topic, partition: 0, key: Buffer.from('filler'), value: Buffer.from('1') };
  const isClean = async (): Promise<boolean> => {
    await producer.send({ messages: [filler] });
    return countOnDisk(topic, text) <= countMax;
  };
  await eventually(isClean, { everyMs: 150 });
}

/** Lets retention delete all that the topic has now. */
async function expire(topic: string, text: string): Promise<void> {
  const keep = (value: string) => {
    const configs = [{ name: 'retention.ms', configOperation: 0, value } as const];
    return admin.incrementalAlterConfigs({ resources: [{ resourceType: 2, resourceName: topic, configs }] });
  };
  await keep('1');
  await eventually(() => countOnDisk(topic, text) === 0, { everyMs: 100 });
  await keep('-1');
  const resources = [{ resourceType: 2 as const, resourceName: topic, configurationKeys: ['retention.ms'] }];
  await eventually(async () => (await admin.describeConfigs({ resources }))[0]?.configs[0]?.value === '-1');
}

async function assertHas(topic: Propagator, expected: readonly CloudEvent[]): Promise<void> {
  const found: CloudEvent[] = [];
  for await (const events of topic.scan?.(NEVER) ?? []) found.push(...events);
  const contentOf = (events: readonly CloudEvent[]) =>
    events.flatMap(({ id, partitionkey, data }) => (partitionkey === 'filler' ? [] : `${id} ${partitionkey} ${data}`));
  assert.equal(contentOf(found).sort(), contentOf(expected).sort());
}

const losses = () => warnings.filter((text) => text.includes('may be lost'));

for (const [what, name, count, bytes, settings] of [
  ['state', 'small.state', 3, 10, {}],
  ['a commit of megabytes', 'large.state', 12, 250_000, {}],
  ['a commit above the max.message.bytes of its topic', 'narrow.state', 20, 5000, { 'max.message.bytes': '20000' }],
] as const)
  t(`${what} survives the compaction of its aborted batches, and its copy is deleted`, async () => {
    await withBench(propagatorOf(name, settings), async ({ open, apply }) => {
      const mark = randomUUID();
      const events = eventsWith(mark, count, bytes);
      const first = await open();
      const part = await prepare(first, events);
      await apply(part);
      await first.close();
      await fence(part);
      await cleanUntil(name, mark, count);
      await assertHas(await open(), events);
      await cleanUntil(name, mark, count);
      await assertHas(await open(), events);
      assert.equal(losses(), []);
    });
  });

t('emitted events survive retention, and their topic gets nothing else', async () => {
  await withBench(propagatorOf('emitted'), async ({ open, apply }) => {
    const mark = randomUUID();
    const first = await open();
    const part = await prepare(first, eventsWith(mark));
    await apply(part);
    await first.close();
    await fence(part);
    await expire('emitted', mark);
    await assertHas(await open(), eventsWith(mark));
    await cleanUntil(COMMITS, mark, 0);
  });
});

t('a process that has outlived its transaction writes it again, though only one partition has lost it', async () => {
  await withBench(propagatorOf('table', { 'cleanup.policy': 'compact' }, 3), async ({ open, commit }) => {
    const mark = randomUUID();
    const topic = await open();
    const part = await prepare(topic, eventsWith(mark, 12));
    assert.is(recordIn(part).batches.length, 3);
    await fence(part);
    await cleanUntil('table', mark, 0);
    await commit(part);
    await cleanUntil(COMMITS, mark, 0);
    await assertHas(topic, eventsWith(mark, 12));
  });
});

for (const copy of ['kept', 'compacted'])
  t(`a finished commit is not repeated after its events have expired, with its copy ${copy}`, async () => {
    const { use, options: usual } = propagatorOf('finished', copy === 'kept' ? { 'segment.ms': '3600000' } : {});
    await withBench({ use, options: { ...usual, prefix: `${copy}.` } }, async ({ open, apply, commit }) => {
      const mark = randomUUID();
      const first = await open();
      const part = await prepare(first, eventsWith(mark));
      await commit(part);
      await assertHas(first, eventsWith(mark));
      await first.close();
      // The record comes back, as after a kill or a restore.
      await apply({ ...part, ops: part.ops.slice(-1) });
      await fence(part);
      await expire(`${copy}.finished`, mark);
      if (copy === 'compacted') await cleanUntil(`${copy}.${COMMITS}`, mark, 0);
      await assertHas(await open(), []);
      assert.equal(losses(), []);
    });
  });

for (const fate of ['aborted', 'undecided'])
  t(`the copy of an ${fate} commit is deleted, so it cannot outlast an erase`, async () => {
    await withBench(propagatorOf(`${fate}.state`), async ({ open, apply }) => {
      const mark = randomUUID();
      const first = await open();
      const part = await prepare(first, eventsWith(mark));
      if (fate === 'aborted') part.aborted();
      else await first.close().then(() => fence(part));
      const running = fate === 'aborted' ? first : await open();
      await cleanUntil(`${fate}.state`, mark, 0);
      await assertHas(running, []);
      // A process that was only frozen must not decide a commit that has lost its copy.
      await assert.rejects(apply(part), /the versions of a part/);
    });
  });

for (const [name, outcome] of [
  ['old-kept', 'is finished from its aborted batches'],
  ['old-expired', 'is reported once its batches are gone'],
] as const)
  t(`a commit of data format 11, which has no copy, ${outcome}`, async () => {
    await withBench(propagatorOf(name), async ({ open, apply }) => {
      const first = await open();
      const part = await prepare(first, eventsWith(name));
      const data = Buffer.from(JSON.stringify({ ...recordIn(part), copy: undefined }));
      await apply({ ...part, ops: [{ type: 'create', path: part.ops.at(-1)?.path ?? '', data }] });
      await first.close();
      await fence(part);
      const isLost = name === 'old-expired';
      if (isLost) await expire(name, name);
      await assertHas(await open(), isLost ? [] : eventsWith(name));
      assert.is(losses().length > 0, isLost);
    });
  });

/** With `die`, it starts a job, and kills itself instead of ending that commit's transaction. */
const APP = `import { subscribe } from 'node:diagnostics_channel';
import { defineApp } from '${import.meta.resolve('threadkeeper')}';
import { defineJob, runsOf } from '${import.meta.resolve('threadkeeper/workflow')}';
const [command, mark] = process.argv.slice(2);
const job = defineJob({ name: 'remind', run: () => 'sent' });
const app = defineApp({ handlers: [job] });
const jobs = runsOf(app, job);
if (command === 'die') {
  await jobs.start(null, { key: 'first', delayMs: 1e9 });
  await app.catchUp('remind');
  await jobs.get('first');
  subscribe('tracing:plt:kafka:connections:api:start', ({ apiKey }) => {
    if (apiKey === 22) globalThis.hasBegun = true;
    if (apiKey === 26 && globalThis.hasBegun) process.kill(process.pid, 'SIGKILL');
  });
  await jobs.start(mark, { key: 'ada', delayMs: 1e9 });
  setInterval(() => {}, 1000);
} else {
  await app.catchUp('remind');
  console.log((await jobs.get('ada'))?.phase);
  await app.erase('ada');
  await app.stop();
}`;

t('a job survives a kill in its commit and a long downtime, and an erase then removes every copy of it', async () => {
  const { path: cwd, remove } = makeTemporaryDirectory('kafka-downtime');
  const mark = randomUUID();
  const main = join(cwd, 'app.mjs');
  const propagator = { use: 'kafka', options: propagatorOf('remind').options };
  writeFileSync(main, APP);
  writeFileSync(join(cwd, '.threadkeeperrc.json'), JSON.stringify({ propagator }));
  const killed = await runThreadkeeper(['die', mark], { cwd, main });
  assert.is(killed.exitCode, null, killed.stderr);
  const withCopy = await eventually(() => countOnDisk('remind.state', mark));
  await cleanUntil('remind.state', mark, withCopy / 2);
  const next = await runThreadkeeper(['erase'], { cwd, main });
  assert.is(next.exitCode, 0, next.stderr);
  assert.match(next.stderr, 'written again from its copy');
  assert.match(next.stdout, /^delayed$/m);
  await cleanUntil('remind.state', mark, 0);
  remove();
});

t.run();
