/** Retention removes an offset on Kafka just before a reader without a group, such as `merge`, fetches it. */

import { apis } from '../../core/events/kafka/apis.ts';
import { start } from '../../runtime/app/index.ts';
import { startTestEnsemble } from '../../runtime/app/testing.ts';
import type { CompletePropagator } from '../../runtime/pipelines/base/plugins/complete-propagator.ts';
import { KafkaClient } from '../support/kafka-client.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('scenario/kafka-removed-offset');
const ends: (() => unknown)[] = [];
t.after.each(async () => {
  for (const end of ends.splice(0).reverse()) await end();
});

const READERS: Readonly<Record<string, (topic: CompletePropagator, signal: AbortSignal) => AsyncIterable<unknown>>> = {
  async *scan(topic, signal) {
    for await (const { events } of topic.scanPartition(0, 0, signal)) yield* events.map(({ event }) => event.data);
  },
  async *cursor(topic, signal) {
    for await (const events of (await topic.cursor('start', signal)).rest(signal))
      yield* events.map(({ data }) => data);
  },
};

for (const [name, read] of Object.entries(READERS)) {
  t(`a ${name} continues with the records that are left`, async () => {
    const servers = await startTestEnsemble({ replicas: 1, kafka: true });
    ends.push(() => servers.close());
    const brokers = String(servers.kafka.brokers);
    const propagator = { use: 'kafka', options: { brokers, partitions: 1 } };
    const ensemble = { replicas: 1, clientPort: 0, inMemory: true };
    const runtime = await start({ config: { ensemble, propagator, topics: { bids: {} } }, log() {} });
    ends.push(() => runtime.close());
    await runtime.publish(
      'bids',
      [0, 1, 2, 3].map((data) => ({ type: 'bid', data })),
    );
    const fetch = servers.holdKafkaRequest('fetch');
    const seen: unknown[] = [];
    const reading = (async () => {
      const { topics, closing } = runtime.pipelines.services;
      for await (const data of read(topics.named('bids').propagator, closing)) seen.push(data);
    })();
    await fetch.arrived;
    const client = await KafkaClient.connect(brokers);
    const topics = [{ name: 'bids', partitions: [{ partitionIndex: 0, offset: 2 }] }];
    await client.ask(apis.deleteRecords, 2, { topics, timeoutMs: 30_000 }).finally(() => client.close());
    fetch.release();
    await reading;
    assert.equal(seen, [2, 3]);
  });
}

t.run();
