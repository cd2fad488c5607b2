/** `work` and live limits in a real runtime, with a pool thread and a data directory. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { start } from '../../runtime/app/index.ts';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/live-work');
const directory = makeTemporaryDirectory('live-work');
t.after(() => directory.remove());

/** `meet` ends only once three such calls run on its thread. */
const HANDLER = `
import { defineHandler } from '${import.meta.resolve('threadkeeper/plugin')}';
const met = [];
export default defineHandler({ name: 'jobs', tasks: true, create: () => ({
  handle({ type }) {
    if (type === 'exit') process.exit(1);
    if (type === 'fail') throw new Error('no');
    if (type === 'job') return { tasks: { job: {} } };
    return new Promise((resolve) => met.push(resolve) === 3 && met.splice(0).forEach((one) => one()));
  },
  runTask() {},
  onTask() {},
}) });`;

function configOf(name: string, concurrency: number) {
  const use = join(directory.path, 'jobs.mjs');
  writeFileSync(use, HANDLER);
  const ensemble = { dataDir: join(directory.path, name), replicas: 1, clientPort: null };
  const handler = { use, threads: 1, concurrency, retry: { attempts: 1 } };
  return { ensemble, propagator: 'log', pipelines: [{ name: 'p', topic: 'in', handler }] };
}

const three = (type: string) => ['a', 'b', 'c'].map((partitionkey) => ({ type, partitionkey }));

t('a busy pool thread gets a new concurrency, and so does the thread that replaces it', async () => {
  const runtime = await start({ config: configOf('pool', 1), log: () => {} });
  try {
    await runtime.publish('in', three('meet'));
    await eventually(async () => (await runtime.statusOf('p')).work.running === 1);
    await runtime.liveConfig.apply({ content: configOf('pool', 3) });
    await eventually(async () => (await runtime.statusOf('p')).handled === 3);
    await runtime.publish('in', { type: 'exit', partitionkey: 'x' });
    await eventually(async () => (await runtime.statusOf('p')).work.failed === 1);
    await runtime.publish('in', three('meet'));
    await eventually(async () => (await runtime.statusOf('p')).handled === 6);
  } finally {
    await runtime.close();
  }
});

t('the first status after a restart has the stored tasks, the unread events and the dead letters', async () => {
  let runtime = await start({ config: configOf('restart', 1), log: () => {} });
  try {
    await runtime.pause('p', { only: 'tasks' });
    await runtime.publish('in', [...three('job'), ...three('fail')]);
    await eventually(async () => (await runtime.statusOf('p')).work.failed === 3);
    await runtime.pause('p');
    await runtime.publish('in', three('job'));
    await runtime.stop();
    runtime = await start({ config: configOf('restart', 1), log: () => {} });
    const { oldestWaitingMs: _, ...counts } = (await runtime.statusOf('p')).work;
    assert.equal(counts, { waiting: 6, delayed: 0, running: 0, failed: 3 });
  } finally {
    await runtime.close();
  }
});

t.run();
