/**
 * Arbitrary records come out of every path that passes them on as they went in, over `log` and over `kafka`. They are written and
 * read through a Kafka port, as bytes. A second ensemble of ours is the Kafka cluster.
 */

import type { RawRecord } from '../../core/events/envelope/carried-record.ts';
import { apis } from '../../core/events/kafka/apis.ts';
import { RecordBatchWriter } from '../../core/events/records/record-batch-writer.ts';
import type { PipelineSettings, Runtime } from '../../runtime/app/index.ts';
import { startTestEnsemble, type TestEnsemble } from '../../runtime/app/testing.ts';
import { moveByAddress } from '../../runtime/events/move/move-by-address.ts';
import { readEvents } from '../../runtime/events/topics/batches.ts';
import { Prng } from '../simulation/prng.ts';
import { eventually } from '../support/eventually.ts';
import { KafkaClient } from '../support/kafka-client.ts';
import { testPlugin } from '../support/pipelines.ts';
import { seedsToPlay } from '../support/seeds.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { arbitraryRecord, hexOf } from '../unit/core/events/records/arbitrary-records.ts';

const t = suite('scenario/records stay');

const DAY_MS = 86_400_000;

interface TimedRecord extends RawRecord {
  readonly timeMs: number;
}

/** Up to 60 days apart, in no order. */
const RECORDS: readonly TimedRecord[] = seedsToPlay(3).flatMap((seed) => {
  const prng = new Prng(seed);
  return Array.from({ length: 50 }, (_, index) => {
    const timeMs = Date.now() - (prng.chance(0.05) ? prng.below(60) * DAY_MS : index);
    return { ...arbitraryRecord(prng, `${seed}-${index}`), timeMs };
  });
});

let cluster: TestEnsemble;

t.before(async () => {
  cluster = await startTestEnsemble({ replicas: 1, kafka: true });
});
t.after(() => cluster.close());

async function write(broker: string, topic: string, records = RECORDS): Promise<void> {
  const writer = new RecordBatchWriter();
  for (const record of records) writer.add(record);
  const topicData = [{ name: topic, partitionData: [{ index: 0, records: writer.finish() }] }];
  const client = await KafkaClient.connect(broker);
  const { responses } = await client.ask(apis.produce, 9, { acks: -1, timeoutMs: 30_000, topicData });
  await client.close();
  assert.is(responses[0]?.partitionResponses[0]?.errorCode, 0);
}

/** The committed records of the topic, once it has as many as were written. */
async function read(broker: string, topic: string): Promise<readonly TimedRecord[]> {
  const client = await KafkaClient.connect(broker);
  const topics = [{ topic, partitions: [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1 << 24 }] }];
  const request = { maxWaitMs: 0, minBytes: 0, maxBytes: 1 << 24, isolationLevel: 1, topics };
  let records: TimedRecord[] = [];
  const isWhole = async (): Promise<boolean> => {
    const answer = (await client.ask(apis.fetch, 12, request)).responses[0]?.partitions[0];
    const batches = { bytes: answer?.records ?? Buffer.alloc(0), aborted: answer?.abortedTransactions ?? [] };
    const logged = readEvents(batches, { topic, partition: 0, from: 0, onProblem: assert.unreachable });
    records = Array.from({ [Symbol.iterator]: () => logged }, (one) => ({ ...one.record(), timeMs: one.timeMs }));
    return records.length >= RECORDS.length;
  };
  await eventually(isWhole, { everyMs: 100 }).finally(() => client.close());
  return records;
}

/** Sorted, because records of different keys may overtake each other. */
function sorted(records: readonly RawRecord[], partsOf: (record: RawRecord) => unknown = hexOf): readonly string[] {
  return records.map((record) => JSON.stringify(partsOf(record))).sort();
}

function assertSame(records: readonly RawRecord[], topic: string, partsOf?: (record: RawRecord) => unknown): void {
  assert.equal(sorted(records, partsOf), sorted(RECORDS, partsOf), `topic ${topic}`);
}

/** All but the attributes, which a redrive and a replay change. A structured event has them in its value, after its data. */
function withoutAttributes(record: RawRecord) {
  const { key, value, headers } = hexOf(record);
  const data = /^\{ "data" :.* , (?="specversion")/s.exec(String(record.value))?.[0];
  const isAttribute = (name: string): boolean => /^ce_(?!data$)[a-z]+$|^threadkeeper-types$/.test(name);
  return { key, value: data ?? value, headers: headers.filter(([name]) => !isAttribute(name)) };
}

const forward = (topic: string, threads: number) => ({ use: 'forward', options: { topic }, threads });
const everything = { part: 'specversion', is: '1.0' };

/** By the topic that each path writes. */
const PATHS: Readonly<Record<string, Partial<PipelineSettings>>> = {
  inline: { handler: forward('inline', 0) },
  pooled: { handler: forward('pooled', 1) },
  operated: {
    operators: [
      { use: 'filter', options: { where: everything } },
      { use: 'sample', options: { rate: 1 } },
      { use: 'split', options: { part: 'data.none' } },
      { use: 'dedupe', options: { by: ['source', 'id'] } },
      { use: 'tee', options: { to: 'teed' } },
      { use: 'route', options: { rules: [{ where: everything, to: 'operated' }] } },
    ],
    to: 'operated',
  },
  copied: { handler: { use: testPlugin('record-copier'), options: { topic: 'copied' }, threads: 1 } },
  staged: { operators: [{ use: 'filter', options: { where: everything } }], handler: forward('staged', 1) },
};

async function startPipelines(pipelines: readonly PipelineSettings[]) {
  const ensemble = { inMemory: true, replicas: 1, clientPort: 0, kafkaPort: 0, host: '127.0.0.1' };
  const runtime = await start({ config: { ensemble, pipelines }, log: () => {} });
  const [replica] = (await runtime.status()).replicas;
  return { runtime, port: `127.0.0.1:${replica?.kafkaPort}` };
}

for (const use of ['log', 'kafka']) {
  t(`over ${use}: forward, operators, dead letters and their redrive`, async () => {
    const { bootstrapServers: brokers } = cluster.kafka;
    const propagator = { use, options: use === 'log' ? { partitions: 1 } : { partitions: 1, brokers, from: 'start' } };
    const failing = { use: testPlugin('fails-at-first'), threads: 0, deadLetter: { topic: 'letters' } };
    const unchanged = [...Object.keys(PATHS), 'teed'];
    const { runtime, port } = await startPipelines([
      ...Object.entries(PATHS).map(([name, path]) => ({ name: `to-${name}`, topic: 'in', propagator, ...path })),
      { name: 'failing', topic: 'in', propagator, handler: failing },
      ...[...unchanged, 'letters', 'redriven'].map((topic) => ({ name: topic, topic, propagator })),
    ]);
    try {
      const broker = use === 'log' ? port : brokers;
      await write(broker, 'in');
      for (const topic of unchanged) assertSame(await read(broker, topic), topic);
      const timesOf = (records: readonly TimedRecord[]) => records.map(({ timeMs }) => timeMs).sort();
      assert.equal(timesOf(await read(broker, 'copied')), timesOf(RECORDS));
      await read(broker, 'letters');
      const { examined, redriven } = await runtime.pipelines.redrive({ pipeline: 'failing', to: 'redriven' });
      assert.equal([examined, redriven], [RECORDS.length, RECORDS.length]);
      assertSame(await read(broker, 'redriven'), 'redriven', withoutAttributes);
    } finally {
      await runtime.close();
    }
  });
}

t('delayed events wait in the store with their records', async () => {
  const propagator = { use: 'log', options: { partitions: 1 } };
  const { runtime, port } = await startPipelines([
    { name: 'in', topic: 'in', propagator, handler: forward('out', 0) },
    { name: 'out', topic: 'out', propagator },
  ]);
  try {
    const due = ['ce_notbefore', Buffer.from(new Date(Date.now() + 2500).toISOString())] as const;
    const delayed = RECORDS.map((record) => ({ ...record, headers: [...record.headers, due] }));
    await write(port, 'in', delayed);
    assert.equal(sorted(await read(port, 'out')), sorted(delayed));
  } finally {
    await runtime.close();
  }
});

async function move(runtime: Runtime, topic: string, direction: 'to' | 'from'): Promise<void> {
  const request = { topic, direction, address: `kafka://${cluster.kafka.bootstrapServers}/moved` };
  const { signal } = new AbortController();
  const context = { log: await runtime.eventLog(), nowMs: () => 0, signal };
  for await (const piece of moveByAddress(request, { ...context, warn() {} })) {
    if (piece.type === 'report') assert.is(piece.events, RECORDS.length);
  }
}

t('events move keeps order and timestamps too, there and back', async () => {
  const propagator = { use: 'log', options: { partitions: 1, retentionMs: null } };
  const { runtime, port } = await startPipelines([{ name: 'in', topic: 'in', propagator }]);
  const whole = (record: TimedRecord) => ({ ...hexOf(record), timeMs: record.timeMs });
  try {
    await write(port, 'in');
    await move(runtime, 'in', 'to');
    const marked = RECORDS.map((record, offset) => {
      return { ...record, headers: [...record.headers, ['threadkeeper-offset', Buffer.from(`${offset}`)] as const] };
    });
    assert.equal((await read(cluster.kafka.bootstrapServers, 'moved')).map(whole), marked.map(whole));
    await move(runtime, 'back', 'from');
    assert.equal((await read(port, 'back')).map(whole), RECORDS.map(whole));
  } finally {
    await runtime.close();
  }
});

t('topic-replay changes only attributes', async () => {
  const propagator = { use: 'log', options: { partitions: 1 } };
  const generator = { use: 'topic-replay', options: { topic: 'in', speed: 'max' } };
  const pipelines = [{ name: 'in', topic: 'in', propagator }];
  const { runtime, port } = await startPipelines(pipelines);
  try {
    await write(port, 'in');
    const again = { name: 'again', topic: 'again', propagator, generator };
    await runtime.liveConfig.apply({ content: { pipelines: [...pipelines, again] } });
    assertSame(await read(port, 'again'), 'again', withoutAttributes);
  } finally {
    await runtime.close();
  }
});

t.run();
