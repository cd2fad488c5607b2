/** A process that runs one load of the `streams` benchmark on a built checkout, and prints its figures. */

import { importFrom } from '../jobs/ours.ts';
import { mergeMemory, nexmark, type StartApp, windows } from './backlogs.ts';
import type { Figures, LoadName, Task } from './contracts.ts';
import { mergeDelay, trickle } from './live.ts';

const [checkout = '', taskText = ''] = process.argv.slice(2);
const task: Task = JSON.parse(taskText);
const { defineApp } = await importFrom(checkout);

const startApp: StartApp = async (config) => {
  const ensemble = { dataDir: task.directory, clientPort: 0 };
  const app = defineApp({ cwd: task.directory, config: { ...config, ensemble } });
  await app.start();
  return app;
};

const RUNS: Record<LoadName, () => Promise<Figures>> = {
  tumbling: () => windows('tumbling', startApp, task),
  hopping: () => windows('hopping', startApp, task),
  nexmark: () => nexmark(startApp, task),
  trickle: () => trickle(startApp, task),
  delay: () => mergeDelay(startApp, task),
  backlog: () => mergeMemory(startApp, task),
};

console.log(`\n${JSON.stringify(await RUNS[task.load]())}`);
process.exit(0);
