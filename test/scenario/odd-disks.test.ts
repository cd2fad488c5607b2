/** Data directories on the disks that developers have: without Unix sockets, with names that ignore case, and with large transfers. */

import { mkdirSync, readdirSync, realpathSync } from 'node:fs';
import { join } from 'node:path';
import { firstValueFrom } from 'rxjs';
import { defineApp } from 'threadkeeper';
import { defineJob, runsOf } from 'threadkeeper/workflow';
import { requireOwnFolders } from '../../runtime/app/data/backup/own-folders.ts';
import { lookAtDirectory } from '../../runtime/cli/doctor.ts';
import { judgeDirectory, judgeDisk } from '../../runtime/cli/doctor-findings.ts';
import { spaceAt } from '../../runtime/kit/free-space.ts';
import { openPipelineStore } from '../../runtime/pipelines/base/state/store-folders.ts';
import { type JoinedRuntime, joinRuntime } from '../support/join-runtime.ts';
import { ignoreCase, refuseSockets, reportVirtiofs } from '../support/odd-disks.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/odd-disks');
const directory = makeTemporaryDirectory('odd-disks');
const log = (): void => {};
let runs = 0;
let dataDir: string;
let endings: (() => unknown)[];

const failureOf = (promise: Promise<unknown>) => promise.then(() => 'no failure', String);

async function joinWith(reply: number, topics = {}): Promise<JoinedRuntime> {
  const pipelines = [{ name: 'visits', topic: 'visits', handler: () => ({ reply }) }];
  const ensemble = { clientPort: null, replicas: 1, dataDir };
  const runtime = await joinRuntime({ config: { ensemble, propagator: 'log', pipelines, topics }, log });
  endings.push(() => runtime.stop());
  return runtime;
}

t.before.each(() => {
  dataDir = join(realpathSync(directory.path), String(runs++));
  mkdirSync(dataDir);
  endings = [];
});

t.after.each(async () => {
  for (const end of endings.reverse()) await end();
});

t.after(() => directory.remove());

t('without sockets on the disk, guests reach the owner, and the newest takes over', async () => {
  endings.push(refuseSockets(dataDir));
  const [first, second, third] = [await joinWith(1), await joinWith(2), await joinWith(3)];
  assert.is(await firstValueFrom(third.role$), 'guest');
  assert.is(await third.request('visits', { type: 'visit' }), 1);
  await first.stop();
  assert.is(await second.request('visits', { type: 'visit' }), 3);
  await third.stop();
  assert.is(await second.request('visits', { type: 'visit' }), 2);
  assert.not.match(readdirSync(join(dataDir, '.join')).join(), /owner|probe/);
});

t('without sockets on the disk, a guest sets and watches znodes, and keeps its lock through a takeover', async () => {
  endings.push(refuseSockets(dataDir));
  const [owner, guest, next] = [await joinWith(1), await joinWith(2), await joinWith(3)];
  await guest.set('/flag', 'on');
  assert.is(await owner.get('/flag'), 'on');
  await guest.lock('/locks/report', async ({ signal }) => {
    await owner.stop();
    await assert.rejects(next.lock('/locks/report', async () => {}, { timeoutMs: 300 }));
    assert.not.ok(signal.aborted);
  });
  assert.is(await next.lock('/locks/report', async () => 'free'), 'free');
  assert.is(String((await firstValueFrom(guest.watch('/flag'))).data), 'on');
});

t('where names ignore case, an app refuses two jobs that would share a folder', async () => {
  const jobs = ['sendEmail', 'sendemail'].map((name) => defineJob({ name, run: () => name }));
  endings.push(ignoreCase(dataDir));
  const app = defineApp({ handlers: jobs, log, signals: false, config: { ensemble: { dataDir } } });
  endings.push(() => app.stop());
  assert.match(await failureOf(app.start()), /topics sendEmail and sendemail would share a folder.*rename one/);
});

t('where names ignore case, a topic of an earlier start keeps its folder', async () => {
  endings.push(ignoreCase(dataDir));
  await (await joinWith(1, { Notes: {} })).stop();
  assert.match(await failureOf(joinWith(1, { notes: {} })), 'topics Notes and notes would share a folder');
  await (await joinWith(1, { Notes: {} })).publish('Notes', { type: 'note' });
});

t('where case counts, both jobs run', async () => {
  const jobs = ['sendEmail', 'sendemail'].map((name) => defineJob({ name, run: () => name }));
  const app = defineApp({ handlers: jobs, log, signals: false, config: { ensemble: { dataDir } } });
  endings.push(() => app.stop());
  const results = jobs.map(async (job) => await runsOf(app, job).result((await runsOf(app, job).start()).key));
  assert.equal(await Promise.all(results), ['sendEmail', 'sendemail']);
});

t('where names ignore case, pipelines on Kafka get a store each', async () => {
  endings.push(ignoreCase(dataDir));
  for (const pipeline of ['sendEmail', 'sendemail', 'sendEmail'])
    await (await openPipelineStore({ directory: dataDir, pipeline, log: { info: log, warn: log } }))?.close();
  assert.equal(readdirSync(dataDir).sort(), ['sendEmail', 'sendemail@2']);
});

t('where names ignore case, a backup with two such topics is neither restored nor copied', () => {
  endings.push(ignoreCase(dataDir));
  assert.throws(
    () => requireOwnFolders(dataDir, ['events/a/0/0.log', 'events/A/1/0.log']),
    /events\/a and events\/A.*ignores case/,
  );
});

t('free space is counted in fragments, and not in the size of a transfer', () => {
  assert.is(spaceAt(join(dataDir, 'missing')), null);
  endings.push(reportVirtiofs());
  assert.equal(spaceAt(dataDir), { freeBytes: 2 << 20, totalBytes: 1 << 30 });
});

t('doctor finds all three, also before the data directory exists, and leaves no file', () => {
  assert.equal(judgeDisk(lookAtDirectory(dataDir)), []);
  endings.push(refuseSockets(dataDir), ignoreCase(dataDir), reportVirtiofs());
  const fact = lookAtDirectory(join(dataDir, 'data'));
  assert.match(judgeDirectory(fact).found, '2 MiB free');
  assert.match(JSON.stringify(judgeDisk(fact)), /cannot hold a Unix socket.*ignores case/);
  assert.equal(readdirSync(dataDir), []);
});

t.run();
