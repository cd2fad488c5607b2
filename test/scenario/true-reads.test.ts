/** Reads and cancels behind a backlog that no worker has read, in each role and over `kafka`. `JOBS=100000` sets its size, and prints the times. */

import { join } from 'node:path';
import { partitionOfKey } from '../../core/events/envelope/partitioner.ts';
import { defineJob, type RunChange, type RunsHandle, runsOf } from '../../plugins/workflow/index.ts';
import { type App, defineApp } from '../../runtime/app/index.ts';
import { collect } from '../support/collect.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { unchecked } from '../support/unchecked.ts';

const JOBS = Number(process.env.JOBS ?? 2000);
const t = suite('scenario/true reads', { timeoutMs: 240_000 + 5 * JOBS });

const range = <Item>(length: number, itemOf: (n: number) => Item): Item[] =>
  Array.from({ length }, (_, n) => itemOf(n));

let ran: unknown[];
let gate: Promise<void>;
let openGate: () => void;
const closers: (() => unknown)[] = [];
t.before.each(() => {
  ran = [];
  gate = new Promise((resolve) => (openGate = resolve));
});
t.after.each(async () => {
  openGate();
  for (const close of closers.splice(0).reverse()) await close();
});

const jobOf = (worker: string) =>
  defineJob({
    name: 'job',
    concurrency: 1,
    async run({ data }) {
      ran.push(data);
      if (data === 'slow') await gate;
      return worker;
    },
  });

function appOf(name: string, options: object): App {
  const app = defineApp({ handlers: [jobOf(name)], env: {}, signals: false, log() {}, ...options });
  closers.push(() => app.stop());
  return app;
}

function temporaryPath(): string {
  const directory = makeTemporaryDirectory('true-reads');
  closers.push(directory.remove);
  return directory.path;
}

/** The jobs are delayed, so that none of them runs. */
async function addBacklog(app: Pick<App, 'publish'>, count = JOBS): Promise<void> {
  const eventOf = (n: number) => ({ type: 'start', partitionkey: `bulk/${n}`, workflowdelayms: '86400000' });
  for (let from = 0; from < count; from += 1000)
    await app.publish(
      'job',
      range(Math.min(1000, count - from), (n) => eventOf(from + n)),
    );
}

async function timed<Result>(what: string, call: () => Promise<Result>): Promise<Result> {
  const sinceMs = performance.now();
  const result = await call();
  if (process.env.JOBS !== undefined) console.log(`${what}: ${Math.round(performance.now() - sinceMs)} ms`);
  return result;
}

async function assertTrue(jobs: RunsHandle, key: string): Promise<void> {
  await jobs.start('unwanted', { key });
  for (const what of ['first get', 'next get']) assert.is((await timed(what, () => jobs.get(key)))?.phase, 'waiting');
  await timed('cancel', () => jobs.cancel(key));
  assert.is((await timed('get', () => jobs.get(key)))?.phase, 'cancelled');
  await assert.rejects(jobs.result(key, { timeoutMs: 60_000 }), /is cancelled/);
}

for (const role of ['owner', 'remote'])
  t(`in the role ${role}, get, cancel and result of the newest job are right behind a backlog`, async () => {
    const [port = 0] = await findFreePorts(1);
    const worker = appOf('worker', {
      cwd: temporaryPath(),
      config: { ensemble: { ui: { port, password: 'secret' } } },
    });
    await worker.pause('job');
    const remote = { url: `http://127.0.0.1:${port}`, password: 'secret' };
    const app = role === 'owner' ? worker : appOf('web', { remote });
    await addBacklog(app);
    const jobs = runsOf(app, jobOf(''));
    await assertTrue(jobs, 'newest');
    assert.equal([(await jobs.get('bulk/1234'))?.phase, await jobs.get('none')], ['delayed', undefined]);
    assert.is((await worker.statusOf('job')).handled, 0);
  });

t('a job that is cancelled while no worker runs does not begin in the next one', async () => {
  const place = { cwd: temporaryPath() };
  const first = appOf('first', place);
  const jobs = runsOf(first, jobOf(''));
  await jobs.pause();
  for (const key of ['unwanted', 'wanted']) await jobs.start(key, { key });
  await first.catchUp('job');
  await first.pause('job');
  await addBacklog(first);
  await jobs.cancel('unwanted');
  await first.stop();
  await first.start();
  await jobs.resume();
  assert.equal([await jobs.result('wanted'), ran], ['first', ['wanted']]);
});

t('many callers that wait for results leave connections for other calls', async () => {
  const [port = 0] = await findFreePorts(1);
  await appOf('worker', { cwd: temporaryPath(), config: { ensemble: { ui: { port, password: 'secret' } } } }).start();
  const jobs = runsOf(appOf('web', { remote: { url: `http://127.0.0.1:${port}`, password: 'secret' } }), jobOf(''));
  await jobs.start('slow', { key: 'k' });
  const results = Promise.all(range(50, () => jobs.result('k')));
  // Once this has timed out, the others are in their long waits.
  await assert.rejects(jobs.result('k', { timeoutMs: 1000 }), /has not ended/);
  assert.is((await jobs.get('k'))?.status, 'running');
  openGate();
  assert.equal(new Set(await results), new Set(['worker']));
});

t('over kafka, each of two processes reads and cancels the keys of both', async () => {
  const [kafkaPort = 0] = await findFreePorts(1);
  const server = await start({
    config: { ensemble: { inMemory: true, clientPort: 0, replicas: 1, kafkaPort } },
    log() {},
  });
  closers.push(() => server.close());
  const [stores, propagator] = [
    temporaryPath(),
    { use: 'kafka', options: { brokers: `127.0.0.1:${kafkaPort}`, partitions: 2 } },
  ];
  const sharing = (name: string) =>
    appOf(name, { cwd: join(stores, name), config: { ensemble: { connect: server.connectString, name }, propagator } });
  const [a, b] = [sharing('a'), sharing('b')];
  await Promise.all([a.start(), b.start()]);
  const jobs = runsOf(a, jobOf(''));
  const inBoth = (prefix: string): string[] =>
    [0, 1].map((partition) =>
      unchecked(range(50, (n) => `${prefix}/${n}`).find((key) => partitionOfKey(key, 2) === partition)),
    );
  const ownerOf = (key: string) => jobs.start('who', { key }).then(() => jobs.result(key));
  await eventually(async () => new Set(await Promise.all(inBoth('who').map(ownerOf))).size === 2);

  const changes: RunChange[] = [];
  const subscription = jobs.changes$.subscribe((change) => changes.push(change));
  closers.push(() => subscription.unsubscribe());
  for (const key of inBoth('slow')) await jobs.start('slow', { key });
  await eventually(() => ran.filter((data) => data === 'slow').length === 2);
  for (const key of inBoth('slow')) assert.is((await jobs.get(key))?.phase, 'running');
  assert.is((await collect(jobs.list({ phase: 'running' }))).length, 2);
  for (const key of inBoth('stored')) await jobs.start('unwanted', { key });
  await a.catchUp('job');

  await a.pause('job');
  await eventually(async () => (await b.statusOf('job')).state === 'paused');
  await addBacklog(a, Math.min(JOBS, 1200));
  for (const key of inBoth('newest')) await assertTrue(jobs, key);
  for (const key of inBoth('stored')) await jobs.cancel(key);
  openGate();
  await a.resume('job');
  await Promise.all(inBoth('last').map(ownerOf));
  assert.not.ok(ran.includes('unwanted'));
  const ended = (prefix: string) => changes.filter(({ key }) => key.startsWith(prefix)).map(({ phase }) => phase);
  await eventually(() => ended('last').length === 2 && ended('stored').length === 2);
  assert.equal([ended('slow'), ended('stored')], [range(2, () => 'done'), range(2, () => 'cancelled')]);
});

t.run();
