/** What each further job type costs an app. Whether writes share a sync depends on their timing, so only a simulated clock can check it. */

import { assert, suite } from '../support/suite.ts';
import { libraryOf } from './contracts.ts';
import type { Thread } from './machine/contracts.ts';
import { WorldDisk } from './machine/disk.ts';
import { simulate } from './simulate.ts';

const t = suite('world/job types');
const TYPES = 30;
const { beginSync } = WorldDisk.prototype;
let syncs = 0;

t.before(() => {
  WorldDisk.prototype.beginSync = function (node) {
    syncs += 1;
    return beginSync.call(this, node);
  };
});
t.after(() => {
  WorldDisk.prototype.beginSync = beginSync;
});

/** Runs one job of each used type. @returns the syncs until they have ended */
async function runApp(thread: Thread, types: number, used: number): Promise<number> {
  const { threadkeeper, workflow } = libraryOf(thread);
  const handlers = Array.from({ length: types }, (_, type) => workflow.defineJob({ name: `job-${type}`, run() {} }));
  const app = threadkeeper.defineApp({ handlers, signals: false, config: { ensemble: { dataDir: '/data' } } });
  const queues = handlers.slice(0, used).map((job) => workflow.runsOf(app, job));
  syncs = 0;
  await Promise.all(queues.map(async (queue) => await queue.result((await queue.start({})).key)));
  const counted = syncs;
  await app.stop();
  return counted;
}

function countFiles(thread: Thread, folder: string): number {
  const entries = thread.load<typeof import('node:fs')>('node:fs').readdirSync(folder, { withFileTypes: true });
  const folders = entries.filter((entry) => entry.isDirectory());
  return folders.reduce((sum, { name }) => sum + countFiles(thread, `${folder}/${name}`), entries.length);
}

async function costOfType(used: number) {
  const costWith = (types: number) =>
    simulate(async (thread) => ({
      first: await runApp(thread, types, used),
      restart: await runApp(thread, types, used),
      files: countFiles(thread, '/data'),
    }));
  const [one, many] = [await costWith(1), await costWith(TYPES)];
  const share = (figure: keyof typeof one): number => (many[figure] - one[figure]) / (TYPES - 1);
  return { first: share('first'), restart: share('restart'), files: share('files') };
}

t('a job type that is not used has no files, and shares the syncs of a start', async () => {
  const cost = await costOfType(1);
  assert.ok(cost.first <= 0.75 && cost.restart <= 0.75 && cost.files < 0.5, JSON.stringify(cost));
});

t('job types whose first jobs start together take about five syncs each, and at most one after a restart', async () => {
  const cost = await costOfType(TYPES);
  assert.ok(cost.first < 5.1 && cost.restart <= 1, JSON.stringify(cost));
  assert.ok(cost.first > 2, "the count includes the replica's thread, which syncs the folders of two topics");
});

t.run();
