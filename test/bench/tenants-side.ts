/** One run of the bench of tenants, in a process of its own: publishes a backlog, and measures how the pipeline reads it. */

import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { start } from 'threadkeeper';
import { defineHandler } from 'threadkeeper/plugin';

export interface TenantsRun {
  /** `instant`: a handler that returns at once, without tenants; `pooled`: the same on a pool thread. The others never finish their jobs. */
  readonly kind: 'instant' | 'pooled' | 'events' | 'tasks';
  readonly jobs: number;
  readonly tenants: number;
  readonly dataDir: string;
}

export interface TenantsResult {
  readonly perSecond: number;
  readonly cpuSeconds: number;
  readonly peakMiB: number;
  readonly rssMiB: number;
  readonly heapMiB: number;
  /** How many other jobs started before a new tenant's. */
  readonly passed: number | null;
}

const BATCH = 1000;
const SLOTS = 8;
/** V8 returns the memory of its garbage after about half a minute without work. */
const REST_MS = 45_000;
const { kind, jobs, tenants, dataDir }: TenantsRun = JSON.parse(process.argv[2] ?? '');

const started: string[] = [];
let release = (): void => {};
const released = new Promise<undefined>((resolve) => (release = () => resolve(undefined)));
function work(key = ''): Promise<undefined> {
  started.push(key);
  return released;
}

const use = {
  instant: () => {},
  pooled: join(import.meta.dirname, 'instant-handler.js'),
  events: defineHandler({ name: 'jobs', create: () => ({ handle: ({ partitionkey }) => work(partitionkey) }) }),
  tasks: defineHandler({
    name: 'jobs',
    tasks: true,
    create: () => ({ handle: () => ({ tasks: { job: {} } }), runTask: ({ key }) => work(key), onTask: () => {} }),
  }),
}[kind];
const isInstant = kind === 'instant' || kind === 'pooled';
const handler = { use, concurrency: SLOTS, timeoutMs: 3_600_000, limits: isInstant ? {} : { perTenant: {} } };
const pipelines = [{ name: 'jobs', topic: 'jobs', handler }];
const runtime = await start({
  config: { ensemble: { clientPort: 0, replicas: 1, dataDir }, propagator: 'log', pipelines },
});

async function untilRead(count: number): Promise<void> {
  for (const sinceMs = performance.now(); ;) {
    const { handled = 0, stored = 0, inFlight = 0 } = runtime.pipelines.status().pipelines[0] ?? {};
    // A few events count as both.
    const read = kind === 'events' ? stored + Math.min(inFlight, BATCH) : handled;
    if (read >= count) return;
    // A status takes time too, so it asks often only near the end.
    const leftMs = ((performance.now() - sinceMs) * (count - read)) / Math.max(1, read);
    await pause(tenants > 100 ? 500 : Math.min(250, 2 + leftMs / 3));
  }
}

async function passedBySmallTenant(): Promise<number> {
  await runtime.publish('jobs', { type: 'job', partitionkey: 'small/1' });
  while (!runtime.pipelines.status().pipelines[0]?.tenants?.some(({ tenant }) => tenant === 'small')) await pause(20);
  release();
  while (!started.includes('small/1')) await pause(20);
  return started.indexOf('small/1') - SLOTS;
}

await runtime.pipelines.pause('jobs');
for (let from = 0; from < jobs; from += BATCH) {
  const eventOf = (_: unknown, n: number) => ({ type: 'job', partitionkey: `t${(from + n) % tenants}/${from + n}` });
  await runtime.publish('jobs', Array.from({ length: BATCH }, eventOf));
}
const [startMs, before] = [performance.now(), process.cpuUsage()];
await runtime.pipelines.resume('jobs');
await untilRead(jobs);
const perSecond = jobs / ((performance.now() - startMs) / 1000);
const { user, system } = process.cpuUsage(before);
if (tenants > 1) await pause(REST_MS);
const { rss, heapUsed } = process.memoryUsage();
const passed = !isInstant && tenants === 1 ? await passedBySmallTenant() : null;
const memory = { peakMiB: process.resourceUsage().maxRSS / 1024, rssMiB: rss / 2 ** 20, heapMiB: heapUsed / 2 ** 20 };
const result: TenantsResult = { perSecond, cpuSeconds: (user + system) / 1e6, ...memory, passed };
process.stdout.write(`\n${JSON.stringify(result)}`, () => process.exit(0));
