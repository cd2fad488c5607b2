/** What a job writes to its state topic. That depends on whether it ends within its hold, so only a simulated clock can check it. */

import { type JobData, type LoadName, loadOf } from '../bench/jobs/loads.ts';
import { countWritten } from '../bench/jobs/ours.ts';
import { Prng } from '../simulation/prng.ts';
import { assert, suite } from '../support/suite.ts';
import { libraryOf } from './contracts.ts';
import { WorldClock } from './machine/clock.ts';
import { WorldComputer } from './machine/computer.ts';
import type { Thread } from './machine/contracts.ts';
import { Network } from './machine/network.ts';

const t = suite('world/job cost');
const JOBS = 300;
const WORLD_MS_MAX = 600_000;

async function simulate<Result>(program: (thread: Thread) => Promise<Result>): Promise<Result> {
  const clock = new WorldClock(new Prng(1));
  const results: Result[] = [];
  const errors: unknown[] = [];
  const fail = (...why: unknown[]): void => void errors.push(...why);
  const thread = new WorldComputer('host', { clock, network: new Network(clock), syncMs: 0.5, fail }).spawn();
  thread.later(0, () => program(thread).then((result) => results.push(result), fail));
  await clock.run(() => results.length + errors.length > 0 || clock.nowMs > WORLD_MS_MAX, fail);
  thread.kill();
  assert.ok(results[0] !== undefined, errors.join(': ') || 'the program hangs');
  return results[0];
}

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

t.run();
