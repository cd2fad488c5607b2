/** What a user sees of damaged partitions: in `verify`, the log, `status`, the metrics, `events tail` and a Kafka client. */

import { cpSync, readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Kafka, logLevel } from 'kafkajs';
import { start } from '../../runtime/app/index.ts';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper, startThreadkeeper } from '../support/threadkeeper-process.ts';

const t = suite('programs/damaged partitions');
const directory = makeTemporaryDirectory('damaged-partitions');
const cwd = directory.path;
const at = (path: string): string => join(cwd, path);
const SEGMENT = '00000000000000000000.log';
const orders = { name: 'orders', topic: 'orders', propagator: { use: 'log', options: { partitions: 2 } } };
const audit = { name: 'audit', topic: 'audit', propagator: { use: 'log' } };

t.before(async () => {
  const ensemble = { clientPort: 0, dataDir: at('whole') };
  const runtime = await start({ config: { ensemble, pipelines: [orders, audit] }, log: () => undefined });
  try {
    for (const topic of ['orders', 'audit']) {
      for (let n = 0; n < 10; n++) await runtime.publish(topic, [{ type: 'test', id: `${topic}-${n}`, data: n }]);
    }
  } finally {
    await runtime.close();
  }
});
t.before.each(() => {
  rmSync(at('data'), { recursive: true, force: true });
  cpSync(at('whole'), at('data'), { recursive: true });
});
t.after(() => directory.remove());

/** @param position  negative: from the end */
function flip(path: string, position: number): void {
  const bytes = readFileSync(at(path));
  const index = position < 0 ? bytes.length + position : position;
  bytes[index] = bytes[index] === 65 ? 66 : 65;
  writeFileSync(at(path), bytes);
}

function contentOf(folder: string): string[] {
  const paths = readdirSync(at(folder), { recursive: true, encoding: 'utf8' }).map((name) => join(at(folder), name));
  return paths.sort().map((path) => `${path} ${statSync(path).size} ${statSync(path).mtimeMs}`);
}

t('verify finds nothing in a whole directory, shows progress, and refuses what is no data directory', async () => {
  const { exitCode, stdout, stderr } = await runThreadkeeper(['verify', 'data'], { cwd });
  assert.is(exitCode, 0, stdout);
  assert.match(stdout, /^\d+ files, [\d.]+ MiB: no damage\n$/);
  assert.match(stderr, /^checked [\d.]+ of [\d.]+ MiB\n/);
  const refused = await runThreadkeeper(['verify', 'data/events'], { cwd });
  assert.is(refused.exitCode, 2);
  assert.match(refused.stderr, 'has version-2');
});

t('verify names each damaged file of topics and replicas with what to do, and changes nothing', async () => {
  flip('data/events/orders/0/partition.metadata', -8);
  flip(`data/events/audit/0/${SEGMENT}`, 100);
  rmSync(at(`data/events/orders/1/${SEGMENT}`));
  const log = readdirSync(at('data/2/version-2')).find((name) => name.startsWith('log.'));
  flip(`data/2/version-2/${log}`, 50);
  const before = contentOf('data');
  const { exitCode, stdout } = await runThreadkeeper(['verify', 'data'], { cwd });
  assert.is(exitCode, 1);
  assert.match(stdout, /2\/version-2\/log\.\w+\n.*checksum.*\n +start as it is: the replica gets the history/);
  assert.match(stdout, /audit\/0\/0+\.log\n +it is damaged at byte 0: .*offsets 0 to 0 are lost\n +restore/);
  assert.match(stdout, /orders\/0\/partition\.metadata\n.*does not open\n.*remove this file/);
  assert.match(stdout, /orders\/1\/0+\.log\n +it is missing; offsets 0 to 4 are lost/);
  assert.match(stdout, /: 4 damaged\n$/);
  assert.equal(contentOf('data'), before);
});

t('a partition that does not open stops only itself, is named everywhere, and continues once it is fixed', async () => {
  flip('data/events/orders/0/partition.metadata', -8);
  flip(`data/events/audit/0/${SEGMENT}`, -5);
  const handler = { use: 'file', options: { file: 'handled' }, threads: 0 };
  const ensemble = { clientPort: 0, replicas: 3, dataDir: 'data', kafkaPort: 0, metricsPort: 0 };
  writeFileSync(at('config.json'), JSON.stringify({ ensemble, pipelines: [{ ...orders, handler }, audit] }));
  writeFileSync(at('handled'), '');
  const handled = (): number => readFileSync(at('handled'), 'utf8').split('\n').length - 1;
  const run = await startThreadkeeper(['config.json'], { cwd });
  const ask = (...args: string[]) => runThreadkeeper([...args, '--client-port', String(run.clientPorts[0])], { cwd });
  try {
    await eventually(() => handled() === 5);
    assert.is(await readByKafka(Number(/ kafkaPorts=(\d+)/.exec(run.stdout)?.[1]), 10), 9);
    const { stdout } = await ask('status');
    assert.match(stdout, /^orders: orders\/0 is stopped: .*remove its partition\.metadata/m);
    assert.match(stdout, /^audit\/0 is damaged: .*offsets 9 to 9 are lost$/m);
    const [{ metricsPort }] = JSON.parse((await ask('status', '--json')).stdout).replicas;
    const metrics = await (await fetch(`http://127.0.0.1:${metricsPort}/metrics`)).text();
    assert.match(metrics, 'threadkeeper_event_log_partition_stopped{topic="orders",partition="0"} 1');
    assert.match(metrics, 'threadkeeper_event_log_partition_lost_offsets{topic="audit",partition="0"} 1');
    const tail = await ask('events', 'tail', 'orders', '--from', 'start', '--json');
    assert.is(tail.stdout.trim().split('\n').length, 5);
    assert.match(tail.stderr, 'orders/0 is stopped');
    assert.match((await runThreadkeeper(['verify', 'data'], { cwd })).stderr, 'verify a backup');
    rmSync(at('data/events/orders/0/partition.metadata'));
    await eventually(() => handled() === 10);
    const log = `${run.stdout}${run.stderr}`;
    assert.is(log.match(/orders\/0 cannot be opened/g)?.length, 1);
    assert.is(log.match(/offsets 9 to 9 are lost/g)?.length, 1);
  } finally {
    await run.kill9();
  }
});

t('a removed folder of a partition or a topic is damage: verify names it, and the partition stops', async () => {
  rmSync(at('data/events/orders/1'), { recursive: true });
  rmSync(at('data/events/audit'), { recursive: true });
  const { exitCode, stdout } = await runThreadkeeper(['verify', 'data'], { cwd });
  assert.is(exitCode, 1);
  assert.match(stdout, /orders\/1\n +the folder is missing.*\n +put it back/);
  assert.match(stdout, /audit\/0\n +the folder is missing/);
  const ensemble = { clientPort: 0, dataDir: at('data') };
  const runtime = await start({ config: { ensemble, pipelines: [orders, audit] }, log: () => undefined });
  try {
    const damaged = async () => (await runtime.status()).damaged ?? [];
    const names = (await damaged()).map(({ topic, partition }) => `${topic}/${partition}`);
    assert.equal(names.sort(), ['audit/0', 'orders/1']);
    assert.match((await damaged())[0]?.stoppedFor ?? '', /the folder is missing.* remove .*@partitions/);
    cpSync(at('whole/events/orders/1'), at('data/back'), { recursive: true });
    renameSync(at('data/back'), at('data/events/orders/1'));
    rmSync(at('data/events/@partitions/audit/0'));
    await eventually(async () => (await damaged()).length === 0);
    const log = await runtime.eventLog();
    const endOf = async (topic: string, partition: number) =>
      await (await log.reader(topic)).offsetAt(partition, 'end');
    assert.equal([await endOf('orders', 1), await endOf('audit', 0)], [5, 0]);
  } finally {
    await runtime.close();
  }
});

/** Reads `audit` until the group's offset has reached the end. @returns the number of records */
async function readByKafka(port: number, end: number): Promise<number> {
  const kafka = new Kafka({ brokers: [`127.0.0.1:${port}`], logLevel: logLevel.NOTHING, connectionTimeout: 30_000 });
  const consumer = kafka.consumer({ groupId: 'reader', maxWaitTimeInMs: 100 });
  let [count, position] = [0, 0];
  consumer.on(consumer.events.END_BATCH_PROCESS, ({ payload }) => {
    position = Number(payload.lastOffset) + 1;
  });
  try {
    await consumer.subscribe({ topic: 'audit', fromBeginning: true });
    await consumer.run({
      eachMessage: async () => {
        count += 1;
      },
    });
    await eventually(() => position === end);
    return count;
  } finally {
    await consumer.disconnect();
  }
}

t.run();
