/** The warning in docs/coming-from.md: kafkajs can show a record of an aborted transaction, and the fault is not our broker's. */

import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { type Admin, Kafka, logLevel, type Transaction } from 'kafkajs';
import { startTestEnsemble } from 'threadkeeper/testing';
import { fetchKafkaJars, sharedApacheKafka } from '../../support/apache-kafka.ts';
import { eventually } from '../../support/eventually.ts';
import { SHORT_LIVED } from '../../support/java-flags.ts';
import { assert, suite } from '../../support/suite.ts';

const t = suite('interop/kafka/aborted-records');

const PROGRAM = fileURLToPath(new URL('../../../../test/interop/kafka/AbortedReader.java', import.meta.url));
const topic = 'aborted-records';
/** Both transactions have begun before it. kafkajs opens only one for each record that it reads. */
const START = '2';

/** Apache Kafka responds before it writes the marker, and the order of the markers decides which transaction kafkajs opens. */
async function abortInLog(transaction: Transaction, admin: Admin): Promise<void> {
  const end = async () => Number((await admin.fetchTopicOffsets(topic))[0]?.high);
  const before = await end();
  await transaction.abort();
  await eventually(async () => (await end()) > before);
}

async function writeTwoAborted(kafka: Kafka, admin: Admin): Promise<void> {
  const producers = ['first', 'second'].map((name) => kafka.producer({ transactionalId: `${topic}-${name}` }));
  const plain = kafka.producer();
  try {
    await Promise.all([...producers, plain].map((producer) => producer.connect()));
    const transactions = await Promise.all(producers.map((producer) => producer.transaction()));
    for (const at of [0, 1, 1]) await transactions[at]?.send({ topic, messages: [{ value: 'aborted' }] });
    for (const transaction of transactions) await abortInLog(transaction, admin);
    await plain.send({ topic, messages: [{ value: 'last' }] });
  } finally {
    await Promise.all([...producers, plain].map((producer) => producer.disconnect()));
  }
}

async function readByKafkajs(kafka: Kafka): Promise<readonly string[]> {
  const values: string[] = [];
  const consumer = kafka.consumer({ groupId: topic, readUncommitted: false, maxWaitTimeInMs: 100 });
  try {
    await consumer.subscribe({ topic });
    await consumer.run({ eachMessage: async ({ message }) => void values.push(String(message.value)) });
    await eventually(() => values.includes('last'), { withinMs: 60_000 });
    return values;
  } finally {
    await consumer.disconnect();
  }
}

async function compareReaders(address: string): Promise<void> {
  const kafka = new Kafka({ brokers: [address], logLevel: logLevel.NOTHING, retry: { retries: 10 } });
  const admin = kafka.admin();
  try {
    await admin.createTopics({ topics: [{ topic, numPartitions: 1 }], waitForLeaders: false });
    await writeTwoAborted(kafka, admin);
    await admin.setOffsets({ groupId: topic, topic, partitions: [{ partition: 0, offset: START }] });
  } finally {
    await admin.disconnect();
  }
  const command = [...SHORT_LIVED, '-cp', join(fetchKafkaJars(), '*'), PROGRAM, address, topic, START];
  const java = await promisify(execFile)('java', command, { timeout: 120_000 });
  assert.is(java.stdout, 'last\n');
  assert.equal(await readByKafkajs(kafka), ['aborted', 'last']);
}

t('on our port, kafkajs shows an aborted record that Java hides, if it begins inside two transactions', async () => {
  const ensemble = await startTestEnsemble({ replicas: 1, kafka: true });
  try {
    await compareReaders(ensemble.kafka.bootstrapServers);
  } finally {
    await ensemble.close();
  }
});

t('on Apache Kafka, both do the same', async () => {
  await compareReaders((await sharedApacheKafka()).address);
});

t.run();
