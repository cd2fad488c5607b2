/**
 * A consumer group of a Kafka client and a program of the runtime. What it promises: no event is missing; what either has committed goes
 * to nobody else, and never comes again; each partition keeps its order.
 */

import { Consumer, type MessagesStream } from '@platformatic/kafka';
import { TOPIC_DEFAULTS } from '../../core/events/topics/topic-settings.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import type { EventConsumer } from '../../runtime/events/topics/consume/consumer.ts';
import { eventually } from '../support/eventually.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';

type Stream = MessagesStream<Buffer, Buffer, Buffer, Buffer>;

const PARTITIONS = 6;
const t = suite('scenario/kafka groups');
let runtime: Runtime | null = null;
let client: Consumer | null = null;

t.after.each(async () => {
  await client?.close(true);
  client = null;
});
t.after.each(async () => {
  await runtime?.close();
  runtime = null;
});

/** Events that a member has seen, by id, with their places. */
class Seen {
  readonly ids = new Set<string>();
  readonly #last = new Map<number, number>();

  /** An event may come again to who did not commit it; a new one only behind those before it. */
  add(id: string, partition: number, offset: number): void {
    if (this.ids.has(id)) return;
    const last = this.#last.get(partition) ?? -1;
    assert.ok(offset > last, `event ${id} at ${partition}/${offset} comes after ${last}`);
    this.#last.set(partition, offset);
    this.ids.add(id);
  }

  of(batch: string): readonly string[] {
    return [...this.ids].filter((id) => id.startsWith(batch));
  }
}

/**
 * This client goes on reading what it has given up until its fetch returns. With one replica it has one fetch at a time, so the
 * second one that returns was sent for the partitions of now.
 */
async function letGo(stream: Stream): Promise<void> {
  let returned = 0;
  const count = (): void => {
    returned += 1;
  };
  stream.on('fetch', count);
  await eventually(() => returned >= 2);
  stream.off('fetch', count);
}

/** An event counts once it is settled. */
async function handle(consumer: EventConsumer, seen: Seen): Promise<void> {
  for (let pulled = await consumer.pull(); pulled !== null; pulled = await consumer.pull()) {
    await consumer.settle(pulled);
    for (const { event, partition, offset } of pulled) seen.add(event.id, partition, offset);
  }
}

t('a Kafka client and a consumer of the runtime share a group', async () => {
  const ensemble = { clientPort: 0, inMemory: true, kafkaPort: 0, replicas: 1 };
  const opened = await start({ config: { ensemble } });
  runtime = opened;
  const log = await opened.eventLog();
  await log.openTopic('orders', { ...TOPIC_DEFAULTS, partitions: PARTITIONS });
  const publish = (batch: string) =>
    opened.publish(
      'orders',
      Array.from({ length: 60 }, (_, index) => ({ type: 'order', id: `${batch}${index}`, partitionkey: `k${index}` })),
    );
  const { replicas } = await opened.status();
  const cook = new Consumer({
    clientId: 'cook',
    groupId: 'kitchen',
    bootstrapBrokers: [`127.0.0.1:${replicas[0]?.kafkaPort}`],
  });
  client = cook;
  const has = (count: number) => eventually(() => cook.assignments?.[0]?.partitions.length === count);
  const stream = await cook.consume({
    topics: ['orders'],
    mode: 'committed',
    fallbackMode: 'earliest',
    heartbeatInterval: 200,
    maxWaitTime: 100,
    autocommit: 100,
  });
  const byClient = new Seen();
  stream.on('data', ({ headers, partition, offset }) => {
    const id = [...headers].find(([name]) => name.toString() === 'ce_id')?.[1];
    byClient.add(String(id), partition, Number(offset));
  });
  await publish('a');
  await eventually(() => byClient.of('a').length === 60);
  await eventually(async () => (await log.groups('orders'))[0]?.lag === 0); // it has committed them

  const byRuntime = new Seen();
  const consumer = await opened.consumer('orders', { group: 'kitchen', ack: 'manual' });
  const handling = handle(consumer, byRuntime);
  await eventually(() => consumer.partitions.length === PARTITIONS / 2);
  await has(PARTITIONS / 2);
  await letGo(stream);
  await publish('b');
  await eventually(() => byClient.of('b').length + byRuntime.ids.size >= 60);
  await consumer.close();
  await handling;

  // Also so that it is at rest when the test ends: closed while it joins again, this client keeps trying for seconds.
  await has(PARTITIONS);
  await publish('c');
  await eventually(() => byClient.of('c').length === 60);
  assert.ok(byRuntime.ids.size > 0 && byRuntime.ids.size < 60, `${byRuntime.ids.size} events by the runtime`);
  assert.is(byClient.ids.size + byRuntime.ids.size, 180);
  assert.ok([...byRuntime.ids].every((id) => !byClient.ids.has(id)));
});

t.run();
