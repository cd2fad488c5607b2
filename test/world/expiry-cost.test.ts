/** How the sweep of expired jobs shares a queue with new ones (E445). It paces itself by time, so this needs a simulated clock. */

import { assert, suite } from '../support/suite.ts';
import { libraryOf } from './contracts.ts';
import type { Thread } from './machine/contracts.ts';
import { simulate } from './simulate.ts';

const t = suite('world/expiry cost');
const HOUR = 3_600_000;
const JOBS = 1200;
/** More than the sweep takes at a time by itself. */
const BURST = 150;

function queueOn(thread: Thread, keepMs: number) {
  const { threadkeeper, workflow } = libraryOf(thread);
  const job = workflow.defineJob({ name: 'mail', keepMs, concurrency: 200, run() {} });
  const app = threadkeeper.defineApp({ handlers: [job], signals: false });
  return { app, jobs: workflow.runsOf(app, job) };
}

t('after a downtime, neither a new job nor a due one waits for the expired ones', async () => {
  const { atResults, later } = await simulate(async (thread) => {
    const { app, jobs } = queueOn(thread, HOUR);
    await Promise.all(Array.from({ length: JOBS }, () => jobs.start(null)));
    await jobs.start(null, { key: 'due', delayMs: 1.5 * HOUR });
    await thread.sleep(5000);
    await app.stop();
    thread.computer.aheadMs += 2 * HOUR;
    await app.start();
    await jobs.start(null, { key: 'new' });
    await Promise.all([jobs.result('new'), jobs.result('due')]);
    const atResults = await jobs.counts();
    await thread.sleep(5000);
    return { atResults, later: await jobs.counts() };
  });
  assert.ok(JOBS - atResults.done <= 500, `${JOBS - atResults.done} were deleted first`);
  assert.equal([atResults.waiting, later.done], [0, 2]);
});

t('the sweep keeps pace with a flood of jobs', async () => {
  const keptMax = await simulate(async (thread) => {
    const { jobs } = queueOn(thread, 1);
    await jobs.start(null);
    await thread.sleep(1000);
    const kept: number[] = [];
    for (let started = 0; started < JOBS; started += BURST) {
      await Promise.all(Array.from({ length: BURST }, () => jobs.start(null)));
      await thread.sleep(3);
      kept.push((await jobs.counts()).done);
    }
    return Math.max(...kept);
  });
  assert.ok(keptMax <= 2 * BURST, `${keptMax} expired jobs have piled up`);
});

t.run();
