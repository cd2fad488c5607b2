/** An app's topics share their connections to Kafka. That must not mix up their logins, or tie one topic to another. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { start } from '../../runtime/app/index.ts';
import { startTestEnsemble } from '../../runtime/app/testing.ts';
import { withBench } from '../../runtime/testing/propagator-checks.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/kafka connections');
const directory = makeTemporaryDirectory('kafka-connections');
t.after(() => directory.remove());

const NEVER = new AbortController().signal;
const events = (id: string) => [{ specversion: '1.0', id, source: '/t', type: 't' } as const];

function startBroker(kafkaPort: number, password: string) {
  const login = { kafkaSasl: ['SCRAM-SHA-512' as const], saslUsers: { ada: password } };
  const dataDir = join(directory.path, String(kafkaPort));
  return start({ config: { ensemble: { clientPort: 0, replicas: 1, dataDir, kafkaPort, ...login } }, log() {} });
}

function kafkaAt(port: number, secret: object) {
  return { use: 'kafka', options: { brokers: `127.0.0.1:${port}`, sasl: { username: 'ada', ...secret } } };
}

t('a rotated passwordFile is read again at the next login', async () => {
  const [port = 0] = await findFreePorts(1);
  const passwordFile = join(directory.path, 'password');
  writeFileSync(passwordFile, 'old');
  let broker = await startBroker(port, 'old');
  await withBench(kafkaAt(port, { passwordFile }), async ({ open }) => {
    const topic = await open();
    await topic.publish(events('before'), NEVER);
    await broker.close();
    broker = await startBroker(port, 'new');
    writeFileSync(passwordFile, 'new');
    await topic.publish(events('after'), NEVER);
    const ids: string[] = [];
    for await (const some of topic.scan?.(NEVER) ?? []) ids.push(...some.map(({ id }) => id));
    assert.equal(ids.sort(), ['after', 'before']);
  }).finally(() => broker.close());
});

t("a topic with a wrong password does not get in by another topic's connections", async () => {
  const [port = 0] = await findFreePorts(1);
  const broker = await startBroker(port, 'right');
  const topicWith = (password: string) => ({ propagator: kafkaAt(port, { password }) });
  const topics = { first: topicWith('right'), second: topicWith('wrong') };
  const starting = start({ config: { ensemble: { clientPort: 0, inMemory: true, replicas: 1 }, topics }, log() {} });
  await assert.rejects(starting, /topic second .*SASL_AUTHENTICATION_FAILED/).finally(() => broker.close());
});

t('neither a stuck write of one topic nor its close holds up another', async () => {
  const servers = await startTestEnsemble({ replicas: 1, kafka: true });
  await withBench({ use: 'kafka', options: { brokers: servers.kafka.brokers, partitions: 1 } }, async ({ open }) => {
    const [stuck, other] = [await open(), await open()];
    const held = servers.holdKafkaRequest('produce');
    const ended = assert.rejects(stuck.publish(events('stuck'), NEVER), /was closed/);
    await held.arrived;
    await other.publish(events('beside'), NEVER);
    await stuck.close();
    await ended;
    await other.publish(events('after'), NEVER);
    const ids: string[] = [];
    for await (const some of other.scan?.(NEVER) ?? []) ids.push(...some.map(({ id }) => id));
    assert.equal(ids, ['beside', 'after']);
    held.release();
  }).finally(() => servers.close());
});

t.run();
