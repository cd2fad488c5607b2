// timeout: 1200s
/** A web process of the last release with this worker, and the reverse. */

import { join } from 'node:path';
import { defineWorkflow, runsOf } from 'threadkeeper/workflow';
import { collect } from '../support/collect.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { builtRelease, builtUnnumbered, THIS_CHECKOUT } from '../support/releases.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { ThreadkeeperProcess } from '../support/threadkeeper-process.ts';
import { appOf } from './mixed-app.ts';

const t = suite('release/mixed-processes', { timeoutMs: 400_000 });
const main = join(import.meta.dirname, 'mixed-app.js');
const ROOTS = { new: THIS_CHECKOUT, old: await builtRelease(), unnumbered: await builtUnnumbered() };

type Age = keyof typeof ROOTS;
type Web = Awaited<ReturnType<typeof appOf>>;
const cleanUps: (() => unknown)[] = [];

t.after.each(async () => {
  for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp();
});

async function useEveryCall({ jobs, flows }: Web, prefix: string): Promise<void> {
  const key = `${prefix}done`;
  await jobs.start({ to: 'ada' }, { key });
  assert.equal(await jobs.result(key), { to: 'ada' });
  assert.is((await jobs.get(key))?.event?.partitionkey, key);
  assert.match(await jobs.streamResponse(key, new Request('http://localhost/')).text(), '"old"');
  await jobs.start('throws', { key: `${prefix}failed`, attempts: 1 });
  await assert.rejects(jobs.result(`${prefix}failed`), /is failed: down/);
  await jobs.pause();
  assert.is(await jobs.retry({ prefix }), 1);
  assert.is(await jobs.cancel({ prefix }), 1);
  await jobs.resume();
  assert.equal(
    (await collect(jobs.list({ prefix }))).map(({ run }) => run.phase),
    ['done', 'cancelled'],
  );
  assert.ok((await jobs.counts()).cancelled > 0);
  assert.is((await collect(jobs.list({ prefix, reverse: true }))).at(-1)?.key, key);
  assert.is(await jobs.remove(key), 1);
  await flows.start(null, { key: `waiting-${prefix}` });
  await flows.send(`waiting-${prefix}`, 'approved', 'ada');
  assert.is(await flows.result(`waiting-${prefix}`), 'ada');
}

async function readByPhase({ flows }: Web): Promise<void> {
  await eventually(async () => (await flows.counts({ by: 'phase' })).suspended === 1);
  const keysIn = async (phase: 'suspended' | 'waiting') => (await collect(flows.list({ phase }))).map(({ key }) => key);
  assert.equal([await keysIn('suspended'), await keysIn('waiting')], [['waiting'], []]);
}

async function tryNewCalls({ jobs, flows }: Web): Promise<void> {
  const sending = flows.send('unsent', 'approved', 'ada', { start: { data: null } });
  await assert.rejects(sending, /does not know send with start.*upgrade the worker/);
  await assert.rejects(collect(jobs.list({ reverse: true })), /does not know list.*upgrade the worker/);
  for (const which of ['guest/done', {}])
    await assert.rejects(jobs.remove(which), /does not know remove.*upgrade the worker/);
  assert.equal(await collect(jobs.list({ reverse: false })), await collect(jobs.list()));
}

async function checkRuns({ app, flows }: Web): Promise<void> {
  assert.equal(await flows.check(), { checked: 1, misfits: [], changedMatches: [], unchecked: [] });
  const checkAs = (name: string) => runsOf(app, defineWorkflow({ name, version: 1, async run() {} })).check();
  const [misfit] = (await checkAs('versioned')).misfits;
  assert.match(misfit?.reason ?? '', 'does not ask for step "reserve"');
  assert.equal([misfit?.keys, (await checkAs('added')).checked], [['waiting'], 0]);
}

async function openSite(webAge: Age, workerAge: Age) {
  const { path: cwd, remove } = makeTemporaryDirectory('mixed');
  cleanUps.push(remove);
  const [port] = await findFreePorts(1);
  const launch = async (): Promise<ThreadkeeperProcess> => {
    const worker = new ThreadkeeperProcess([ROOTS[workerAge], String(port)], { cwd, main });
    cleanUps.push(() => worker.kill9());
    await eventually(() => worker.stdout.includes('working'), { withinMs: 120_000 }).catch(() =>
      assert.unreachable(worker.stderr),
    );
    return worker;
  };
  const connect = async (options: object): Promise<Web> => {
    const web = await appOf(ROOTS[webAge], {
      env: {},
      signals: false,
      log: (_, text) => console.log(text),
      ...options,
    });
    cleanUps.push(() => web.app.stop());
    return web;
  };
  const worker = await launch();
  const guest = await connect({ cwd, pipelines: false });
  const remote = await connect({
    cwd: join(cwd, 'web'),
    remote: { url: `http://127.0.0.1:${port}`, password: 'secret' },
  });
  return { worker, launch, guest, remote };
}

for (const [webAge, workerAge] of [
  ['old', 'new'],
  ['new', 'old'],
] as const)
  t(`the ${webAge} web process works with the ${workerAge} worker, also after a kill`, async () => {
    const { worker, launch, guest, remote } = await openSite(webAge, workerAge);
    await useEveryCall(guest, 'guest/');
    await useEveryCall(remote, 'remote/');

    await guest.flows.start(null, { key: 'waiting' });
    for (const web of [guest, remote]) {
      await readByPhase(web);
      if (workerAge === 'old') await checkRuns(web);
    }
    await worker.kill9();
    for (const data of [1, 2]) await guest.jobs.start(data, { key: 'meanwhile', id: 'once' });
    await launch();
    assert.is(await guest.jobs.result('meanwhile', { id: 'once' }), 1);
    await guest.flows.send('waiting', 'approved', 'later');
    assert.is(await remote.flows.result('waiting'), 'later');
    await useEveryCall(guest, 'later/');
  });

t('a worker that lacks a call says so, and serves the others', async () => {
  const { guest, remote } = await openSite('new', 'unnumbered');
  await guest.jobs.start(1, { key: 'guest/done' });
  assert.is(await remote.jobs.result('guest/done'), 1);
  await guest.flows.start(null, { key: 'waiting' });
  for (const web of [guest, remote]) {
    await readByPhase(web);
    await checkRuns(web);
    await tryNewCalls(web);
  }
});

t.run();
