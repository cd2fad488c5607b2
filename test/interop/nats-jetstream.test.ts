// timeout: 900s
/** examples/threadkeeper-plugin-nats-jetstream, installed from its tarball and named in an rc file, against a real `nats-server`. */

import { cpSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { eventually } from '../support/eventually.ts';
import { findFreePortRun } from '../support/free-ports.ts';
import { makeShop } from '../support/installed-shop.ts';
import { ADD_COMMANDS } from '../support/packages.ts';
import { commandFile, THIS_CHECKOUT } from '../support/releases.ts';
import { assert, suite } from '../support/suite.ts';
import { runThreadkeeper, startThreadkeeper, type ThreadkeeperProcess } from '../support/threadkeeper-process.ts';

const t = suite('interop/nats jetstream', { timeoutMs: 300_000 });

const NAME = 'threadkeeper-plugin-nats-jetstream';
const ROUNDS = 5;
const PER_ROUND = 2000;
const ALL = Array.from({ length: ROUNDS * PER_ROUND }, (_, index) => index);
const main = commandFile(THIS_CHECKOUT);
const { project, run, remove } = makeShop('app');

/** The example's local-server.js. */
interface LocalServer {
  start(): Promise<void>;
  stop(): Promise<void>;
  addStream(stream: string, ackWaitMs: number): Promise<object>;
  publish(stream: string, bodies: readonly string[]): Promise<void>;
  backlog(stream: string): Promise<{ unread: number; unacknowledged: number }>;
}

let broker: LocalServer;
let worker: ThreadkeeperProcess;

t.before(async () => {
  cpSync(join(THIS_CHECKOUT, 'examples', NAME), join(project, 'copy'), { recursive: true });
  writeFileSync(join(project, 'package.json'), '{ "private": true }');
  await run('npm', 'pack', './copy');
  // Its peer is this checkout, so npm must not fetch one.
  await run(...ADD_COMMANDS.npm, '--legacy-peer-deps', `./${NAME}-1.0.0.tgz`);
  symlinkSync(THIS_CHECKOUT, join(project, 'node_modules/threadkeeper'));
  const example = await import(pathToFileURL(join(project, 'copy/local-server.js')).href);
  broker = new example.LocalServer(join(project, 'nats'), await findFreePortRun(1));
  await broker.start();
});

t.after(async () => {
  await worker?.kill9();
  await broker?.stop();
  await remove();
});

/** Each stream gets a folder with an rc file. Its topic keeps duplicates, and small batches leave time to interrupt a round. */
async function configure(stream: string, ackWaitMs: number): Promise<void> {
  const options = { ...(await broker.addStream(stream, ackWaitMs)), batchMax: 50 };
  const config = {
    ensemble: { replicas: 1, clientPort: 0 },
    propagator: 'log',
    pipelines: [{ name: stream, topic: stream, generator: { use: NAME, options } }],
  };
  mkdirSync(join(project, stream));
  writeFileSync(join(project, stream, '.threadkeeperrc.json'), JSON.stringify(config));
}

async function startWorker(stream: string): Promise<void> {
  await worker?.kill9(); // that of a failed test
  worker = await startThreadkeeper([], { cwd: join(project, stream), main });
}

/** Resolves once a new worker has begun to read the round's messages. */
async function beginRound(stream: string, round: number): Promise<void> {
  await broker.publish(stream, ALL.slice(round * PER_ROUND, (round + 1) * PER_ROUND).map(String));
  await startWorker(stream);
  await eventually(async () => (await broker.backlog(stream)).unread < PER_ROUND * 0.9);
}

/** Lets a last worker read the rest. @returns the topic's events, in the order of their data */
async function finish(stream: string): Promise<{ id: string; data: number }[]> {
  await startWorker(stream);
  const isEmpty = async () => Object.values(await broker.backlog(stream)).every((count) => count === 0);
  await eventually(isEmpty, { everyMs: 200 });
  const words = ['events', 'tail', stream, '--from', 'start', '--json', '--pid', String(worker.pid)];
  const tail = await runThreadkeeper(words, { main });
  assert.is(tail.exitCode, 0, tail.stderr);
  assert.is(await worker.signal('SIGTERM'), 0, worker.stderr);
  const lines = tail.stdout.trim().split('\n');
  return lines.map((line) => JSON.parse(line).event).sort((a, b) => a.data - b.data);
}

t('it passes the checks of generators', async () => {
  assert.match(await run('npm', 'test', '--prefix', 'copy'), /pass 9\n/);
});

t('it loses none of 10,000 messages through kills, and a restart of the broker', async () => {
  await configure('kills', 2000);
  for (let round = 0; round < ROUNDS; round += 1) {
    await beginRound('kills', round);
    if (round === 2) {
      await broker.stop();
      await eventually(() => worker.stderr.includes('is failing'));
      await broker.start();
      await eventually(async () => (await broker.backlog('kills')).unread === 0, { everyMs: 200 });
    }
    await worker.kill9();
  }
  const events = await finish('kills');
  assert.equal([...new Set(events.map(({ data }) => data))], ALL);
  assert.is(new Set(events.map(({ id }) => id)).size, ALL.length, 'a duplicate has the id of its original');
});

t('it repeats none of 10,000 messages through orderly stops', async () => {
  await configure('stops', 3_600_000);
  for (let round = 0; round < ROUNDS; round += 1) {
    await beginRound('stops', round);
    assert.is(await worker.signal('SIGTERM'), 0, worker.stderr);
    assert.is((await broker.backlog('stops')).unacknowledged, 0, 'the broker would deliver these again');
  }
  assert.equal(
    (await finish('stops')).map(({ data }) => data),
    ALL,
  );
});

t.run();
