/** A web process on Kafka asks a live worker, and reads the stored topics only without one. The tests build on each other. */

import { randomBytes } from 'node:crypto';
import { lastValueFrom, toArray } from 'rxjs';
import { defineJob, runsOf } from '../../plugins/workflow/index.ts';
import type { Dashboard } from '../../runtime/app/api/page-server/dashboard.ts';
import type { KeyReport } from '../../runtime/app/api/requests/key-requests.ts';
import type { App } from '../../runtime/app/index.ts';
import { ownFacts, PROCESSES_PATH } from '../../runtime/app/services/health/process-facts.ts';
import { CALLS_PATH } from '../../runtime/app/services/processes/process-calls.ts';
import { Sealer } from '../../runtime/app/services/processes/sealing.ts';
import type { Client } from '../../runtime/client/client.ts';
import { untilAborted } from '../../runtime/kit/race-abort.ts';
import { collect } from '../support/collect.ts';
import { eventually } from '../support/eventually.ts';
import { range } from '../support/handler-rig.ts';
import { type KafkaSite, openKafkaSite } from '../support/kafka-site.ts';
import { assert, suite } from '../support/suite.ts';
import { unchecked } from '../support/unchecked.ts';

const t = suite('scenario/live workers', { timeoutMs: 180_000 });

const CALLS = `/app${CALLS_PATH}`;
/** It cannot be compressed into one message, and a chunk may end within a character. */
const LARGE = `${randomBytes(600_000).toString('base64')}${'🍵'.repeat(10_000)}`;
const release = new AbortController();
const running = new Set<string>();
const video = defineJob({
  name: 'video',
  concurrency: 10,
  async run({ data }, { key, write }) {
    await write('encoding');
    running.add(key);
    if (data === 'slow') await untilAborted(release.signal);
    return data === 'large' ? LARGE : data;
  },
});

let site: KafkaSite;
let client: Client;
let web: App;
let first: App;
let others: App[];

const startWorker = (name: string) => site.startApp(name, { handlers: [video] });
const videos = () => runsOf(web, video);

async function api<Response>(name: string, params = {}): Promise<Response> {
  const init = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(params) };
  const page = web.page({ base: '/', authorize: () => true });
  return unchecked(await (await page(new Request(`http://localhost/api/${name}`, init))).json());
}

/** How often a call was created or deleted in each inbox, and last in the znode that all processes watch. */
async function changesOfInboxes(): Promise<number[]> {
  const { children, stat } = await client.getChildren(CALLS);
  const read = () => Promise.all(children.toSorted().map((inbox) => client.exists(`${CALLS}/${inbox}`)));
  await eventually(async () => (await read()).every((inbox) => inbox?.numChildren === 1));
  return [...(await read()), stat].map((one) => one?.cversion ?? 0);
}

t.before(async () => {
  site = await openKafkaSite(4);
  client = site.server.client();
  web = await site.startApp('web', { handlers: [video], pipelines: false });
  first = await startWorker('a');
  others = await Promise.all(['b', 'c', 'd'].map(startWorker));
  await site.untilShared(first, 'video', 4);
});

t.after(async () => {
  release.abort();
  await site.close();
});

t('with four workers, a get makes at most one call, and wakes only the process that it asks', async () => {
  const keys = range(6, (number) => `slow ${number}`);
  await Promise.all(keys.map((key) => videos().start('slow', { key })));
  await eventually(() => running.size === keys.length);
  // A web process first has to learn the owners.
  for (const app of [first, web])
    for (const key of keys)
      await eventually(async () => {
        const before = await changesOfInboxes();
        const run = await runsOf(app, video).get(key);
        const changes = (await changesOfInboxes()).map((count, at) => count - (before[at] ?? 0));
        return run?.phase === 'running' && changes.at(-1) === 0 && changes.reduce((sum, one) => sum + one) <= 2;
      });
  release.abort();
  await Promise.all(keys.map((key) => videos().result(key)));
  assert.equal((await client.getChildren(`/app${PROCESSES_PATH}`)).children.includes('web'), false);
});

t('a result that is too large for a znode arrives whole', async () => {
  await videos().start('large', { key: 'large' });
  assert.ok((await videos().result('large')) === LARGE);
  await videos().remove('large');
});

t('the page of a web process shows and changes the runs of the workers', async () => {
  await eventually(async () => (await api<Dashboard>('dashboard')).pipelines[0]?.name === 'video');
  await eventually(async () => (await api<KeyReport>('keys.show', { key: 'slow 1' })).parts[0]?.run?.status === 'done');
  assert.equal(await api('runs.remove', { pipeline: 'video', keys: ['slow 1'] }), { removed: 1 });
  assert.match(JSON.stringify(await api('runs.count', { pipeline: 'typo' })), 'there is no pipeline typo');
});

t('a wrong name is refused, also by an observable', async () => {
  const wrong = runsOf(web, video, { pipeline: 'typo' });
  await assert.rejects(wrong.get('a'), /there is no pipeline typo/);
  await assert.rejects(lastValueFrom(wrong.get$('a')), /there is no pipeline typo/);
});

t('if a worker dies during a call, another one takes a repeatable call, and any other says so', async () => {
  const dying = site.server.client();
  const facts = {
    ...ownFacts('dying', new Sealer().publicKey),
    startedAt: '2000',
    pipelines: ['video'],
  };
  await dying.create(`${CALLS}/dying`, null, { mode: 'container' });
  await dying.create(`/app${PROCESSES_PATH}/dying`, JSON.stringify(facts), { mode: 'ephemeral' });
  const calls = [videos().cancel({ prefix: 'none' }), videos().remove({ prefix: 'none' })];
  const outcomes = Promise.all(calls.map((call) => call.catch(({ code, applied }) => `${code} ${applied}`)));
  await eventually(async () => (await client.getChildren(`${CALLS}/dying`)).children.length >= 2);
  await dying.close();
  assert.equal(await outcomes, [0, 'CONNECTION_LOST unknown']);
});

t('without a worker, reads use the stored topics, and waits continue with the next worker', async () => {
  const jobs = videos();
  await jobs.start('never', { key: 'waits', delayMs: 3_600_000 });
  const phases: unknown[] = [];
  const subscription = jobs.get$('waits').subscribe((run) => phases.push(run?.phase));
  const waiting = jobs.result('waits').catch(({ reason }) => reason);
  await eventually(() => phases.includes('delayed'));
  await jobs.pause();
  await Promise.all([first, ...others].map((app) => app.stop()));

  await jobs.start('later', { key: 'new' });
  const result = jobs.result('new');
  const streamed = lastValueFrom(jobs.stream('new').pipe(toArray()));
  const runs = await Promise.all(['slow 0', 'waits', 'new', 'unknown'].map((key) => jobs.get(key)));
  assert.equal(
    runs.map((run) => run?.phase),
    ['done', 'delayed', 'waiting', undefined],
  );
  assert.is(await jobs.result('slow 0'), 'slow');
  await assert.rejects(jobs.result('unknown'), /has no run/);
  await assert.rejects(jobs.result('new', { timeoutMs: 0 }), /has not ended within 0 ms/);
  await assert.rejects(jobs.retry('slow 0'), /none of its workers runs/);
  assert.is((await collect(jobs.list({ phase: 'waiting' }))).length, 1);
  assert.is(await jobs.isPaused(), true);
  await jobs.resume();
  await jobs.cancel('waits');

  await startWorker('e');
  assert.equal([await result, await waiting, (await streamed).at(-1)?.data], ['later', 'cancelled', 'done']);
  await eventually(() => phases.includes('cancelled'));
  subscription.unsubscribe();
});

t.run();
