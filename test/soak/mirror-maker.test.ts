// timeout: 300s
/** Kafka's MirrorMaker takes topics and the places of groups from us to Apache Kafka: the way to a real cluster. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { type Admin, Kafka, logLevel } from 'kafkajs';
import { startTestEnsemble, type TestEnsemble } from '../../runtime/app/testing.ts';
import { fetchMirrorMakerJars, sharedApacheKafka } from '../support/apache-kafka.ts';
import { eventually } from '../support/eventually.ts';
import { SHORT_LIVED } from '../support/java-flags.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('soak/mirror-maker');

const TOPIC = 'invoices';
const GROUP = 'reminders';
/** ConfigResource.Type */
const OF_TOPIC = 2;
const TIME = 1_700_000_000_000;
const FLAGS = ['-Xmx256m', ...SHORT_LIVED, '-Dorg.slf4j.simpleLogger.showDateTime=true'];

const directory = makeTemporaryDirectory('mirror-maker');
const logFile = join(directory.path, 'mirror-maker.log');
let apache: Awaited<ReturnType<typeof sharedApacheKafka>>;
let ensemble: TestEnsemble;
let mirrorMaker: ChildProcess | undefined;

t.before(async () => {
  [apache, ensemble] = await Promise.all([sharedApacheKafka(), startTestEnsemble({ kafka: true })]);
});
t.after(async () => {
  if (mirrorMaker?.exitCode === null) {
    mirrorMaker.kill('SIGKILL');
    await once(mirrorMaker, 'exit');
  }
  await ensemble.close();
  directory.remove();
});

/** As the documentation has it; of two lines with the same name, the last one counts. */
function writeConfig(path: string): void {
  const page = readFileSync(fileURLToPath(new URL('../../../docs/apache-kafka.md', import.meta.url)), 'utf8');
  const [, documented = ''] = /```properties\n(clusters = [^`]*)```/.exec(page) ?? [];
  const internalTopics = ['offset-syncs.topic', 'checkpoints.topic', 'heartbeats.topic'];
  const stores = ['config.storage', 'offset.storage', 'status.storage'];
  const ours = {
    'here.bootstrap.servers': ensemble.kafka.bootstrapServers,
    'there.bootstrap.servers': apache.address,
    'sync.group.offsets.interval.seconds': 1,
    'emit.checkpoints.interval.seconds': 1,
    'offset.lag.max': 0,
    'replication.factor': 1,
    // Of 25 and 5 by default.
    'offset.storage.partitions': 1,
    'status.storage.partitions': 1,
    ...Object.fromEntries([...internalTopics, ...stores].map((name) => [`${name}.replication.factor`, 1])),
  };
  const lines = Object.entries(ours).map(([name, value]) => `${name} = ${value}\n`);
  writeFileSync(path, [documented, ...lines].join(''));
}

function startMirrorMaker(): ChildProcess {
  const configFile = join(directory.path, 'mirror-maker.properties');
  writeConfig(configFile);
  const log = openSync(logFile, 'a');
  const program = ['-cp', join(fetchMirrorMakerJars(), '*'), 'org.apache.kafka.connect.mirror.MirrorMaker', configFile];
  const child = spawn('java', [...FLAGS, ...program], { stdio: ['ignore', log, log] });
  closeSync(log);
  return child;
}

function clientOf(address: string): Kafka {
  return new Kafka({ brokers: address.split(','), logLevel: logLevel.NOTHING });
}

async function withAdmin<Result>(address: string, work: (admin: Admin) => Promise<Result>): Promise<Result> {
  const admin = clientOf(address).admin();
  await admin.connect();
  try {
    return await work(admin);
  } finally {
    await admin.disconnect();
  }
}

/** Everything in the topic, in the order of each partition. */
async function read(address: string, count: number): Promise<readonly string[]> {
  const consumer = clientOf(address).consumer({ groupId: `reader-${Math.random()}`, maxWaitTimeInMs: 100 });
  const seen: string[] = [];
  await consumer.connect();
  await consumer.subscribe({ topic: TOPIC, fromBeginning: true });
  await consumer.run({
    eachMessage: async ({ partition, message: { offset, key, value, headers, timestamp } }) => {
      const texts = Object.entries(headers ?? {}).map(([name, text]) => `${name}=${text}`);
      seen.push([partition, offset, key, value, timestamp, ...texts].join(' '));
    },
  });
  await eventually(() => seen.length >= count, { withinMs: 60_000 }).catch((cause: unknown) => {
    throw new Error(`${address} gives ${seen.length} records`, { cause });
  });
  await consumer.disconnect();
  return seen.sort();
}

const placesOf = (address: string): Promise<readonly string[]> =>
  withAdmin(address, async (admin) => {
    const [topic] = await admin.fetchOffsets({ groupId: GROUP, topics: [TOPIC] });
    return (topic?.partitions ?? []).map(({ partition, offset }) => `${partition}/${offset}`).sort();
  });

const retentionAt = (address: string): Promise<string | undefined> =>
  withAdmin(address, async (admin) => {
    const asked = { type: OF_TOPIC, name: TOPIC, configNames: ['retention.ms'] };
    const { resources } = await admin.describeConfigs({ resources: [asked], includeSynonyms: false });
    return resources[0]?.configEntries[0]?.configValue;
  });

t('a topic and the places of a group are the same on Apache Kafka', async () => {
  const here = ensemble.kafka.bootstrapServers;
  const messages = Array.from({ length: 20 }, (_, at) => {
    const headers = { ce_id: `${at}`, note: 'ü' };
    return { partition: at % 2, key: `key ${at}`, value: `order ${at}`, headers, timestamp: String(TIME + at) };
  });
  await withAdmin(here, async (admin) => {
    await admin.createTopics({ topics: [{ topic: TOPIC, numPartitions: 2 }] });
    const producer = clientOf(here).producer();
    await producer.connect();
    await producer.send({ topic: TOPIC, messages });
    await producer.disconnect();
    const partitions = [0, 1].map((partition) => ({ partition, offset: '10' }));
    await admin.setOffsets({ groupId: GROUP, topic: TOPIC, partitions });
  });
  mirrorMaker = startMirrorMaker();
  const isOver = async () => mirrorMaker?.exitCode !== null || (await placesOf(apache.address)).join() === '0/10,1/10';
  await eventually(isOver, { everyMs: 500 }).catch((cause: unknown) => {
    throw new Error(`the offsets have not come:\n${readFileSync(logFile, 'utf8').slice(-8000)}`, { cause });
  });
  assert.is(mirrorMaker.exitCode, null, readFileSync(logFile, 'utf8').slice(-8000));
  // By its own default, Apache Kafka would delete these records at once, as they are more than a week old.
  assert.is(await retentionAt(apache.address), '-1');
  assert.equal(await read(apache.address, messages.length), await read(here, messages.length));
});

t.run();
