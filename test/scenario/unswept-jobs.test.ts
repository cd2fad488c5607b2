/** The cancel of a selection of jobs resolves before its sweep, and nothing shows that (E470). */

import { Subject } from 'rxjs';
import { defineApp, NonRetryableError, RetryLaterError } from 'threadkeeper';
import { defineJob, runsOf } from 'threadkeeper/workflow';
import { type Chosen, selectionToCancel } from '../../plugins/runs/selected.ts';
import { loadConfig } from '../../runtime/app/config/load.ts';
import { openBrokerGroups } from '../../runtime/events/topics/groups/broker-member.ts';
import { threadBudget } from '../../runtime/kit/thread-memory.ts';
import { type Pipelines, startPipelines } from '../../runtime/pipelines/pipelines.ts';
import type { EagerSeams } from '../../runtime/pipelines/tasks/eager-starts.ts';
import { MapZnodes } from '../../runtime/testing/map-znodes.ts';
import { seededChance } from '../../runtime/testing/seeded-chance.ts';
import { VirtualClock } from '../../runtime/testing/virtual-clock.ts';
import { collect } from '../support/collect.ts';
import { withChildren } from '../support/map-tree.ts';
import { ModelBroker } from '../support/model-broker.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { unchecked } from '../support/unchecked.ts';

const t = suite('scenario/unswept jobs');
const JOBS = 600;
/** A sweep has at most this many commands in its first commit. */
const FIRST_COMMANDS = 256;
const JOB_MS = 120_000;
const DAY_MS = 86_400_000;
const LAST = 'old/99';
const job = defineJob({ name: 'mail', run: ({ data }) => data });
const other = defineJob({ name: 'other', run() {} });
const cleanups: (() => unknown)[] = [];

t.after.each(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

async function filledQueue() {
  const directory = makeTemporaryDirectory('unswept');
  const pipelines = [job, other].map((use) => ({ name: use.name, topic: use.name, handler: { use, threads: 0 } }));
  const ensemble = { clientPort: 0, dataDir: directory.path, replicas: 1 };
  const runtime = await start({ log() {}, config: { ensemble, propagator: 'log', pipelines } });
  cleanups.push(directory.remove, () => runtime.close());
  const jobs = runsOf(runtime, job);
  await jobs.pause();
  await Promise.all(Array.from({ length: JOBS }, (_, at) => jobs.start(at, { key: `old/${at}` })));
  await runtime.catchUp('mail');
  return { runtime, jobs, ensemble, swept: () => sweptBy(runtime.pipelines) };
}

function sweptBy(pipelines: Pipelines): Promise<number> {
  return pipelines.keys.statesOf('mail').query(({ labels }) => labels.countOf('status', 'cancelled'));
}

t('a cancel writes no record for each job before it resolves, and a remove then finds them all', async () => {
  const { jobs, swept } = await filledQueue();
  assert.is(await jobs.cancel({}), JOBS);
  assert.ok((await swept()) <= FIRST_COMMANDS);
  assert.is(await jobs.remove({ phase: 'cancelled' }), JOBS);
});

t('stateOf and states show cancelled jobs, so an export brings none back', async () => {
  const { runtime, jobs } = await filledQueue();
  await jobs.cancel({});
  assert.is((await runtime.stateOf<{ status: string }>('mail', LAST))?.status, 'cancelled');
  assert.equal(await collect(runtime.states('mail', { where: { status: 'running' } })), []);
});

t("a later start runs, whether the cancel has ended its key's job or has spared it", async () => {
  for (const phase of [undefined, 'waiting'] as const) {
    const { runtime, jobs } = await filledQueue();
    await jobs.start('delayed', { key: 'z', delayMs: DAY_MS });
    assert.is(await jobs.cancel(phase ? { phase } : {}), phase ? JOBS : JOBS + 1);
    await Promise.all([jobs.start('later', { key: 'z', ifOpen: 'reschedule' }), jobs.resume()]);
    assert.is(await jobs.result('z'), 'later');
    assert.equal(await runtime.countStates('mail', { by: 'status' }), { cancelled: JOBS, done: 1 });
  }
});

t('a worker that lacks the queue applies the cancel that the last one has not swept', async () => {
  const { runtime, jobs, ensemble } = await filledQueue();
  await runtime.pipelines.pause('mail');
  await jobs.cancel({ prefix: 'old/' });
  await jobs.start('later', { key: LAST });
  await runtime.close();
  const app = defineApp({ handlers: [other], config: { ensemble }, signals: false, log() {} });
  cleanups.push(() => app.stop());
  const { waiting, cancelled } = await runsOf(app, job).counts();
  assert.equal([waiting, cancelled, (await runsOf(app, job).get('old/1'))?.phase], [1, JOBS - 1, 'cancelled']);
});

t('without the memory for all its jobs, a cancel waits until its sweep has made room', async () => {
  const { jobs, swept } = await filledQueue();
  const { limitBytes } = threadBudget;
  const room = JOBS / 3;
  cleanups.push(() => (threadBudget.limitBytes = limitBytes));
  threadBudget.limitBytes = 1000 * room;
  assert.is(await jobs.cancel({}), JOBS);
  assert.ok((await swept()) >= JOBS - room);
  const { waiting, cancelled } = await jobs.counts();
  assert.equal([waiting, cancelled], [0, JOBS]);
});

const startOf = (key: string, more?: object) =>
  ({ specversion: '1.0', source: '/shop', id: key, type: 'start', partitionkey: key, ...more }) as const;
const startsOf = (prefix: string, length: number, more?: object) =>
  Array.from({ length }, (_, at) => startOf(`${prefix}${at}`, more));
const cancelOf = (which: Chosen) => ({ ...selectionToCancel(which), command: 'cancel', id: 'one' }) as const;

/** Processes that share a broker, on a virtual clock. Each runs one job at a time. The broker's delays make a sweep take time. */
async function cluster(ids: readonly string[], run?: (key: string) => unknown) {
  const [clock, znodes] = [new VirtualClock(), new MapZnodes()];
  const broker = new ModelBroker(clock, seededChance(1));
  const notices = new Subject<unknown>();
  const begun: unknown[] = [];
  const handler = defineJob({
    name: 'mail',
    concurrency: 1,
    timeoutMs: 2 * JOB_MS,
    retry: { delayMs: DAY_MS, maxDelayMs: DAY_MS },
    run(_, { key, signal }) {
      begun.push(key);
      return run ? run(key) : clock.wait(JOB_MS, signal);
    },
  });
  const inline = { pipelines: [{ name: 'mail', topic: 'mail', propagator: { use: broker.plugin }, handler }] };
  znodes.interfere((ops) => {
    if (ops.some(({ path }) => path.endsWith('/redriven')))
      clock.startTimer(10, () => notices.next({ type: 'present' }));
    return 'none';
  });
  broker.topic('mail').grow(4);
  async function launch(ownId: string, startMs = 30_000): Promise<Pipelines> {
    const seams: EagerSeams = {
      clock,
      random: seededChance(ownId.length),
      log: { info() {}, warn() {} },
      startTimer: (ms, ring) => clock.startTimer(ms, ring),
      holdsCommits: true,
    };
    const sharing = { process: ownId, machine: 'one', neighbours: { ownId, onGone: () => () => {} } };
    const started = await startPipelines({
      ...(await loadConfig({ inline, env: {}, cwd: process.cwd() })),
      znodes,
      brokerGroups: async (seams, signal) =>
        openBrokerGroups(withChildren(znodes), seams, signal, { ownId, readIds: async () => ids }),
      ...(ids.length > 1 && { sharing }),
      watch: () => unchecked(notices),
      seams,
    });
    cleanups.push(() => started.close());
    await clock.advance(startMs);
    return started;
  }
  const processes: Pipelines[] = [];
  for (const ownId of ids) processes.push(await launch(ownId));
  async function settle<Value>(promise: Promise<Value>): Promise<Value> {
    let isSettled = false;
    const settled = promise.finally(() => (isSettled = true));
    settled.catch(() => {}); // the caller gets it
    while (!isSettled) await clock.advance(1);
    return await settled;
  }
  return { clock, broker, begun, processes, first: unchecked<Pipelines>(processes[0]), launch, settle };
}

t('each of two workers agrees with the cancel of one, and keeps the job that the other runs', async () => {
  const { clock, broker, begun, processes, first, settle } = await cluster(['first', 'second']);
  broker.topic('mail').append(startsOf('old/', JOBS));
  await clock.advance(60_000);
  assert.equal(await settle(first.keys.commandRuns('mail', cancelOf({ keepRunning: true }))), { count: JOBS - 2 });
  assert.ok((await settle(sweptBy(first))) < JOBS - 2);
  const counts = processes.map(({ keys }) => keys.countStates('mail', { by: 'status' }));
  for (const one of await settle(Promise.all(counts))) assert.equal(one, { cancelled: JOBS - 2, running: 2 });
  await clock.advance(2 * JOB_MS);
  assert.equal([begun.length, await settle(sweptBy(first))], [2, JOBS - 2]);
});

t('during a sweep, no later job is stored before it runs, even if it waits for a slot', async () => {
  // With so many stored jobs ahead, a start that waits for a slot is usually stored too.
  const [old, later] = [5000, 20];
  const { clock, broker, first, settle } = await cluster(['only'], () => {});
  await settle(first.pause('mail', { only: 'tasks' }));
  broker.topic('mail').append(startsOf('old/', old));
  await clock.advance(60_000);
  assert.equal(await settle(first.keys.commandRuns('mail', cancelOf({}))), { count: old });
  await settle(first.resume('mail'));
  broker.topic('mail').append(startsOf('later/', later));
  const count = (status: string) =>
    settle(first.keys.statesOf('mail').query(({ labels }) => labels.countOf('status', status)));
  while ((await count('done')) < later) await clock.advance(10);
  assert.ok((await count('cancelled')) < old - 4096);
  const records = broker.topic('mail.state').partitions.flat();
  assert.is(records.filter((one) => JSON.stringify(one).includes('later/')).length, later);
});

for (const [wait, error] of [
  ['a backoff', new Error('down')],
  ['a wait that uses no attempt', new RetryLaterError('not yet', DAY_MS, { usesAttempt: false })],
] as const)
  t(`a cancel of delayed jobs spares one that begins ${wait} later, also if the sweep starts over`, async () => {
    const { clock, broker, first, launch, settle } = await cluster(['only'], () => Promise.reject(error));
    await settle(first.pause('mail', { only: 'tasks' }));
    // The model's records are from 1970.
    const delay = { workflowdelayms: clock.now() + DAY_MS };
    broker.topic('mail').append([...startsOf('old/', 2 * JOBS, delay), startOf('z')]);
    await clock.advance(60_000);
    assert.equal(await settle(first.keys.commandRuns('mail', cancelOf({ phase: 'delayed' }))), { count: 2 * JOBS });
    await settle(first.resume('mail'));
    const delayed = () => settle(first.keys.statesOf('mail').query((records) => records.phases.groupOf('z')));
    while ((await delayed()) !== 'delayed') await clock.advance(10);
    assert.ok((await settle(sweptBy(first))) < JOBS);
    await settle(first.close());
    const next = await launch('only');
    assert.equal(await settle(next.keys.countStates('mail', { by: 'status' })), { cancelled: 2 * JOBS, running: 1 });
  });

t('a cancel spares a failed job that you retry later, also if the sweep starts over', async () => {
  const { clock, broker, first, launch, settle } = await cluster(['only'], () => {
    throw new NonRetryableError('down');
  });
  broker.topic('mail').append([startOf('z')]);
  await clock.advance(60_000);
  await settle(first.pause('mail', { only: 'tasks' }));
  broker.topic('mail').append(startsOf('old/', 2 * JOBS));
  await clock.advance(60_000);
  assert.equal(await settle(first.keys.commandRuns('mail', cancelOf({}))), { count: 2 * JOBS });
  assert.ok(await settle(first.keys.commandRun('mail', 'z', 'retry')));
  assert.ok((await settle(sweptBy(first))) < JOBS);
  await settle(first.close());
  const next = await launch('only');
  const counts = () => settle(next.keys.countStates('mail', { by: 'status' }));
  assert.equal(await counts(), { cancelled: 2 * JOBS, running: 1 });
  await settle(next.keys.untilSwept('mail'));
  assert.equal(await counts(), { cancelled: 2 * JOBS, running: 1 });
});

t('no job counts as waiting while a second cancel overtakes a sweep that has started over', async () => {
  const { clock, broker, first, launch, settle } = await cluster(['only']);
  await settle(first.pause('mail', { only: 'tasks' }));
  broker.topic('mail').append(startsOf('old/', 2 * JOBS));
  await clock.advance(60_000);
  await settle(first.keys.commandRuns('mail', cancelOf({})));
  broker.topic('mail').append(startsOf('later/', JOBS));
  const running = async () => (await settle(first.keys.countStates('mail', { by: 'status' }))).running;
  while ((await running()) !== JOBS) await clock.advance(10);
  await settle(first.close());
  const next = await launch('only', 0);
  const second = { ...cancelOf({}), id: 'two' };
  assert.equal(await settle(next.keys.commandRuns('mail', second)), { count: JOBS });
  const seen = new Set<number | undefined>();
  while ((await settle(sweptBy(next))) < 3 * JOBS) {
    seen.add(next.status().pipelines[0]?.work.waiting);
    await clock.advance(20);
  }
  assert.equal([...seen], [0]);
});

t.run();
