/**
 * `npm run soak -- kafka-clients`: Kafka's clients and tools of several languages see the same on Apache Kafka and here. Not in CI,
 * because they take minutes and give up early on a busy machine. `test/interop/kafka/install-clients` brings them.
 */

import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { startTestEnsemble } from '../../runtime/app/testing.ts';
import { type ClientProgram, compareServers } from '../interop/kafka/client-program.ts';
import { startApacheKafka } from '../support/apache-kafka.ts';
import { SHORT_LIVED } from '../support/java-flags.ts';

const root = fileURLToPath(new URL('../../..', import.meta.url));
const programs = join(root, 'test/interop/kafka');
const python = join(root, 'dist/kafka-clients/python/bin/python');

const CLIENTS: Readonly<Record<string, ClientProgram>> = {
  'Apache Kafka’s Java client': java('JavaClient'),
  'Apache Kafka’s tools and Kafka Streams': java('JavaPrograms'),
  librdkafka: { command: python, options: [join(programs, 'confluent_client.py')] },
  kcat: javaScript('kcat-client'),
  'kafka-python': { command: python, options: [join(programs, 'kafka_python_client.py')] },
  kafkajs: javaScript('kafkajs-client'),
  '@platformatic/kafka': javaScript('platformatic-client'),
  'franz-go': { command: join(root, 'dist/kafka-clients/franz-go'), options: [] },
};

export async function kafkaClientsSoak(): Promise<string | null> {
  const [apache, ensemble] = await Promise.all([startApacheKafka(), startTestEnsemble({ kafka: true })]);
  const servers = [
    { name: 'Apache Kafka', address: apache.address },
    { name: 'Threadkeeper', address: ensemble.kafka.bootstrapServers },
  ];
  const failures: string[] = [];
  for (const [client, program] of Object.entries(CLIENTS)) {
    const failure = await compareServers(program, servers).then(
      () => null,
      (error: unknown) => String(error),
    );
    process.stdout.write(`${failure === null ? 'ok  ' : 'FAIL'}  ${client}\n`);
    if (failure !== null) failures.push(`${client}: ${failure}`);
  }
  await Promise.all([apache.stop(), ensemble.close()]);
  return failures.length === 0 ? null : failures.join('\n');
}

/** Both servers in one process, because its start takes longest. */
function java(name: string): ClientProgram {
  const flags = [...SHORT_LIVED, '-Dorg.slf4j.simpleLogger.defaultLogLevel=off'];
  const jars = join(root, 'dist/apache-kafka/*');
  return { command: 'java', options: [...flags, '-cp', jars, join(programs, `${name}.java`)], takesAll: true };
}

function javaScript(name: string): ClientProgram {
  return { command: process.execPath, options: [join(root, `dist/test/interop/kafka/${name}.js`)] };
}
