/** A process that runs one load of the `streams` benchmark on a built checkout, and prints its figures. */

import { importEntry } from '../jobs/ours.ts';
import { mergeMemory, nexmark, type StartApp } from './backlogs.ts';
import {
  type DashboardLoad,
  type Figures,
  isDashboard,
  isQuery,
  type LoadName,
  type Query,
  type Task,
  WINDOW_MS,
} from './contracts.ts';
import { measureDashboard } from './dashboards.ts';
import { mergeDelay, trickle } from './live.ts';
import { chain, fromRcFile, fromSteps, largeTotals, measure } from './queries.ts';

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

const RUNS: Record<Exclude<LoadName, Query | DashboardLoad>, () => Promise<Figures>> = {
  'tumbling-rc': () => measure(fromRcFile('tumbling'), startApp, task),
  'hopping-rc': () => measure(fromRcFile('hopping'), startApp, task),
  'rekeyed-rc': () => measure(fromRcFile('rekeyed'), startApp, task),
  large: async () =>
    measure(largeTotals(await define(), task.tenfold === 'total' ? 200 : 20), startApp, {
      ...task,
      bids: task.bids / 20,
    }),
  chain: async () => measure(chain(await define()), startApp, { ...task, bids: Math.max(WINDOW_MS, task.bids / 10) }),
  nexmark: () => nexmark(startApp, task),
  trickle: () => trickle(startApp, task),
  delay: () => mergeDelay(startApp, task),
  backlog: () => mergeMemory(startApp, task),
};

async function figuresOf(load: LoadName): Promise<Figures> {
  if (isQuery(load)) return await measure(fromSteps(load, await define()), startApp, task);
  return await (isDashboard(load) ? measureDashboard(load, await define(), startApp, task) : RUNS[load]());
}

console.log(`\n${JSON.stringify(await figuresOf(task.load))}`);
process.exit(0);
