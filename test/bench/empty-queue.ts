/**
 * Empties a queue while its worker runs, beside BullMQ. Each side has a process of its own, in which a server takes requests meanwhile.
 *
 *     node dist/test/bench/empty-queue.js [--jobs 20000,200000] [--sides ours,bullmq] [--profile FILE]
 */

import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { Session } from 'node:inspector/promises';
import type { AddressInfo } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import type { JobQueue } from './jobs/loads.ts';
import { cpuSeconds } from './process-cost.ts';

const WORKER = { concurrency: 5, waitMs: 100 };
const ADDS_AT_ONCE = 500;
const REQUEST_EVERY_MS = 50;

const text = { type: 'string' } as const;
const { values: flags } = parseArgs({ options: { jobs: text, sides: text, profile: text, child: text } });

async function open(side: string, directory: string): Promise<JobQueue> {
  if (side === 'bullmq') return await (await import('./rivals/bullmq-jobs.ts')).openBullMqJobs(WORKER, directory);
  const checkout = fileURLToPath(new URL('../../..', import.meta.url));
  return await (await import('./jobs/ours.ts')).openOurs(checkout, WORKER, directory);
}

async function fill(queue: JobQueue, jobs: number): Promise<void> {
  for (let added = 0; added < jobs; added += ADDS_AT_ONCE) {
    const numbers = Array.from({ length: Math.min(ADDS_AT_ONCE, jobs - added) }, (_, at) => added + at);
    await Promise.all(numbers.map((number) => queue.add({ to: `user-${number}@example.com`, number })));
  }
  await queue.untilQueued?.();
}

/** @returns a function that stops, and gives the time of the slowest request, from when it was due */
async function keepRequesting(): Promise<() => Promise<number>> {
  const server = createServer((_, response) => response.end('ok')).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const request = async () => await (await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}`)).text();
  await request();
  let slowestMs = 0;
  let isOver = false;
  const requesting = (async () => {
    while (!isOver) {
      const dueMs = performance.now() + REQUEST_EVERY_MS;
      await pause(REQUEST_EVERY_MS);
      await request();
      slowestMs = Math.max(slowestMs, performance.now() - dueMs);
    }
  })();
  return async () => {
    isOver = true;
    await requesting;
    server.close().closeAllConnections();
    return slowestMs;
  };
}

async function profiled(act: () => Promise<unknown>): Promise<unknown> {
  if (flags.profile === undefined) return await act();
  const session = new Session();
  session.connect();
  await session.post('Profiler.enable');
  await session.post('Profiler.start');
  await act();
  return writeFileSync(flags.profile, JSON.stringify((await session.post('Profiler.stop')).profile));
}

async function measure(queue: JobQueue, jobs: number) {
  const unfilledCpu = cpuSeconds(queue.pids);
  await fill(queue, jobs);
  const stopRequests = await keepRequesting();
  const before = { begun: queue.begun(), cpu: cpuSeconds(queue.pids), ms: performance.now() };
  await profiled(queue.empty);
  const ms = performance.now() - before.ms;
  const cpuMs = 1000 * (cpuSeconds(queue.pids) - before.cpu);
  // A job that was missed would begin now.
  await pause(5 * WORKER.waitMs);
  return {
    ms: Math.round(ms),
    'processor µs per job': Math.round((1000 * cpuMs) / jobs),
    'to add it, µs': Math.round((1e6 * (before.cpu - unfilledCpu)) / jobs),
    [`begun after the call (${WORKER.concurrency} slots)`]: queue.begun() - before.begun,
    'slowest request, ms': Math.round(await stopRequests()),
  };
}

function inOwnProcess(side: string, jobs: string): object {
  const profile = flags.profile === undefined ? [] : ['--profile', flags.profile];
  const args = [fileURLToPath(import.meta.url), '--child', side, '--jobs', jobs, ...profile];
  const lines = execFileSync(process.execPath, args, { encoding: 'utf8' }).trim().split('\n');
  return { side, jobs: Number(jobs), ...JSON.parse(lines.at(-1) ?? '') };
}

if (flags.child === undefined) {
  const { jobs = '20000,200000', sides = 'ours,bullmq' } = flags;
  console.table(jobs.split(',').flatMap((count) => sides.split(',').map((side) => inOwnProcess(side, count))));
} else {
  const directory = makeTemporaryDirectory('empty-queue');
  const queue = await open(flags.child, directory.path);
  const figures = await measure(queue, Number(flags.jobs)).finally(() => queue.close());
  directory.remove();
  console.log(`\n${JSON.stringify(figures)}`);
}
