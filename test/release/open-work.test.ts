// timeout: 900s
/** This build finishes the jobs and runs that an earlier release has left open. If you store something in a new way, leave it open here. */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { collect } from '../support/collect.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { openKafkaSite } from '../support/kafka-site.ts';
import { builtRelease, builtUnnumbered, RELEASES, THIS_CHECKOUT } from '../support/releases.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from '../support/temporary-directory.ts';
import { ThreadkeeperProcess } from '../support/threadkeeper-process.ts';
import { appOf, CALLS_FILE, type Deploy, KEEP_MS } from './open-work-app.ts';

const t = suite('release/open-work', { timeoutMs: 400_000 });
const main = join(import.meta.dirname, 'open-work-app.js');
const ROOTS = {
  new: THIS_CHECKOUT,
  old: await builtRelease(RELEASES['0.1.4']),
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
  [folder, deploys] = [makeTemporaryDirectory('open-work'), 0];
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
  // The unnumbered build has no index of phases.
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

async function continueFrom(old: keyof typeof ROOTS, how: keyof typeof ENDS, more: Partial<Deploy> = {}) {
  for (const age of [old, 'new', 'new'] as const) {
    const web = await deploy(age, more);
    if (deploys > 1) await Promise.all([finishJobs(web), finishRuns(web)]);
    if (deploys < 3) await Promise.all([openJobs(web), openRuns(web)]);
    await end(how);
  }
}

for (const [old, how] of [
  ['old', 'stop'],
  ['old', 'kill'],
  ['0.1.1', 'kill'],
  ['unnumbered', 'stop'],
] as const)
  t(`the open jobs and runs of the ${old} build survive the upgrade and a restart, each after a ${how}`, () =>
    continueFrom(old, how),
  );

t('so do they on Kafka', async () => {
  const site = await openKafkaSite(2);
  const { ensemble, propagator } = site.optionsOf('worker').config;
  const shared = {
    ensemble,
    propagator: { ...propagator, options: { ...propagator.options, sessionTimeoutMs: 6000 } },
  };
  await continueFrom('old', 'kill', { shared }).finally(() => end('kill').then(site.close));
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

t('it deletes the expired runs of the release, and continues its retries', async () => {
  for (const age of ['old', 'new'] as const) {
    const web = await deploy(age, { aheadMs: deploys * 2 * KEEP_MS });
    // Its last job has expired, so the id is new again.
    await web.reports.start(deploys, { key: 'again', id: 'once' });
    assert.is(await web.reports.result('again'), deploys);
    await (age === 'old' ? leaveWorkForLater(web) : expireAndRetry(web));
    await end('stop');
  }
});

t('it continues the runs of a workflow that the upgrade renames', async () => {
  await openRuns(await deploy('old'));
  await end('stop');
  await finishRuns(await deploy('new', RENAMED));
});

t('the old name reaches a workflow that the unnumbered build has renamed', async () => {
  await openRuns(await deploy('unnumbered'));
  await end('stop');
  await deploy('unnumbered', RENAMED);
  await end('stop');
  await finishRuns(await deploy('new', { child: { name: 'shipment' } }), { of: 1 });
});

t('it finishes a bulk retry in which the release was killed', async () => {
  const keys = Array.from({ length: 2000 }, (_, at) => String(at));
  const { mails } = await deploy('old');
  // Every other job fails again, and so matches the selection again.
  await Promise.all(keys.map((key, at) => mails.start({ failsUntil: at % 2 === 0 ? 1 : 9 }, { key, attempts: 1 })));
  await eventually(async () => (await mails.counts()).failed === keys.length, { everyMs: 200 });
  await end('stop');
  await deploy('old', { diesInRetry: true });
  assert.is(await running?.worker.ended, null);
  await end('kill');

  const next = await deploy('new');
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
