/** Counts what the processes of an app ask of Apache Kafka and ZooKeeper, beside another checkout. */

import { type ChildProcess, spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { startApacheKafka } from '../support/apache-kafka.ts';
import { fourLetterWord, startApacheZooKeeper } from '../support/apache-zookeeper.ts';
import { eventually } from '../support/eventually.ts';
import { conditions, showConditions } from './conditions.ts';
import type { BenchOptions } from './options.ts';
import { recordSection } from './record.ts';
import { markdownTable } from './spread.ts';

const [TYPES, PARTITIONS, PROCESSES, JOBS, GETS] = [30, 6, 4, 200, 15];
/** A store of keys reads its topic when it saves, 5 s after a change. */
const SETTLE_MS = 7000;
const IDLE_MS = 10_000;
const FAR = { roundTripMs: 50, jobs: 300, perSecond: 30 };
const PATIENCE = { withinMs: 300_000, everyMs: 1000 };

const METHOD = `One broker, one ZooKeeper server, and ${PARTITIONS} partitions for each job type. One process with ${TYPES} job types runs a job of each, and then counts its sockets and, for ${IDLE_MS / 1000} s, its requests. A process with one job type counts the bytes for ${JOBS} jobs with results of 10 KB, without and with a caller that waits for another job. Then ${PROCESSES} processes share that type, and each gets a running job ${GETS} times. The writes are the median growth of ZooKeeper's zxid during a call, in the process where that is highest. For the slow round trip, the process with ${TYPES} types gets each response of the broker ${FAR.roundTripMs} ms late. It starts ${FAR.jobs} jobs at ${FAR.perSecond} per second, first of one type and then of all in turn. The times are medians, from the call of \`start\` to that of \`run\`.`;

/** It runs in a checkout's folder, where `threadkeeper` is that checkout. */
const APP = `import { subscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { defineApp } from 'threadkeeper';
import { defineJob, runsOf } from 'threadkeeper/workflow';
const { types, config } = JSON.parse(process.argv[1]);
const port = Number(config.propagator.options.brokers.split(':')[1]);
const sockets = [];
const waits = [];
let [requests, ran, isFar] = [0, 0, false];
subscribe('net.client.socket', ({ socket }) => socket.once('connect', () => {
  if (socket.remotePort !== port) return;
  sockets.push(socket);
  // The client writes each request in one piece.
  const write = socket.write.bind(socket);
  socket.write = (...all) => (requests++, write(...all));
  const push = socket.push.bind(socket);
  socket.push = (chunk) => (isFar ? (setTimeout(push, ${FAR.roundTripMs}, chunk), true) : push(chunk));
}));
const run = async ({ data }, { signal }) => {
  if (typeof data === 'number') waits.push(performance.now() - data);
  if (data === 'endless') await once(signal, 'abort');
  ran += 1;
  return data === 'large' ? 'x'.repeat(10_000) : process.pid;
};
const handlers = Array.from({ length: types }, (_, type) => defineJob({ name: 'job-' + type, run }));
const app = defineApp({ handlers, config, log() {} });
const queues = handlers.map((job) => runsOf(app, job));
const [first] = queues;
const runOne = async (queue) => await queue.result((await queue.start('small')).key, { timeoutMs: 300_000 });
const sum = (of) => sockets.reduce((all, socket) => all + of(socket), 0);
async function medianWaitMs(used) {
  isFar = true;
  const startOne = (job) => queues[job % used].start(performance.now());
  await Promise.all(Array.from({ length: ${FAR.jobs} }, (_, job) => sleep((1000 * job) / ${FAR.perSecond}, job).then(startOne)));
  while (waits.length < ${FAR.jobs}) await sleep(200);
  return waits.splice(0).sort((one, other) => one - other)[${FAR.jobs >> 1}];
}
const calls = {
  waitOfOne: () => medianWaitMs(1),
  waitOfAll: () => medianWaitMs(types),
  runEach: async () => (await Promise.all(queues.map(runOne))).length,
  workers: async () => new Set(await Promise.all(Array.from({ length: 40 }, () => runOne(first)))).size,
  connections: () => sum((socket) => Number(!socket.destroyed)),
  requests: () => requests,
  async bytesForJob() {
    const [before, wanted] = [sum((socket) => socket.bytesRead), ran + ${JOBS}];
    await Promise.all(Array.from({ length: ${JOBS} }, () => first.start('large')));
    while (ran < wanted || (await first.counts()).done < wanted) await sleep(200);
    await sleep(1000);
    return (sum((socket) => socket.bytesRead) - before) / ${JOBS};
  },
  async wait() {
    const { key } = await first.start('small', { delayMs: 86_400_000 });
    first.result(key, { timeoutMs: 3_600_000 }).catch(() => {});
  },
  startEndless: async () => void (await first.start('endless', { key: 'endless' })),
  isRunning: async () => Number((await first.get('endless')).phase === 'running'),
};
process.on('disconnect', () => process.exit());
process.on('message', async (name) => {
  await app.start();
  process.send((await calls[name]()) ?? 0);
});`;

type Counts = Readonly<Record<string, number>>;
type Call = (name: string) => Promise<number>;

interface Site {
  readonly checkout: string;
  readonly directory: string;
  readonly brokers: string;
  readonly zooKeeperPort: number;
}

export async function kafkaCostBench({ directory, baseline, record }: BenchOptions): Promise<void> {
  const taken = conditions(directory);
  const checkouts = new Map([['ours', resolve(import.meta.dirname, '../../..')]]);
  if (baseline !== undefined) checkouts.set('baseline', resolve(baseline));
  const sides: Counts[] = [];
  const broker = await startApacheKafka();
  const zooKeeper = await startApacheZooKeeper();
  try {
    for (const checkout of checkouts.values()) {
      const zooKeeperPort = zooKeeper.servers[0]?.clientPort ?? 0;
      const site = { checkout, directory, brokers: broker.address, zooKeeperPort };
      const work = await withApp(site, 1, (add) => countWork(add, site));
      sides.push({ ...(await withApp(site, TYPES, countManyTypes)), ...work });
    }
  } finally {
    await Promise.all([broker.stop(), zooKeeper.stop()]);
  }
  const show = (count = 0): string => String(Number(count.toPrecision(3)));
  const rows = Object.keys(sides[0] ?? {}).map((title) => [title, ...sides.map((counts) => show(counts[title]))]);
  const table = markdownTable([['count', ...checkouts.keys()], ...rows]);
  const text = ['## What a process costs on Apache Kafka', showConditions(taken), METHOD, table].join('\n\n');
  process.stdout.write(`${text}\n`);
  if (record) recordSection('kafka-cost', text);
}

async function countManyTypes(addProcess: () => Call): Promise<Counts> {
  const call = addProcess();
  await call('runEach');
  return { ...(await countIdle(call)), ...(await timeFarBroker(call)) };
}

async function timeFarBroker(call: Call): Promise<Counts> {
  const [oneMs, allMs, busy] = [await call('waitOfOne'), await call('waitOfAll'), await call('connections')];
  await sleep(SETTLE_MS + IDLE_MS);
  return {
    [`ms until a job of one type begins, with a round trip of ${FAR.roundTripMs} ms`]: oneMs,
    [`the same with ${TYPES} types, as a multiple`]: allMs / oneMs,
    'connections during those jobs': busy,
    'connections at rest after them': await call('connections'),
  };
}

async function countIdle(call: Call): Promise<Counts> {
  await sleep(SETTLE_MS);
  const [before, fromMs] = [await call('requests'), performance.now()];
  await sleep(IDLE_MS);
  const perSecond = (1000 * ((await call('requests')) - before)) / (performance.now() - fromMs);
  return {
    'connections of one process': await call('connections'),
    'requests per second of an idle process': perSecond,
  };
}

async function countWork(addProcess: () => Call, site: Site): Promise<Counts> {
  const call = addProcess();
  await call('runEach');
  const alone = await call('bytesForJob');
  await call('wait');
  const awaited = await call('bytesForJob');
  const all = [call, ...Array.from({ length: PROCESSES - 1 }, addProcess)];
  await Promise.all(all.map((one) => one('runEach')));
  await eventually(async () => (await call('workers')) === PROCESSES, PATIENCE);
  await call('startEndless');
  await eventually(() => call('isRunning'), PATIENCE);
  const writes: number[] = [];
  for (const one of all) writes.push(await writesForGet(one, site));
  return {
    'KB read for a job': alone / 1000,
    'the same while a caller waits, as a multiple': awaited / alone,
    [`ZooKeeper writes for a \`get\`, with ${PROCESSES} processes`]: Math.max(...writes),
  };
}

/** The median leaves out the periodic writes of the processes. */
async function writesForGet(call: Call, { zooKeeperPort }: Site): Promise<number> {
  const zxid = async () => Number(/Zxid: (\w+)/.exec(await fourLetterWord(zooKeeperPort, 'srvr'))?.[1]);
  const writes: number[] = [];
  while (writes.length < GETS) {
    const before = await zxid();
    if ((await call('isRunning')) !== 1) throw new Error('the job has stopped running');
    // A caller removes its znodes after the call has returned.
    await sleep(100);
    writes.push((await zxid()) - before);
  }
  return writes.sort((one, other) => one - other)[GETS >> 1] ?? Number.NaN;
}

async function withApp(site: Site, types: number, count: (addProcess: () => Call) => Promise<Counts>): Promise<Counts> {
  const [id, stores] = [randomUUID(), mkdtempSync(join(site.directory, 'kafka-cost-'))];
  const propagator = { use: 'kafka', options: { brokers: site.brokers, prefix: `${id}.`, partitions: PARTITIONS } };
  const children = new Map<ChildProcess, Promise<unknown>>();
  const addProcess = (): Call => {
    const name = `process-${children.size}`;
    const ensemble = { connect: `127.0.0.1:${site.zooKeeperPort}/${id}`, name, storeDir: resolve(stores, name) };
    const args = ['--input-type=module', '-e', APP, JSON.stringify({ types, config: { ensemble, propagator } })];
    const child = spawn(process.execPath, args, { cwd: site.checkout, stdio: ['ignore', 'inherit', 'inherit', 'ipc'] });
    const ended = once(child, 'exit').then(() => null);
    children.set(child, ended);
    return async (call) => {
      child.send(call);
      const response = await Promise.race([once(child, 'message'), ended]);
      if (response === null) throw new Error(`${name} has ended in ${call}`);
      return response[0];
    };
  };
  try {
    return await count(addProcess);
  } finally {
    for (const child of children.keys()) child.kill('SIGKILL');
    await Promise.all(children.values());
    rmSync(stores, { recursive: true, force: true });
  }
}
