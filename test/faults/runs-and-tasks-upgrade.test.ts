/**
 * Data directories with their stores of keys, after `kill -9`. Commits 7561a5d (format 6) and 79c8071 (format 7) wrote them with
 * upgraded-handlers.ts. Each has a file `runs.json`, with what `states` showed then.
 *
 *     orders   runs that are done, failed, waiting, sleeping, retrying and undoing. In format 7, one is calling a child
 *     chat     tasks that have ended, or are retrying, running, waiting or asking. Only the topic has the key `unsaved`
 *     fair     waiting tasks of two tenants, one of them urgent
 *     jobs     the same with a backlog of events
 *
 * The directory of commit b166a2b (format 8) has only `jobs`, and that of e7421394 (format 9) only `orders`.
 */

import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { retryRun, type WorkflowRun } from '../../plugins/workflow/index.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { type ArchivePlace, placeArchive } from '../support/archive-places.ts';
import { collect } from '../support/collect.ts';
import { eventually } from '../support/eventually.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { unpackFixture } from '../support/unpack-fixture.ts';
import { chatOf, jobsOf, ordersOf } from './upgraded-handlers.ts';

const t = suite('faults/runs and tasks upgrade');
const WRITTEN_MS = { '6-runs': 1798464288847, 7: 1798464360293, 8: 1798484552312, '9-runs': 1798544793550 };
const MOVED = 'left behind by a move to Kafka';
const FAIR = { limits: { perTenant: {} }, priorities: true };
const { now } = Date;
let directory: ReturnType<typeof makeTemporaryDirectory>;
let placed: ArchivePlace | undefined;
let app: Runtime;
let calls: Record<'orders' | 'chat' | 'jobs', string[]>;

t.after.each(async () => {
  await app?.close();
  await placed?.close();
  Date.now = now;
  directory.remove();
});

async function open(version: keyof typeof WRITTEN_MS, store = 'kept'): Promise<void> {
  directory = makeTemporaryDirectory('upgrade');
  unpackFixture(`data-directory-version-${version}`, directory.path);
  const ensemble = { clientPort: 0, replicas: 1, dataDir: join(directory.path, 'data') };
  if (store === 'lost') rmSync(join(ensemble.dataDir, 'stores'), { recursive: true });
  // Sleeps and backoffs are over, and nothing has expired.
  const shiftMs = WRITTEN_MS[version] + 600_000 - now();
  Date.now = () => now() + shiftMs;
  calls = { orders: [], chat: [], jobs: [] };
  const chat = chatOf({ isUpgraded: true, calls: calls.chat });
  const handlers = {
    orders: ordersOf({ isUpgraded: true, calls: calls.orders }),
    ...(version === 7 && {
      chat,
      fair: { use: chat, ...FAIR },
    }),
    ...(typeof version === 'number' && { jobs: { use: jobsOf({ isUpgraded: true, calls: calls.jobs }), ...FAIR } }),
  };
  placed = await placeArchive(ensemble.dataDir, store === MOVED ? 'kafka' : 'log');
  const pipelines = Object.entries(handlers).map(([name, handler]) => ({ name, topic: name, handler }));
  app = await start({ log: () => {}, config: { ensemble, propagator: placed.propagator, pipelines } });
}

const runOf = (key: string) => app.stateOf<WorkflowRun>('orders', key);
const countsOf = (pipeline: string) => app.countStates(pipeline, { by: 'status' });

async function finishRuns(moreCalls: readonly string[] = []): Promise<void> {
  const before: Record<string, WorkflowRun> = JSON.parse(readFileSync(join(directory.path, 'runs.json'), 'utf8'));
  for (const key of ['done', 'failed']) assert.equal(await runOf(key), before[key]);
  assert.equal({ version: 0, ...(await runOf('waiting')) }, { version: 0, ...before.waiting });
  await app.publish('orders', { type: 'approved', partitionkey: 'waiting' });
  for (const key of Object.keys(before)) {
    await eventually(async () => (await runOf(key))?.status !== 'running');
    assert.is((await runOf(key))?.status, ['failed', 'undoing'].includes(key) ? 'failed' : 'done');
  }
  const expected = [...moreCalls, 'retrying: ship 2', 'sleeping: ship 1', 'undoing: release 2', 'waiting: ship 1'];
  assert.equal(calls.orders.splice(0).sort(), expected);
  // Both are the step's id.
  assert.is((await runOf('retrying'))?.result, before.retrying?.steps.at(-1)?.error);
}

async function checkFailedRun(): Promise<void> {
  await assert.rejects(retryRun(app, 'orders', 'failed'), /is final.*Start a new one/);
  assert.equal(calls.orders, []);
}

t('runs of format 9 continue where they were', async () => {
  await open('9-runs');
  await finishRuns(['calling: ship 1']);
  await checkFailedRun();
});

t('runs of format 6 continue where they were, and a failed one is final', async () => {
  await open('6-runs');
  await finishRuns();
  await checkFailedRun();
});

t('runs of format 9 continue on Kafka', async () => {
  await open('9-runs', MOVED);
  await finishRuns(['calling: ship 1']);
});

t('runs of format 6 continue on Kafka', async () => {
  await open('6-runs', MOVED);
  await finishRuns();
});

t('runs of format 6 get their labels when their states are written back', async () => {
  await open('6-runs');
  for (const key of ['done', 'failed', 'waiting']) {
    const state = await runOf(key);
    await app.setState('orders', key, { state }, { ifState: state });
  }
  await finishRuns();
  assert.equal(await countsOf('orders'), { done: 4, failed: 2 });
});

for (const store of ['kept', 'lost', MOVED]) {
  t(`all work of format 7 ends once and in its order, with a store that is ${store}`, async () => {
    await open(7, store);
    await finishRuns(['calling: ship 1']);
    assert.equal(await countsOf('orders'), { done: 5, failed: 2 });
    await checkFailedRun();
    await checkTasks();
    await checkStream();
    await checkTenants();
    checkJobs();
  });

  t(`a backlog in the packs of format 8 ends once and in its order, with a store that is ${store}`, async () => {
    await open(8, store);
    // With a name, it also waits until Kafka has assigned the partitions.
    assert.ok(await app.pipelines.drain('jobs', { withinMs: 60_000 }));
    checkJobs();
  });
}

async function checkTasks(): Promise<void> {
  await eventually(async () => (await countsOf('chat')).idle === 6);
  assert.equal(await countsOf('chat'), { idle: 6 });
  assert.is((await collect(app.states('chat', { where: { status: 'idle' } }))).length, 6);
  assert.equal(
    calls.chat.filter((one) => !one.includes('/')),
    ['retrying 2', 'running 1', 'waiting 1', 'unsaved 1'],
  );
  const asking = (await runOf('waiting'))?.result;
  for (const [key, answer] of Object.entries({ asking, ended: 'long'.repeat(300_000), running: 'half' }))
    assert.equal(
      (await collect(app.entries('chat', key))).map(({ value }) => value),
      [answer, 'why?'],
    );
}

async function checkStream(): Promise<void> {
  const seen: unknown[] = [];
  // The id that a reader had before the key's first chunk.
  const after = `1-0-0-${WRITTEN_MS[7].toString(36)}`;
  app.stream('chat', 'running', { after }).subscribe(({ type, data }) => seen.push(type === 'data' ? data : type));
  await eventually(() => seen.includes('end'));
  assert.equal(seen, ['old', 'void', 'reset', 'new', 'end']);
}

async function checkTenants(): Promise<void> {
  await app.pipelines.drain();
  const tasks = calls.chat.filter((one) => one.includes('/'));
  assert.equal(
    tasks.filter((one) => one !== 'tiny/0 1'),
    ['acme/urgent 1', 'acme/0 1', 'acme/1 1', 'acme/2 1'],
  );
  assert.equal(await countsOf('fair'), { idle: 5 });
}

function checkJobs(): void {
  assert.equal(
    calls.jobs.filter((id) => !/\d/.test(id)),
    ['urgent', 'tiny'],
  );
  for (let key = 0; key < 10; key += 1)
    assert.equal(
      calls.jobs.map(Number).filter((n) => n % 10 === key),
      [key, key + 10, key + 20, key + 30],
    );
}

t.run();
