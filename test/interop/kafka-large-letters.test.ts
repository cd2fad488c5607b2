/** A failed event above Kafka's usual 1 MB becomes a dead letter, and its key continues. */

import { Admin } from '@platformatic/kafka';
import { deadLetterIn } from '../../core/events/results/dead-letter.ts';
import { defineHandler } from '../../core/hooks/index.ts';
import { start } from '../../runtime/app/index.ts';
import { type ApacheKafka, startApacheKafka } from '../support/apache-kafka.ts';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('interop/kafka large letters', { timeoutMs: 180_000 });

const DATA = 'x'.repeat(2_000_000);
let broker: ApacheKafka;
let admin: Admin;

t.before(async () => {
  broker = await startApacheKafka();
  admin = new Admin({ clientId: 'admin', bootstrapBrokers: [broker.address] });
});
t.after(async () => {
  await admin.close();
  await broker.stop();
});

async function create(topic: string, settings: Readonly<Record<string, string>>): Promise<void> {
  const configs = Object.entries(settings).map(([name, value]) => ({ name, value }));
  await admin.createTopics({ topics: [topic], partitions: 1, configs });
  await eventually(async () => (await admin.listTopics()).includes(topic));
}

/** Its backoff is so long that the event moves to the state topic. @returns the stored dead letter, once the next event is handled */
async function letterOfLargeEvent(name: string) {
  await create(name, { 'max.message.bytes': '5242880' });
  const handled: string[] = [];
  const handler = defineHandler({
    name,
    retry: { attempts: 2, delayMs: 2000, jitter: 0 },
    create: () => ({
      handle({ type }) {
        if (type === 'bad') throw new Error('unreadable');
        handled.push(type);
      },
    }),
  });
  const propagator = { use: 'kafka', options: { brokers: broker.address, eventBytesMax: 5_000_000 } };
  const ensemble = { inMemory: true, clientPort: 0, replicas: 1 };
  const config = { ensemble, pipelines: [{ name, topic: name, propagator, handler }] };
  const runtime = await start({ config, log: () => {} });
  try {
    await runtime.publish(name, [
      { type: 'bad', partitionkey: 'ada', data: DATA },
      { type: 'good', partitionkey: 'ada' },
    ]);
    await eventually(() => handled.length > 0, { withinMs: 90_000 });
    const reader = await runtime.consumer(`${name}.dead-letters`, { group: 'test', ack: 'manual' });
    const [stored] = (await reader.pull(1)) ?? [];
    await reader.close();
    return stored && deadLetterIn(stored.event);
  } finally {
    await runtime.close();
  }
}

t('the topics that we create take what eventBytesMax allows', async () => {
  const letter = await letterOfLargeEvent('new');
  assert.ok(JSON.stringify(letter?.event).includes(DATA));
});

t('in a topic with the usual limit, the letter says where its event is', async () => {
  await create('old.dead-letters', { 'retention.ms': '-1' });
  await create('old.state', { 'cleanup.policy': 'compact' });
  const letter = await letterOfLargeEvent('old');
  assert.is(letter?.event, null);
  assert.match(letter?.cause.message ?? '', /unreadable.*at offset 0 of partition 0 of topic old/);
});

t.run();
