/** What a job writes to its state topic. That depends on whether it ends within its hold, so only a simulated clock can check it. */

import { type JobData, type LoadName, loadOf } from '../bench/jobs/loads.ts';
import { countWritten } from '../bench/jobs/ours.ts';
import { assert, suite } from '../support/suite.ts';
import { libraryOf } from './contracts.ts';
import type { WorldClock } from './machine/clock.ts';
import type { Thread } from './machine/contracts.ts';
import { simulate } from './simulate.ts';

const t = suite('world/job cost');
const JOBS = 300;

async function addJobs(callers: number, add: (data: JobData) => Promise<unknown>): Promise<void> {
  let added = 0;
  const caller = async (): Promise<void> => {
    while (added < JOBS) await add({ to: `user-${added}@example.com`, number: added++ });
  };
  await Promise.all(Array.from({ length: callers }, caller));
}

async function writtenBy(name: LoadName, thread: Thread) {
  const { threadkeeper, workflow } = libraryOf(thread);
  const { concurrency, run } = loadOf(name);
  const job = workflow.defineJob({ name: 'mail', concurrency, run: ({ data }) => (data as JobData).number });
  const app = threadkeeper.defineApp({ handlers: [job], signals: false });
  const jobs = workflow.runsOf(app, job);
  await app.start();
  // A new worker stores every start until it has searched its topic for cancels.
  await thread.sleep(1000);
  const queue = {
    add: (data: JobData) => jobs.start(data),
    addAndAwait: async (data: JobData) => await jobs.result((await jobs.start(data)).key),
    pause: () => jobs.pause(),
    resume: () => jobs.resume(),
  };
  await run(queue, addJobs, () => {});
  await thread.sleep(5000);
  assert.is((await jobs.counts()).done, JOBS);
  return writtenOn(thread);
}

function writtenOn(thread: Thread) {
  const { readFileSync } = thread.load<typeof import('node:fs')>('node:fs');
  const segments = thread.computer.disk.find('example.com').filter((path) => /mail\.state.*\.log$/.test(path));
  return countWritten(segments.map((path) => readFileSync(path)));
}

for (const name of ['flowing', 'paused', 'single', 'awaited'] as const)
  t(`a job of the benchmark's load "${name}" keeps to its limit of records and bytes`, async () => {
    const { records, bytes } = await simulate((thread) => writtenBy(name, thread));
    const { floor } = loadOf(name);
    assert.ok(records >= JOBS && records <= JOBS * (floor?.records ?? 0), `${records / JOBS} records`);
    assert.ok(bytes <= JOBS * (floor?.bytes ?? Infinity), `${bytes / JOBS} bytes`);
  });

/** Starts an app with a job type for each function. */
async function queuesOf(thread: Thread, runs: readonly (() => unknown)[]) {
  const { threadkeeper, workflow } = libraryOf(thread);
  const handlers = runs.map((run, type) => workflow.defineJob({ name: `type-${type}-mail`, run }));
  const app = threadkeeper.defineApp({ handlers, signals: false });
  await app.start();
  await thread.sleep(1000);
  return { app, queues: handlers.map((job) => workflow.runsOf(app, job)) };
}

function addAtOnce(queue: { start(data: JobData): Promise<unknown> } | undefined, count: number): Promise<unknown> {
  return Promise.all(Array.from({ length: count }, (_, number) => queue?.start({ to: 'ada@example.com', number })));
}

/** A job that computes for half a millisecond. */
function shortJob(clock: WorldClock): () => void {
  return () => {
    clock.nowMs += 0.5;
  };
}

t('among 30 types that keep their thread busy, a short job takes at most 1.5 records', async () => {
  const [types, jobsOfType] = [30, 40];
  const records = await simulate(async (thread, clock) => {
    const { queues } = await queuesOf(thread, Array(types).fill(shortJob(clock)));
    await Promise.all(queues.map((queue) => addAtOnce(queue, jobsOfType)));
    await thread.sleep(3000);
    for (const queue of queues) assert.is((await queue.counts()).done, jobsOfType);
    return writtenOn(thread).records / (types * jobsOfType);
  });
  assert.ok(records >= 1 && records <= 1.5, `${records} records`);
});

/** Stores starts while no worker runs, and then starts one. */
async function afterDowntime(thread: Thread, clock: WorldClock, priorities: readonly (number | undefined)[]) {
  const { threadkeeper, workflow } = libraryOf(thread);
  const order: number[] = [];
  const run = ({ data }: { data?: unknown }): void => {
    clock.nowMs += 0.1;
    order.push((data as JobData).number);
  };
  const job = workflow.defineJob({ name: 'mail', run });
  const caller = threadkeeper.defineApp({ handlers: [], signals: false, log() {} });
  const start = (priority: number | undefined, number: number) =>
    workflow.runsOf(caller, job).start({ to: 'ada@example.com', number }, { priority });
  await Promise.all(priorities.map(start));
  await caller.stop();
  const worker = threadkeeper.defineApp({ handlers: [job], signals: false });
  await worker.start();
  await thread.sleep(10_000);
  assert.is((await workflow.runsOf(worker, job).counts()).done, priorities.length);
  return { order, records: writtenOn(thread).records / priorities.length };
}

const BACKLOG = Array<undefined>(6000).fill(undefined);

t("a job from the backlog of a worker's downtime takes at most two records", async () => {
  const { records } = await simulate((thread, clock) => afterDowntime(thread, clock, BACKLOG));
  assert.ok(records >= 1 && records <= 2, `${records} records`);
});

t('an urgent job at the end of such a backlog runs first', async () => {
  const { order } = await simulate((thread, clock) => afterDowntime(thread, clock, [...BACKLOG, 1]));
  assert.is(order.indexOf(BACKLOG.length), 0);
});

t('a flood of short jobs does not keep the starts of a slow type unstored', async () => {
  const seen = await simulate(async (thread, clock) => {
    const { app, queues } = await queuesOf(thread, [() => thread.sleep(60_000), shortJob(clock)]);
    await Promise.all([addAtOnce(queues[0], 30), addAtOnce(queues[1], 600)]);
    await thread.sleep(200);
    return { slow: await app.statusOf('type-0-mail'), short: await app.statusOf('type-1-mail') };
  });
  assert.ok(seen.short.inFlight > 0, 'the flood is over');
  assert.is(seen.slow.keys, 20);
});

for (const [when, isPaused, priority, isHandled] of [
  ['waits until a bulk add is over, if no job can begin', true, undefined, false],
  ['keeps up with a bulk add, if jobs can begin', false, undefined, true],
  ['keeps up with a bulk add, once that has an urgent start', true, 1, true],
] as const)
  t(`handling ${when}`, async () => {
    const stored = await simulate(async (thread) => {
      const { app, queues } = await queuesOf(thread, [() => {}]);
      const storedAfter = (ms: number) => thread.sleep(ms).then(async () => (await app.statusOf('type-0-mail')).keys);
      if (isPaused) await queues[0]?.pause();
      await thread.sleep(1000);
      for (let batch = 0; batch < 5; batch += 1) await addAtOnce(queues[0], 100);
      await queues[0]?.start(null, { priority });
      return { during: await storedAfter(60), after: await storedAfter(100) };
    });
    assert.equal([stored.during === 501, stored.after], [isHandled, 501]);
  });

t.run();
