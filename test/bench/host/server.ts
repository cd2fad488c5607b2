/** A process of the `host` benchmark: a web server with a trivial route, and one queue. Its parts share the warm-up and the backlog. */

import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { type JobData, LOADS } from '../jobs/loads.ts';
import { cpuSeconds, memoryMib, rssMib, threadCpuMs } from '../process-cost.ts';
import { spreadOf } from '../spread.ts';
import { callAll, dataOf, type Figure, type HostQueue, ROWS, readRequest, report, tell, WORKER } from './contracts.ts';

/** A smaller backlog makes the other loads smaller too. */
const FULL_SIZE = 20_000;
const ADDS_AT_ONCE = 500;
const POLLS = 9;
const LARGE_JOBS = 100;
const RESTING = { ms: 300, cpuSeconds: 0.03 };

const { checkout, ownThread, parts, size, warmJobs, directory } = readRequest();
const ours = checkout === null ? null : await import('./ours.ts');
const queue = await open();
// An idle connection stays open, or a request could meet its end.
const server = createServer({ keepAliveTimeout: 0 }, (_, response) => response.end('ok')).listen(0, '127.0.0.1');
let added = 0;

async function open(): Promise<HostQueue> {
  if (ours !== null) return await ours.openOurs();
  const { openBullMqJobs } = await import('../rivals/bullmq-jobs.ts');
  return await openBullMqJobs(WORKER, directory);
}

function scaled(jobs: number): number {
  return Math.ceil(jobs * Math.min(1, size / FULL_SIZE));
}

async function msOf(act: () => Promise<unknown>): Promise<number> {
  const beganMs = performance.now();
  await act();
  return performance.now() - beganMs;
}

async function medianMsOf(count: number, act: () => Promise<unknown>): Promise<number> {
  const times: number[] = [];
  while (times.length < count) times.push(await msOf(act));
  return spreadOf(times)?.median ?? Number.NaN;
}

/** @returns jobs per second */
async function runJobs(jobs: number, callers: number, add: (data: JobData) => Promise<unknown>): Promise<number> {
  const before = await queue.done();
  const ms = await msOf(async () => {
    await callAll(jobs, callers, () => add(dataOf(added++)));
    await queue.untilDone(before + jobs);
  });
  return (1000 * jobs) / ms;
}

/** The other process asks the route meanwhile, and takes its p99 as this figure. */
async function withRequests(name: Figure, act: () => Promise<unknown>): Promise<{ ms: number; cpuUs: number }> {
  await tell({ type: 'begin requests', port: (server.address() as AddressInfo).port });
  const before = cpuSeconds(queue.pids);
  const ms = await msOf(act);
  const cpuUs = 1e6 * (cpuSeconds(queue.pids) - before);
  await tell({ type: 'end requests', name });
  return { ms, cpuUs };
}

/** A cancel resolves before its jobs' records are written. That work must not count against the next part. */
async function untilResting(): Promise<void> {
  for (let before = -Infinity; cpuSeconds(queue.pids) - before > RESTING.cpuSeconds; await pause(RESTING.ms))
    before = cpuSeconds(queue.pids);
}

async function addBacklog(): Promise<void> {
  for (let left = size; left > 0; left -= ADDS_AT_ONCE)
    await Promise.all(Array.from({ length: Math.min(ADDS_AT_ONCE, left) }, () => queue.add(dataOf(added++))));
}

const MEASURES = {
  async flowing() {
    await report('flowing', await runJobs(scaled(LOADS.flowing.jobs), 100, queue.add));
    await report('memory', memoryMib(queue.pids));
  },
  async awaited() {
    await report('awaited', await runJobs(scaled(LOADS.awaited.jobs), 64, queue.addAndAwait));
  },
  async single() {
    await report('single', await medianMsOf(scaled(LOADS.single.jobs), () => queue.addAndAwait(dataOf(added++))));
  },
  async add() {
    await queue.pause();
    const { ms, cpuUs } = await withRequests('addP99', async () => {
      await report('added', (1000 * size) / (await msOf(addBacklog)));
      await queue.untilQueued?.();
    });
    await report('queued', (1000 * size) / ms);
    await report('addCpu', cpuUs / size);
  },
  async poll() {
    await report('poll', await medianMsOf(POLLS, queue.poll));
    if (ours !== null && !ownThread) await report('runsRead', await ours.countRunsRead());
  },
  async drain() {
    const before = await queue.done();
    const { ms, cpuUs } = await withRequests('drainP99', async () => {
      await queue.resume();
      await queue.untilDone(before + scaled(FULL_SIZE / 2));
      await queue.pause();
    });
    const jobs = (await queue.done()) - before;
    await report('drained', (1000 * jobs) / ms);
    await report('drainCpu', cpuUs / jobs);
  },
  async empty() {
    const { ms } = await withRequests('emptyP99', queue.empty);
    await report('emptied', ms);
    await queue.resume();
    await untilResting();
  },
  async large() {
    const jobs = scaled(LARGE_JOBS);
    const beforeMs = threadCpuMs();
    await runJobs(jobs, 10, (data) => queue.add(Object.assign(data, { rows: ROWS })));
    await report('large', (threadCpuMs() - beforeMs) / jobs);
  },
  async expiry() {
    if (ours !== null && !ownThread) await report('deleted', await ours.countDeleted());
  },
};

process.on('disconnect', () => process.exit());
await once(server, 'listening');
await runJobs(scaled(warmJobs), 100, queue.add);
for (const part of parts) if (part !== 'types') await MEASURES[part]();
await report('rss', rssMib(queue.pids));
server.close().closeAllConnections();
await queue.close();
process.disconnect?.();
