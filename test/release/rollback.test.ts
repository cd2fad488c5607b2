// timeout: 900s
/**
 * An upgrade can be rolled back (E122). The last release and this build take turns on one data directory, and each finishes the work that
 * the other has left open. If you store something in a new way, leave an example of it open here.
 */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { collect } from '../support/collect.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { builtRelease, builtUnnumbered, RELEASES, THIS_CHECKOUT } from '../support/releases.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from '../support/temporary-directory.ts';
import { ThreadkeeperProcess } from '../support/threadkeeper-process.ts';
import { appOf, CALLS_FILE, type Deploy, KEEP_MS } from './rollback-app.ts';

const t = suite('release/rollback', { timeoutMs: 400_000 });
const main = join(import.meta.dirname, 'rollback-app.js');
const ROOTS = {
  new: THIS_CHECKOUT,
  old: await builtRelease(),
  '0.1.2': await builtRelease(RELEASES['0.1.2']),
  '0.1.1': await builtRelease(RELEASES['0.1.1']),
  unnumbered: await builtUnnumbered(),
};
const ENDS = { stop: 'SIGTERM', kill: 'SIGKILL' } as const;
const RENAMED = { child: { name: 'shipment', formerly: 'parcel' } };

type Web = Awaited<ReturnType<typeof appOf>>;
type Phased = Pick<Web['orders'], 'get'>;

let folder: TemporaryDirectory;
let deploys: number;
let running: { readonly worker: ThreadkeeperProcess; readonly web: Web } | undefined;

t.before.each(() => {
  [folder, deploys] = [makeTemporaryDirectory('rollback'), 0];
});
t.after.each(async () => {
  await end('kill');
  folder.remove();
});

async function deploy(age: keyof typeof ROOTS, more: Partial<Deploy> = {}): Promise<Web> {
  const [port = 0] = await findFreePorts(1);
  const wanted = { root: ROOTS[age], port, number: ++deploys, child: { name: 'parcel' }, ...more };
  const remote = { url: `http://127.0.0.1:${port}` };
  const web = await appOf(wanted, { cwd: join(folder.path, 'web'), remote, env: {}, signals: false });
  const worker = new ThreadkeeperProcess([JSON.stringify(wanted)], { cwd: folder.path, main });
  running = { worker, web };
  let hasEnded = false;
  void worker.ended.then(() => (hasEnded = true));
  await eventually(() => hasEnded || worker.stdout.includes('working'));
  assert.match(worker.stdout, 'working', `the ${age} worker of deploy ${deploys} does not start: ${worker.stderr}`);
  return web;
}

async function end(how: keyof typeof ENDS): Promise<void> {
  await running?.web.app.stop();
  await running?.worker.signal(ENDS[how]);
  running = undefined;
}

function countCalls(): ReadonlyMap<string, number> {
  const counts = new Map<string, number>();
  for (const line of readFileSync(join(folder.path, CALLS_FILE), 'utf8').split('\n'))
    counts.set(line, (counts.get(line) ?? 0) + 1);
  return counts;
}

const untilPhase = (runs: Phased, key: string, phase: string) =>
  eventually(async () => (await runs.get(key))?.phase === phase);

/** It stays text on its way into an entry. */
const LARGE_DATA = { rows: Array(1000).fill('Thé "vert"') };

async function openJobs({ mails, reports }: Web): Promise<void> {
  const jobs = [
    ['done', 'done', {}, {}],
    ['failed', 'failed', { failsUntil: deploys }, { attempts: 1 }],
    ['backoff', 'delayed', { failsUntil: deploys }, {}],
    ['later', 'delayed', {}, { delayMs: 3_600_000 }],
    ['running', 'running', { hangsUntil: deploys }, {}],
  ] as const;
  for (const [name, phase, data, options] of jobs) {
    await mails.start(data, { key: `${deploys}/${name}`, ...options });
    await untilPhase(mails, `${deploys}/${name}`, phase);
  }
  await eventually(() => countCalls().has(`mail ${deploys}/running`));
  await reports.pause();
  await reports.start(LARGE_DATA, { key: `large-${deploys}` });
  await reports.start('first', { key: `${deploys}`, id: `once-${deploys}` });
}

async function finishJobs({ mails, reports }: Web): Promise<void> {
  const last = deploys - 1;
  assert.is(await mails.result(`${last}/done`), last);
  assert.is((await mails.get(`${last}/later`))?.phase, 'delayed');
  // The unnumbered build changes the store of keys, but not its index of phases.
  assert.equal(
    (await collect(mails.list({ phase: 'delayed' }))).map(({ key }) => key),
    [`${last}/backoff`, `${last}/later`],
  );
  await mails.cancel(`${last}/later`);
  await assert.rejects(mails.result(`${last}/later`), /is cancelled/);
  for (const name of ['failed', 'backoff']) assert.is(await mails.retry(`${last}/${name}`), 1);
  for (const name of ['failed', 'backoff', 'running']) assert.is(await mails.result(`${last}/${name}`), deploys);
  assert.equal(
    ['done', 'later', 'failed', 'backoff', 'running'].map((name) => countCalls().get(`mail ${last}/${name}`) ?? 0),
    [1, 0, 2, 2, 2],
  );
  const counts = { waiting: 0, delayed: 0, running: 0, held: 0, failed: 0, done: 4 * last, cancelled: last };
  await eventually(async () => {
    assert.equal(await mails.counts(), counts);
    return true;
  });

  assert.is(await reports.isPaused(), true);
  await reports.start('repeated', { key: `${last}`, id: `once-${last}` });
  await reports.resume();
  assert.is(await reports.result(`${last}`), 'first');
  assert.equal(await reports.result(`large-${last}`), LARGE_DATA);
}

async function openRuns({ app, orders, children }: Web): Promise<void> {
  for (const key of [`${deploys}/kept`, `${deploys}/cancelled`]) {
    await orders.start(null, { key });
    await untilPhase(children(), key, 'suspended');
  }
  await app.catchUp('parcel');
}

/** @param childName  the name under which the web process knows the children */
async function finishRuns({ orders, children }: Web, { of = deploys - 1, childName = 'parcel' } = {}): Promise<void> {
  const [kept, cancelled] = [`${of}/kept`, `${of}/cancelled`];
  await children(childName).send(kept, 'fetched', 'by ada');
  assert.is(await orders.result(kept), 'by ada');
  await orders.cancel(cancelled);
  for (const runs of [orders, children()]) await assert.rejects(runs.result(cancelled), /is cancelled/);
  const calls = [`charge ${kept}`, `refund ${kept}`, `charge ${cancelled}`, `refund ${cancelled}`];
  assert.equal(
    calls.map((call) => countCalls().get(call) ?? 0),
    [1, 0, 1, 1],
  );
}

/** Release 0.1.1 and the unnumbered build would refuse the data if this work had raised its format. */
const TURNS = {
  stop: ['old', 'new', 'old', 'new', '0.1.1', 'new', 'unnumbered', 'new'],
  kill: ['old', 'new', 'old', 'new', '0.1.2', 'new', '0.1.1', 'new'],
} as const;

for (const how of ['stop', 'kill'] as const)
  t(`open jobs and runs survive an upgrade, a rollback and another upgrade, each after a ${how}`, async () => {
    for (const age of TURNS[how]) {
      const web = await deploy(age);
      if (deploys > 1) await Promise.all([finishJobs(web), finishRuns(web)]);
      await Promise.all([openJobs(web), openRuns(web)]);
      await end(how);
    }
  });

/** Leaves ended runs, a mail in its first backoff, and a mail that has had no attempt. */
async function leaveWorkForLater(web: Web): Promise<void> {
  const { mails, reports } = web;
  const keys = Array.from({ length: 120 }, (_, at) => `${deploys}/${at}`);
  await Promise.all(keys.map((key) => reports.start(null, { key })));
  await eventually(async () => (await reports.counts()).done > keys.length);
  await openRuns(web);
  await finishRuns(web, { of: deploys });
  await mails.start({ failsUntil: 9 }, { key: `${deploys}/tried`, attempts: 2 });
  await untilPhase(mails, `${deploys}/tried`, 'delayed');
  await mails.pause();
  await mails.start({ failsUntil: 9 }, { key: `${deploys}/untried`, attempts: 2 });
  await web.app.catchUp('mail');
}

async function expireAndRetry({ app, mails, reports, orders }: Web): Promise<void> {
  const last = deploys - 1;
  await eventually(async () => (await reports.counts()).done === 1 && (await collect(orders.list())).length === 0);
  assert.equal(await collect(app.entries('order', `${last}/kept`)), []);
  await mails.resume();
  await untilPhase(mails, `${last}/untried`, 'delayed');
  assert.is(await mails.retry(`${last}/untried`), 1);
  for (const key of [`${last}/tried`, `${last}/untried`]) {
    await assert.rejects(mails.result(key), /is failed: down/);
    assert.is(countCalls().get(`mail ${key}`), 2);
  }
}

t(
  'each release deletes the expired runs of the other, continues its retries, and finds removed runs gone',
  async () => {
    for (const age of ['old', 'new', 'old', 'new'] as const) {
      const web = await deploy(age, { aheadMs: deploys * 2 * KEEP_MS });
      // Its last job has expired, so the id is new again.
      await web.reports.start(deploys, { key: 'again', id: 'once' });
      assert.is(await web.reports.result('again'), deploys);
      if (deploys > 2) assert.is(await web.mails.get('1/tried'), undefined);
      if (deploys > 1) await expireAndRetry(web);
      if (deploys === 2) assert.is(await web.mails.remove({ phase: 'failed' }), 2);
      if (deploys < 4) await leaveWorkForLater(web);
      await end(age === 'new' ? 'kill' : 'stop');
    }
  },
);

t('the release continues the runs of a workflow that this build has renamed', async () => {
  await openRuns(await deploy('old'));
  await end('stop');
  const upgraded = await deploy('new', RENAMED);
  await finishRuns(upgraded);
  await openRuns(upgraded);
  await upgraded.children('parcel').start(null, { key: 'by its old name' });
  await end('kill');
  const back = await deploy('old', RENAMED);
  await finishRuns(back, { childName: 'shipment' });
  await untilPhase(back.children(), 'by its old name', 'suspended');
});

t('the old name reaches a workflow that the unnumbered build has renamed', async () => {
  await openRuns(await deploy('old'));
  await end('stop');
  await deploy('unnumbered', RENAMED);
  await end('stop');
  await finishRuns(await deploy('new', { child: { name: 'shipment' } }), { of: 1 });
});

for (const [first, second] of [
  ['new', 'old'],
  ['old', 'new'],
] as const)
  t(`the ${second} worker finishes a bulk retry in which the ${first} one was killed`, async () => {
    const keys = Array.from({ length: 2000 }, (_, at) => String(at));
    const { mails } = await deploy('old');
    // Every other job fails again, and so matches the selection again.
    await Promise.all(keys.map((key, at) => mails.start({ failsUntil: at % 2 === 0 ? 1 : 9 }, { key, attempts: 1 })));
    await eventually(async () => (await mails.counts()).failed === keys.length, { everyMs: 200 });
    await end('stop');
    await deploy(first, { diesInRetry: true });
    assert.is(await running?.worker.ended, null);
    await end('kill');

    const next = await deploy(second);
    await eventually(
      async () => {
        const [{ done, failed }, calls] = [await next.mails.counts(), countCalls()];
        const retried = keys.filter((key) => (calls.get(`mail ${key}`) ?? 0) > 1).length;
        assert.equal({ done, failed, retried }, { done: 1000, failed: 1000, retried: 2000 });
        return true;
      },
      { everyMs: 200 },
    );
  });

t.run();
