/**
 * What is exactly once over Apache Kafka stays so when the process is killed, whenever that is: each event changes a znode once, and
 * is passed on once, as a Kafka program sees it that reads what is committed. `LONG_RUN=1` kills more often, and the broker too.
 */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Producer } from '@platformatic/kafka';
import { connect } from '../../runtime/client/index.ts';
import { seededChance } from '../../runtime/testing/seeded-chance.ts';
import { type ApacheKafka, SHORT_SESSION, startApacheKafka } from '../support/apache-kafka.ts';
import { eventually } from '../support/eventually.ts';
import { IS_LONG_RUN } from '../support/long-run.ts';
import { testPlugin } from '../support/pipelines.ts';
import { seedsToPlay } from '../support/seeds.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { startThreadkeeper, type ThreadkeeperProcess } from '../support/threadkeeper-process.ts';

const kills = suite('interop/kafka kills', { timeoutMs: IS_LONG_RUN ? 7_200_000 : 300_000 });

const KILLS = IS_LONG_RUN ? 100 : 2;
/** After so many kills of the process, the broker is killed as well. */
const BROKER_EVERY = 5;
const EVENTS_A_KILL = 500;
const KEYS = 11;

let broker: ApacheKafka;
kills.before(async () => {
  broker = await startApacheKafka({ config: SHORT_SESSION });
});
kills.after(async () => {
  await broker.stop();
});

async function produce(topic: string, from: number, count: number): Promise<void> {
  const producer = new Producer({ clientId: 'orders', bootstrapBrokers: [broker.address], idempotent: true });
  const messages = Array.from({ length: count }, (_, index) => ({
    topic,
    key: Buffer.from(`k${(from + index) % KEYS}`),
    value: Buffer.from(String(from + index)),
  }));
  await producer.send({ messages });
  await producer.close();
}

/** Values of a topic, as Kafka's own console consumer reads them. */
async function committedValues(topic: string, count: number): Promise<readonly string[]> {
  const options = ['--topic', topic, '--from-beginning', '--isolation-level', 'read_committed'];
  const output = await broker.tool('org.apache.kafka.tools.consumer.ConsoleConsumer', [
    ...options,
    ...['--max-messages', String(count + 1), '--timeout-ms', '20000'],
  ]);
  return output.split('\n').filter((line) => /^"[\d-]+"$/.test(line));
}

async function handledIn(run: ThreadkeeperProcess): Promise<number> {
  let count = 0;
  await untilHandled(run, (handled) => {
    count = handled;
    return true;
  });
  return count;
}

async function untilHandled(run: ThreadkeeperProcess, isEnough: (count: number) => boolean): Promise<void> {
  const client = connect(run.connectString);
  const handled = async (): Promise<number> => {
    if ((await client.exists('/handled/orders', { linearizable: true })) === null) return 0;
    const { data } = await client.getData('/handled/orders');
    const counts: Readonly<Record<string, number>> = JSON.parse(data?.toString() ?? '{}');
    return Object.values(counts).reduce((sum, count) => sum + count, 0);
  };
  try {
    await eventually(async () => isEnough(await handled()), { everyMs: 1 });
  } finally {
    await client.close();
  }
}

for (const seed of seedsToPlay(1)) {
  kills(
    `seed ${seed}: each event changes its znode once and is passed on once, whenever the process is killed`,
    async () => {
      const chance = seededChance(seed);
      const directory = makeTemporaryDirectory('kafka-kills');
      const [orders, passed] = [`orders-${seed}`, `passed-${seed}`];
      const propagator = { use: 'kafka', options: { brokers: broker.address, partitions: 4, sessionTimeoutMs: 6000 } };
      const handler = { use: testPlugin('scripted-handler'), threads: 1, options: { emit: passed } };
      writeFileSync(
        join(directory.path, 'cosmiconfig.json'),
        JSON.stringify({
          ensemble: { dataDir: 'data', clientPort: 0, replicas: 1 },
          pipelines: [
            { name: 'orders', topic: orders, propagator, handler },
            { name: 'passed', topic: passed, propagator },
          ],
        }),
      );
      const begin = (): Promise<ThreadkeeperProcess> => startThreadkeeper([], { cwd: directory.path });
      let run = await begin();
      let published = 0;
      for (let kill = 0; kill < KILLS; kill += 1) {
        const before = await handledIn(run);
        await produce(orders, published, EVENTS_A_KILL);
        published += EVENTS_A_KILL;
        const killAt = before + Math.floor(chance() * (published - before));
        await untilHandled(run, (count) => count >= killAt);
        await run.signal('SIGKILL');
        run = await begin();
        if (kill % BROKER_EVERY === BROKER_EVERY - 1) {
          await broker.kill();
          await broker.restart();
        }
      }
      await untilHandled(run, (count) => count >= published);
      const values = await committedValues(passed, published);
      assert.is(await handledIn(run), published);
      assert.is(values.length, published, 'passed on');
      assert.is(new Set(values).size, published, 'passed on once');
      await run.signal('SIGTERM');
      directory.remove();
    },
  );
}

kills.run();
