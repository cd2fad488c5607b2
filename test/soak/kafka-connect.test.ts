// timeout: 600s
/**
 * Kafka Connect in distributed mode goes on after a restart of ours. A worker whose group was forgotten would stop its tasks for five
 * minutes. `node dist/test/soak/kafka-connect.test.js` prints how long the records paused.
 */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { fetchKafkaJars } from '../support/apache-kafka.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePortRun } from '../support/free-ports.ts';
import { SHORT_LIVED } from '../support/java-flags.ts';
import { suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { startThreadkeeper, type ThreadkeeperProcess } from '../support/threadkeeper-process.ts';

const t = suite('soak/kafka-connect', { timeoutMs: 500_000 });

const CONNECTOR = fileURLToPath(new URL('../../../test/soak/kafka-connect/CountingConnector.java', import.meta.url));
const REPLICAS = 3;
/** Twenty seconds of them: twice the worker's session timeout, so that a lost membership would show. */
const RECORDS = 200;

const directory = makeTemporaryDirectory('kafka-connect');
let server: ThreadkeeperProcess | undefined;
let worker: ChildProcess | undefined;
let workerLog = '';
let taskStarts = 0;
const storedAtMs: number[] = [];

t.after(async () => {
  if (worker?.kill('SIGKILL') === true) await once(worker, 'close');
  await server?.kill9();
  directory.remove();
});

function writeWorkerConfig(kafkaPort: number, restPort: number): string {
  const lines = [
    `bootstrap.servers=127.0.0.1:${kafkaPort}`,
    'group.id=connect',
    `listeners=http://127.0.0.1:${restPort}`,
    'plugin.discovery=service_load',
    ...['key', 'value'].map((part) => `${part}.converter=org.apache.kafka.connect.storage.StringConverter`),
    ...['config', 'offset', 'status'].map((store) => `${store}.storage.topic=connect-${store}`),
  ];
  const file = join(directory.path, 'worker.properties');
  writeFileSync(file, lines.join('\n'));
  return file;
}

function startWorker(configFile: string): void {
  const classPath = [join(fetchKafkaJars(), '*'), directory.path].join(delimiter);
  execFileSync('javac', ['-proc:none', '-cp', classPath, '-d', directory.path, CONNECTOR]);
  const flags = ['-Xmx256m', ...SHORT_LIVED, '-Dorg.slf4j.simpleLogger.defaultLogLevel=error', '-cp', classPath];
  const child = spawn('java', [...flags, 'org.apache.kafka.connect.cli.ConnectDistributed', configFile]);
  worker = child;
  child.stderr.setEncoding('utf8').on('data', (text: string) => (workerLog += text));
  createInterface(child.stdout).on('line', (line) => {
    if (line === 'task started') taskStarts += 1;
    if (line.startsWith('stored ')) storedAtMs.push(performance.now());
  });
}

async function addConnector(restPort: number, name: string): Promise<boolean> {
  const response = await fetch(`http://127.0.0.1:${restPort}/connectors/${name}/config`, {
    method: 'PUT',
    headers: { 'content-type': 'application/json', connection: 'close' },
    body: JSON.stringify({ 'connector.class': 'CountingConnector' }),
  });
  const text = await response.text();
  if (!response.ok) throw new Error(text);
  return true;
}

async function until(isTrue: () => boolean | Promise<boolean>): Promise<void> {
  await eventually(isTrue, { everyMs: 250 }).catch((cause: unknown) => {
    throw new Error(`the worker does not go on:\n${workerLog.slice(-4000)}`, { cause });
  });
}

/** From now until `RECORDS` more are stored. */
async function longestPauseMs(): Promise<number> {
  const [startMs, before] = [performance.now(), storedAtMs.length];
  await until(() => storedAtMs.length >= before + RECORDS);
  const times = storedAtMs.slice(before);
  return Math.max(...times.map((atMs, index) => atMs - (times[index - 1] ?? startMs)));
}

t('a worker resumes after a stop and a kill of the process, and takes new connectors afterwards', async () => {
  const kafkaPort = await findFreePortRun(REPLICAS + 1);
  const restPort = kafkaPort + REPLICAS;
  const ensemble = {
    replicas: REPLICAS,
    host: '127.0.0.1',
    clientPort: 0,
    kafkaPort,
    dataDir: join(directory.path, 'data'),
  };
  const configFile = join(directory.path, 'threadkeeper.json');
  writeFileSync(configFile, JSON.stringify({ ensemble }));
  server = await startThreadkeeper([configFile], { cwd: directory.path });
  startWorker(writeWorkerConfig(kafkaPort, restPort));
  await until(() => addConnector(restPort, 'first'));
  await until(() => storedAtMs.length > 0);
  for (const signal of ['SIGTERM', 'SIGKILL'] as const) {
    await server.signal(signal);
    server = await startThreadkeeper([configFile], { cwd: directory.path });
    console.log(`after ${signal} and a start, records paused for at most ${Math.round(await longestPauseMs())} ms`);
  }
  // A worker restarts its tasks if it has had no coordinator for three seconds, so their count depends on the machine.
  const before = taskStarts;
  await until(() => addConnector(restPort, 'second'));
  await until(() => taskStarts > before);
});

t.run();
