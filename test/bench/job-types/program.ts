/** An app with many job types. It runs some jobs, and prints what it has cost until they have ended. See costs.ts. */

import { readdirSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { counted } from '../commits/counters.ts';
import type { AppRun, Cost } from './costs.ts';

const { checkout, dataDir, types, used }: AppRun = JSON.parse(process.argv[2] ?? '');
const { exports } = createRequire(import.meta.url)(join(checkout, 'package.json'));
const load = (entry: string) => import(pathToFileURL(join(checkout, exports[entry].default)).href);
const { defineApp }: typeof import('threadkeeper') = await load('.');
const { defineJob, runsOf }: typeof import('threadkeeper/workflow') = await load('./workflow');

const jobs = Array.from({ length: types }, (_, index) => defineJob({ name: `job-${index}`, run: () => index }));
const app = defineApp({ handlers: jobs, config: { ensemble: { dataDir } } });
await Promise.all(
  jobs.slice(0, used === 'all' ? types : 1).map(async (job) => {
    const runs = runsOf(app, job);
    const { key } = await runs.start({});
    await runs.result(key, { timeoutMs: 120_000 });
  }),
);
const { user, system } = process.cpuUsage();
const { syncs } = counted();
await app.stop();
const cost: Cost = { syncs, cpuMs: (user + system) / 1000, files: readdirSync(dataDir, { recursive: true }).length };
console.log(JSON.stringify(cost));
