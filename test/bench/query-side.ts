/** One process of query-bench.ts, in its folder: it fills the data directory, or measures on it and prints its figures. */

import { strictEqual } from 'node:assert';
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { promisify } from 'node:util';
import { defineApp } from 'threadkeeper';
import { definePipeline } from 'threadkeeper/streams';
import { collect } from '../support/collect.ts';
import { SETTLE_MS } from './process-cost.ts';

export type Figure =
  `${'query' | 'sort'} p99` | `${'command' | 'app'} ${'µs' | 'MiB'}` | `sort ${'ms' | 'KiB'}` | 'µs' | 'mapped MiB';
type Figures = Partial<Record<Figure, number>>;

const MAIN = resolve(import.meta.dirname, '../../runtime/app/cli/main.js');
const PRINT_USAGE =
  'data:text/javascript,process.on("exit",()=>console.error(JSON.stringify(process.resourceUsage())))';
const MACHINES = 1000;
const PROBE_EVERY_MS = 10;
const MEMORY_EVERY_MS = 100;
const MIB = 2 ** 20;
const [side, ...sizes] = process.argv.slice(2);
const [events = 0, keys = 0] = sizes.map(Number);

const totals = definePipeline('totals', (from) => from('sales').keep());
const topics = { metrics: { partitions: 4 }, small: {} };
const app = defineApp({ handlers: [totals], config: { topics }, env: {}, log() {} });

async function publish(topic: string, count: number, eventOf: (n: number) => object): Promise<void> {
  for (let from = 0; from < count; from += 5000) {
    const some = Array.from({ length: Math.min(5000, count - from) }, (_, n) => ({ type: 'x', ...eventOf(from + n) }));
    await app.publish(topic, some);
  }
}

async function fill(): Promise<Figures> {
  const time = (n: number) => new Date(1.7e12 + 10 * n).toISOString();
  await publish('metrics', events, (n) => ({
    partitionkey: `machine-${n % MACHINES}`,
    time: time(n),
    data: { metric: 'cpu', value: (n * 37) % 101 },
  }));
  await publish('sales', keys, (n) => ({ partitionkey: `key-${n}`, data: { orders: 1, cents: (n * 7919) % keys } }));
  await app.catchUp('totals');
  await pause(SETTLE_MS);
  return {};
}

/** How late the thread is for work that comes every 10 ms, and the most that `sample` has returned at those times. */
async function beside<Result>(work: () => Promise<Result>, sample: () => number) {
  const delays: number[] = [];
  let [dueMs, most] = [performance.now() + PROBE_EVERY_MS, sample()];
  const timer = setInterval(() => {
    const nowMs = performance.now();
    if (nowMs >= dueMs) most = Math.max(most, sample());
    for (; dueMs <= nowMs; dueMs += PROBE_EVERY_MS) delays.push(nowMs - dueMs);
  }, PROBE_EVERY_MS / 2);
  const result = await work().finally(() => clearInterval(timer));
  return { result, most, p99: delays.sort((a, b) => a - b)[Math.floor(0.99 * delays.length)] ?? 0 };
}

/** SQLite maps the files of a sort. The kernel counts those pages as resident, but they are its cache, and it can drop them. */
function ownMibOf(pid: number | undefined): number {
  try {
    return Number(/^RssAnon:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'latin1'))?.[1] ?? 0) / 1024;
  } catch {
    return 0; // it has ended
  }
}

async function query(sql: string) {
  const args = ['--import', PRINT_USAGE, MAIN, 'query', '--json', '--pid', `${process.pid}`, sql];
  const running = promisify(execFile)(process.execPath, args);
  let mib = 0;
  const timer = setInterval(() => (mib = Math.max(mib, ownMibOf(running.child.pid))), MEMORY_EVERY_MS);
  const { stdout, stderr } = await running.finally(() => clearInterval(timer));
  const usage: NodeJS.ResourceUsage = JSON.parse(stderr.trim().split('\n').at(-1) ?? '');
  const first: unknown = JSON.parse(stdout)[0].n;
  return { first, micros: usage.userCPUTime + usage.systemCPUTime, mib, mappedMib: usage.maxRSS / 1024 };
}

async function groupBy(): Promise<Figures> {
  // It loads the app's code for requests.
  await query('select count(*) n from small');
  const [rss, before] = [process.memoryUsage.rss(), process.cpuUsage()];
  const sql = "select sum(count(*)) over () n, key, max(data->>'value') from metrics group by key";
  const { result, most, p99 } = await beside(() => query(sql), process.memoryUsage.rss);
  const { user, system } = process.cpuUsage(before);
  strictEqual(result.first, events);
  return {
    µs: (user + system + result.micros) / events,
    'app µs': (user + system) / events,
    'command µs': result.micros / events,
    'command MiB': result.mib,
    'mapped MiB': result.mappedMib,
    'app MiB': (most - rss) / MIB,
    'query p99': p99,
  };
}

async function sort(): Promise<Figures> {
  const tenLargest = async (): Promise<number> => {
    const startMs = performance.now();
    strictEqual((await collect(app.states('totals', { orderBy: 'cents', reverse: true, limit: 10 }))).length, 10);
    return performance.now() - startMs;
  };
  const liveHeap = (): number => {
    globalThis.gc?.();
    return process.memoryUsage().heapUsed;
  };
  // The first call compiles the code, and fills the store's cache.
  await tenLargest();
  const { result, p99 } = await beside(tenLargest, () => 0);
  const heap = liveHeap();
  const { most } = await beside(tenLargest, liveHeap);
  return { 'sort ms': result, 'sort p99': p99, 'sort KiB': (most - heap) / 1024 };
}

await app.catchUp('totals');
// The work of a start would count for the query.
if (side !== 'fill') await pause(SETTLE_MS);
console.log(JSON.stringify(side === 'fill' ? await fill() : { ...(await groupBy()), ...(await sort()) }));
await app.stop();
