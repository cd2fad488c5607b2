import { Kafka } from 'kafkajs';
import { partitionOfKey } from '../../core/events/envelope/partitioner.ts';
import { NonRetryableError } from '../../core/events/results/failure.ts';
import { defineHandler } from '../../core/hooks/index.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('scenario/redrive and growth');

/** It moves when two partitions become four. */
const key = [...'abcdefgh'].find((one) => partitionOfKey(one, 4) >= 2) ?? '';
const event = { type: 't', partitionkey: key };

let runtime: Runtime;
let kafkaPort = 0;
let isBroken = true;
/** The state that each successful call has found. */
let found: unknown[] = [];

const counter = defineHandler({
  name: 'counter',
  state: true,
  create: () => ({
    handle(_, { state = 0 }) {
      if (isBroken) throw new NonRetryableError('no');
      found.push(state);
      return { state: Number(state) + 1 };
    },
  }),
});

t.before.each(async () => {
  [kafkaPort = 0] = await findFreePorts(1);
  [isBroken, found] = [true, []];
  runtime = await start({
    log: () => {},
    config: {
      ensemble: { clientPort: 0, inMemory: true, replicas: 1, kafkaPort },
      propagator: 'log',
      topics: { in: { partitions: 2 } },
      pipelines: [{ name: 'p', topic: 'in', handler: { use: counter, threads: 0 } }],
    },
  });
});
t.after.each(() => runtime.close());

async function makeDeadLetter(send: () => Promise<unknown>): Promise<void> {
  await send();
  await eventually(() => runtime.pipelines.status().pipelines[0]?.deadLetters === 1);
  isBroken = false;
}

async function assertOneState(send: () => Promise<unknown>, options = {}): Promise<void> {
  await runtime.pipelines.redrive({ pipeline: 'p', ...options });
  await eventually(() => found.length === 1);
  await send();
  await eventually(() => found.length === 2);
  assert.equal(found, [0, 1]);
}

t('a dead letter from before a growth follows its key to the new partition', async () => {
  const send = () => runtime.publish('in', event);
  await makeDeadLetter(send);
  await (await runtime.eventLog()).growTopic('in', 4);
  await assertOneState(send);
});

t('a dead letter whose key is corrected goes to the partition of the new key', async () => {
  const wrong = [...'abcdefgh'].find((one) => partitionOfKey(one, 2) !== partitionOfKey(key, 2)) ?? '';
  await makeDeadLetter(() => runtime.publish('in', { ...event, partitionkey: wrong }));
  await assertOneState(() => runtime.publish('in', event), { edited: event, limit: 1 });
});

t('a dead letter returns to the partition that a Kafka client has chosen for its key', async () => {
  const producer = new Kafka({ brokers: [`127.0.0.1:${kafkaPort}`], logLevel: 0 }).producer({
    createPartitioner: () => () => 1 - partitionOfKey(key, 2),
  });
  const send = () => producer.send({ topic: 'in', messages: [{ key, value: '1' }] });
  await producer.connect();
  try {
    await makeDeadLetter(send);
    await assertOneState(send);
  } finally {
    await producer.disconnect();
  }
});

t('a redriven event that waits while its topic grows shares its state with the next event of its key', async () => {
  await makeDeadLetter(() => runtime.publish('in', event));
  await runtime.pipelines.pause('p');
  await runtime.pipelines.redrive({ pipeline: 'p' });
  await (await runtime.eventLog()).growTopic('in', 4);
  await runtime.publish('in', event);
  await runtime.pipelines.resume('p');
  await eventually(() => found.length === 2);
  assert.equal(found, [0, 1]);
});

t.run();
