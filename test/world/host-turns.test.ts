/**
 * No turn of ours grows with a bulk add or a backlog (E374). The test counts steps of work between two requests of the host. A step is a
 * call of `JSON`, or a caller or a job that continues. Each one moves the simulated clock, so the counts are the same on every machine.
 */

import { observeJson } from '../bench/jobs/observe-json.ts';
import { assert, suite } from '../support/suite.ts';
import { libraryOf } from './contracts.ts';
import type { WorldClock } from './machine/clock.ts';
import type { Thread } from './machine/contracts.ts';
import { simulate } from './simulate.ts';

const t = suite('world/host turns');
const STEP_MS = 0.01;
const REQUEST_EVERY_MS = 0.5;
/** It is several times what a pipeline reads ahead. A job takes about 25 steps. */
const JOBS = 4000;
/** A few pieces may meet in one turn. This is still less than one step for each job. */
const STEPS_MAX = 3500;

/** A queue of jobs in a host that counts our steps. */
async function openHost(thread: Thread, clock: WorldClock) {
  const counts = { steps: 0, most: 0, jobs: 0 };
  const step = (): void => {
    counts.steps += 1;
    clock.nowMs += STEP_MS;
  };
  const onRequest = (): void => {
    counts.most = Math.max(counts.most, counts.steps);
    counts.steps = 0;
    thread.later(REQUEST_EVERY_MS, onRequest);
  };
  const { threadkeeper, workflow } = libraryOf(thread);
  const run = (): void => {
    step();
    counts.jobs += 1;
  };
  const job = workflow.defineJob({ name: 'mail', concurrency: 10, run });
  const app = threadkeeper.defineApp({ handlers: [job], signals: false });
  const jobs = workflow.runsOf(app, job);
  await app.start();
  await thread.sleep(1000);
  onRequest();
  return {
    app,
    jobs,
    addAll: () => Promise.all(Array.from({ length: JOBS }, (_, number) => jobs.start({ number }).then(step))),
    async untilDone(): Promise<void> {
      while (counts.jobs < JOBS) await thread.sleep(10);
    },
    /** @returns the most steps that a request has waited for meanwhile */
    async mostStepsIn(act: () => Promise<unknown>, countsJson = () => true): Promise<number> {
      Object.assign(counts, { steps: 0, most: 0 });
      await act().finally(observeJson(() => countsJson() && step()));
      await thread.sleep(2 * REQUEST_EVERY_MS);
      return counts.most;
    },
  };
}

function assertBounded(most: Readonly<Record<string, number>>, stepsMax = STEPS_MAX): void {
  for (const [phase, steps] of Object.entries(most))
    assert.ok(steps > 0 && steps <= stepsMax, `${steps} steps in one turn of "${phase}"`);
}

t('a request waits for few steps while a backlog is added, stored and drained', async () => {
  const most = await simulate(async (thread, clock) => {
    const { app, jobs, addAll, untilDone, mostStepsIn } = await openHost(thread, clock);
    await jobs.pause();
    return {
      add: await mostStepsIn(addAll),
      store: await mostStepsIn(() => app.catchUp('mail')),
      drain: await mostStepsIn(() => jobs.resume().then(untilDone)),
    };
  });
  assertBounded(most);
});

t('a request waits for few steps while a bulk add runs, and a retry has to follow it', async () => {
  const most = await simulate(async (thread, clock) => {
    const { jobs, addAll, untilDone, mostStepsIn } = await openHost(thread, clock);
    const refused = () => jobs.retry('unknown').catch(() => 0);
    return { flow: await mostStepsIn(() => Promise.all([addAll(), refused(), untilDone()])) };
  });
  assertBounded(most);
});

t('the callers of a bulk add continue in pieces, also if a slow disk stores them all at once', async () => {
  const most = await simulate(
    async (thread, clock) => {
      const { jobs, addAll, mostStepsIn } = await openHost(thread, clock);
      await jobs.pause();
      // The events that have waited for the disk are encoded together. The write queue bounds those.
      const isNoEncoding = () => !new Error().stack?.includes('EventBatchWriter.add');
      return { add: await mostStepsIn(addAll, isNoEncoding) };
    },
    { syncMs: 400 },
  );
  assertBounded(most, JOBS / 3);
});

t.run();
