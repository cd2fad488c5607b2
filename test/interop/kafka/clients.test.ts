/** Kafka's clients and tools of several languages see the same on Apache Kafka and here. `install-clients` brings them. */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { startTestEnsemble, type TestEnsemble } from '../../../runtime/app/testing.ts';
import { sharedApacheKafka } from '../../support/apache-kafka.ts';
import { SHORT_LIVED } from '../../support/java-flags.ts';
import { assert, suite } from '../../support/suite.ts';
import { type ClientProgram, compareServers, type KafkaServer } from './client-program.ts';
import { untilCoordinating } from './readiness.ts';

const t = suite('interop/kafka/clients');

const root = fileURLToPath(new URL('../../../..', import.meta.url));
const programs = join(root, 'test/interop/kafka');
const python = join(root, 'dist/kafka-clients/python/bin/python');

const franzGo = join(root, 'dist/kafka-clients/franz-go');

/** They mostly wait, for heartbeats and the like, so several run at a time. The longest come first. */
const AT_ONCE = 3;
const CLIENTS: Readonly<Record<string, ClientProgram>> = {
  'Apache Kafka’s Java client': java('JavaClient'),
  'Apache Kafka’s tools and Kafka Streams': java('JavaPrograms'),
  librdkafka: { command: python, options: [join(programs, 'confluent_client.py')] },
  kcat: javaScript('kcat-client'),
  'kafka-python': { command: python, options: [join(programs, 'kafka_python_client.py')] },
  kafkajs: javaScript('kafkajs-client'),
  '@platformatic/kafka': javaScript('platformatic-client'),
  'franz-go': { command: franzGo, options: [] },
};

let ensemble: TestEnsemble | undefined;
/** By client: what went wrong, or null. */
const outcomes = new Map<string, Promise<unknown>>();

t.before(async () => {
  assert.ok(existsSync(franzGo), 'the clients are missing: run test/interop/kafka/install-clients');
  const apache = await sharedApacheKafka();
  ensemble = await startTestEnsemble({ kafka: true });
  await untilCoordinating(apache.address);
  const servers: readonly KafkaServer[] = [
    { name: 'Apache Kafka', address: apache.address },
    { name: 'Threadkeeper', address: ensemble.kafka.bootstrapServers },
  ];
  // The programs wait for their turn outside of this hook, whose timeout would otherwise hold for most of them together.
  const waiting: (() => void)[] = [];
  for (const [client, program] of Object.entries(CLIENTS)) {
    const outcome = new Promise<void>((begin) => waiting.push(begin))
      .then(() => compareServers(program, servers))
      .then(() => null, String)
      .finally(() => waiting.shift()?.());
    outcomes.set(client, outcome);
  }
  for (const begin of waiting.splice(0, AT_ONCE)) begin();
});

t.after(async () => await ensemble?.close());

for (const client of Object.keys(CLIENTS)) t(client, async () => assert.is(await outcomes.get(client), null));

t.run();

/** Both servers in one process, because its start takes longest. */
function java(name: string): ClientProgram {
  const flags = [...SHORT_LIVED, '-Dorg.slf4j.simpleLogger.defaultLogLevel=off'];
  const jars = join(root, 'dist/apache-kafka/*');
  return { command: 'java', options: [...flags, '-cp', jars, join(programs, `${name}.java`)], takesAll: true };
}

function javaScript(name: string): ClientProgram {
  return { command: process.execPath, options: [join(root, `dist/test/interop/kafka/${name}.js`)] };
}
