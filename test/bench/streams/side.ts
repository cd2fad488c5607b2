/** A process that runs one load of the `streams` benchmark on a built checkout, and prints its figures. */

import { importEntry } from '../jobs/ours.ts';
import { mergeMemory, nexmark, type StartApp } from './backlogs.ts';
import { type Figures, type LoadName, type Task, WINDOW_MS } from './contracts.ts';
import { mergeDelay, trickle } from './live.ts';
import { chain, fromRcFile, fromSteps, windows } from './windows.ts';

const [checkout = '', taskText = ''] = process.argv.slice(2);
const task: Task = JSON.parse(taskText);
const { defineApp } = await importEntry<typeof import('threadkeeper')>(checkout, '.');
/** Only on demand, because release 0.1.1 has none. */
const define = async () =>
  (await importEntry<typeof import('threadkeeper/streams')>(checkout, './streams')).definePipeline;

const startApp: StartApp = async (config) => {
  const ensemble = { dataDir: task.directory, clientPort: 0 };
  const app = defineApp({ cwd: task.directory, config: { ...config, ensemble } });
  await app.start();
  return app;
};

const RUNS: Record<LoadName, () => Promise<Figures>> = {
  tumbling: () => windows(fromRcFile('tumbling'), startApp, task),
  'tumbling-steps': async () => windows(fromSteps('tumbling', await define()), startApp, task),
  hopping: () => windows(fromRcFile('hopping'), startApp, task),
  'hopping-steps': async () => windows(fromSteps('hopping', await define()), startApp, task),
  rekeyed: () => windows(fromRcFile('rekeyed'), startApp, task),
  'rekeyed-steps': async () => windows(fromSteps('rekeyed', await define()), startApp, task),
  chain: async () => windows(chain(await define()), startApp, { ...task, bids: Math.max(WINDOW_MS, task.bids / 10) }),
  nexmark: () => nexmark(startApp, task),
  trickle: () => trickle(startApp, task),
  delay: () => mergeDelay(startApp, task),
  backlog: () => mergeMemory(startApp, task),
};

console.log(`\n${JSON.stringify(await RUNS[task.load]())}`);
process.exit(0);
