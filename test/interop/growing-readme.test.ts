// timeout: 600s
/**
 * The move of docs/apache-kafka.md word for word, with the README's files, on Apache Kafka and ZooKeeper. Only addresses and paths are replaced, and
 * the checkout's packages stand in for `npm install`. A machine is a folder with its own sockets. growing.test.ts takes the optional step.
 */

import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { CloudEvent } from '../../core/events/envelope/envelope.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { type ApacheKafka, startApacheKafka } from '../support/apache-kafka.ts';
import { type ApacheEnsemble, startApacheZooKeeper } from '../support/apache-zookeeper.ts';
import { eventually } from '../support/eventually.ts';
import { blocksUnder, makePageProject, readPage } from '../support/page-files.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('interop/growing the README', { timeoutMs: 400_000 });

const PATIENCE = { withinMs: 180_000, everyMs: 300 };
const OTHERS = Array.from({ length: 30 }, (_, at) => `customer-${at}`);
const RC = '.threadkeeperrc.json';
/** The README's pipeline, and a window that stays open through the move. */
const CONFIG = {
  topics: { receipts: {}, days: {} },
  pipelines: [
    { name: 'totals', topic: 'sales', generator: './till.mjs', handler: './totals.mjs' },
    { name: 'daily', topic: 'sales', operators: [{ use: 'window', options: { days: {} } }], to: 'days' },
  ],
};
const files = new Map([...readPage('README.md').files, [RC, JSON.stringify(CONFIG)]]);
const blocks = ['node main.mjs\n', ...blocksUnder('docs/apache-kafka.md', 'Move to Kafka')];
const replaced = new Map<string | RegExp, string>([[/^npm install .*/gm, '']]);
const machines = Array.from({ length: 3 }, () => makePageProject({ text: '', files }));
const [first = '', second = ''] = machines.map(({ path }) => path);
const children = new Set<ChildProcess>();
let output = '';
let kafka: ApacheKafka;
let zookeeper: ApacheEnsemble;

const nextBlock = (): string =>
  [...replaced].reduce((code, [from, to]) => code.replaceAll(from, to), blocks.shift() ?? '');
const total = (): number => Math.max(0, ...Array.from(output.matchAll(/^total (\d+)$/gm), ([, sum]) => Number(sum)));

function type(cwd: string, lines: string) {
  const child = spawn('sh', ['-ec', lines], { cwd, env: { ...process.env, TMPDIR: cwd }, detached: true });
  const typed = { text: '', closed: once(child, 'close').finally(() => children.delete(child)) };
  children.add(child);
  for (const stream of [child.stdout, child.stderr])
    stream.on('data', (text) => {
      typed.text += text;
      output += text;
    });
  return typed;
}

async function run(cwd: string, lines: string): Promise<string> {
  const typed = type(cwd, lines);
  assert.is((await typed.closed)[0], 0, `${typed.text}\n${output}`);
  return typed.text;
}

async function endAll(signal: NodeJS.Signals): Promise<void> {
  const closed = Array.from(children, (child) => once(child, 'close'));
  for (const { pid } of children) process.kill(-Number(pid), signal);
  await Promise.all(closed);
}

async function untilMoreSales(): Promise<void> {
  const before = total();
  await eventually(() => total() >= before + 15, PATIENCE).catch(() => assert.unreachable(output));
}

async function eventsIn({ pipelines }: Runtime, topic: string): Promise<CloudEvent[]> {
  const all: CloudEvent[] = [];
  for await (const events of pipelines.services.topics.named(topic).propagator.scan(new AbortController().signal))
    all.push(...events);
  return all;
}

/** One key would leave most partitions without state. A web process sells to more, before, during and after the action. */
async function besideOtherKeys<Result>(act: () => Promise<Result>): Promise<Result> {
  const config = JSON.parse(readFileSync(join(second, RC), 'utf8'));
  const web = await start({ cwd: second, config, pipelines: false, log() {} });
  const sell = async (): Promise<void> => {
    await web.publish(
      'sales',
      OTHERS.map((partitionkey) => ({ type: 'sale', partitionkey, data: 5 })),
    );
    await pause(500);
  };
  try {
    await sell();
    let isOver = false;
    const acting = act().finally(() => (isOver = true));
    acting.catch(() => {}); // it is returned
    while (!isOver) await sell();
    await sell();
    return await acting;
  } finally {
    await web.stop();
  }
}

t.before(() => {
  const { bin } = JSON.parse(readFileSync(resolve(import.meta.dirname, '../../../package.json'), 'utf8'));
  for (const { path } of machines) {
    mkdirSync(join(path, 'node_modules/.bin'));
    symlinkSync(join('../threadkeeper', bin.threadkeeper), join(path, 'node_modules/.bin/threadkeeper'));
  }
});

t.after(async () => {
  await endAll('SIGKILL');
  await Promise.all([kafka?.stop(), zookeeper?.stop()]);
  for (const machine of machines) machine.remove();
});

t('one process adds up the sales, with an open window', async () => {
  type(first, nextBlock());
  await untilMoreSales();
  assert.match(await run(first, 'npx threadkeeper events state daily ada'), 'open window');
});

t('three processes on Apache Kafka and ZooKeeper continue', async () => {
  kafka = await startApacheKafka();
  replaced.set('kafka-1:9092', kafka.address);
  await run(first, nextBlock());
  await endAll('SIGTERM');
  const dataDir = join(second, 'zookeeper');
  mkdirSync(dataDir);
  await run(first, nextBlock().replace('/var/lib/zookeeper', dataDir));
  zookeeper = await startApacheZooKeeper({ serverCount: 1, dataDirs: [dataDir] });
  replaced.set('zk1:2181,zk2:2181,zk3:2181', zookeeper.connectString);
  const config = JSON.stringify({ ...JSON.parse(files.get(RC) ?? ''), ...JSON.parse(nextBlock()) });
  for (const { path } of machines) writeFileSync(join(path, RC), config);
  const command = nextBlock();
  const fleet = machines.map(({ path }) => type(path, command));
  await eventually(() => fleet.every(({ text }) => /^total /m.test(text)), PATIENCE);
  await untilMoreSales();
});

t('after more partitions and the split, the total and the window have each sale once', async () => {
  assert.match(await besideOtherKeys(() => run(second, nextBlock())), 'sales has 12 partitions');
  assert.equal(blocks, []);
  await untilMoreSales();
  await endAll('SIGTERM');
  // Without the till, the sales can be counted.
  const config = JSON.parse(readFileSync(join(second, RC), 'utf8').replace('"generator":"./till.mjs",', ''));
  const runtime = await start({ cwd: second, config, log() {} });
  try {
    await runtime.catchUp('totals');
    await runtime.advanceTime('daily', '2100-01-01T00:00:00Z');
    const sales = await eventsIn(runtime, 'sales');
    // Midnight may have begun a second window.
    const counts = new Map<string, number>();
    for (const { partitionkey, time = '' } of sales) {
      const window = `${partitionkey} ${time.slice(0, 10)}`;
      counts.set(window, (counts.get(window) ?? 0) + 1);
    }
    await eventually(async () => (await eventsIn(runtime, 'days')).length >= counts.size);
    const days = (await eventsIn(runtime, 'days')).map(({ data }) => data as Record<'key' | 'start' | 'count', string>);
    assert.equal(
      days.map((day) => `${day.key} ${day.start.slice(0, 10)} ${day.count}`).sort(),
      Array.from(counts, (entry) => entry.join(' ')).sort(),
    );
    for (const key of ['ada', ...OTHERS])
      assert.is(await runtime.stateOf('totals', key), 5 * sales.filter((one) => one.partitionkey === key).length);
  } finally {
    await runtime.stop();
  }
  assert.not.match(output, /discards events|are in partitions|has missed/);
});

t.run();
