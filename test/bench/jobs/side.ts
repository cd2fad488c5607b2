/** A process that runs loads of the `jobs` benchmark on one queue, and prints their figures. */

import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { cpuSeconds, SETTLE_MS } from '../process-cost.ts';
import { spreadOf } from '../spread.ts';
import { type JobData, type JobQueue, type LoadName, loadOf, type Side, WARM_UP_JOBS } from './loads.ts';

export interface SideRequest {
  readonly side: Side;
  /** They have the same worker. */
  readonly loads: readonly [LoadName, ...LoadName[]];
  /** Multiplies the number of jobs. */
  readonly scale: number;
  /** Whether to measure the disk after the first load. */
  readonly withSize: boolean;
  readonly directory: string;
}

export interface Figures {
  readonly load: LoadName;
  /** One for each of the load's rows. */
  readonly values: readonly number[];
  /** For each job. */
  readonly cpuMs: number;
  readonly records?: number;
  readonly bytes?: number;
  readonly diskKb?: number;
}

const { side, loads, scale, withSize, directory }: SideRequest = JSON.parse(process.argv[2] ?? '');
let added = 0;

async function open(): Promise<JobQueue> {
  const worker = loadOf(loads[0]);
  if (side.kind === 'checkout') return await (await import('./ours.ts')).openOurs(side.path, worker, directory);
  return await (await import('../rivals/bullmq-jobs.ts')).openBullMqJobs(worker, directory);
}

/** @returns how long each call took */
async function call(count: number, callers: number, act: (data: JobData) => Promise<unknown>): Promise<number[]> {
  const [end, times] = [added + Math.ceil(count * scale), [] as number[]];
  const caller = async (): Promise<void> => {
    while (added < end) {
      const [number, startMs] = [added++, performance.now()];
      await act({ to: `user-${number}@example.com`, number });
      times.push(performance.now() - startMs);
    }
  };
  await Promise.all(Array.from({ length: callers }, caller));
  return times;
}

async function measure(queue: JobQueue, name: LoadName): Promise<Figures> {
  const load = loadOf(name);
  const before = { stored: queue.stored?.(), cpu: cpuSeconds(queue.pids) };
  const laps = [performance.now()];
  const lap = (): void => void laps.push(performance.now());
  const times: number[] = [];
  await load.run(queue, async (callers, act) => void times.push(...(await call(load.jobs, callers, act))), lap);
  await queue.untilDone(added);
  lap();
  const jobs = times.length;
  const cpuMs = (1000 * (cpuSeconds(queue.pids) - before.cpu)) / jobs;
  const rates = laps.slice(1).map((endMs, at) => (1000 * jobs) / (endMs - (laps[at] ?? 0)));
  const figures = { load: name, values: load.isLatency ? [spreadOf(times)?.median ?? 0] : rates, cpuMs };
  const stored = queue.stored?.();
  if (stored === undefined || before.stored === undefined) return figures;
  const records = (stored.records - before.stored.records) / jobs;
  return { ...figures, records, bytes: (stored.bytes - before.stored.bytes) / jobs };
}

async function diskKbForEachJob(): Promise<number> {
  if (side.kind === 'checkout') await pause(SETTLE_MS);
  const names = readdirSync(directory, { recursive: true, encoding: 'utf8' });
  const blocks = names.map((name) => statSync(join(directory, name), { throwIfNoEntry: false })?.blocks ?? 0);
  return (blocks.reduce((sum, count) => sum + count, 0) * 512) / 1000 / added;
}

const queue = await open();
await call(WARM_UP_JOBS, 100, queue.add);
await queue.untilDone(added);
const all: Figures[] = [];
for (const name of loads) {
  const figures = await measure(queue, name);
  all.push(withSize && all.length === 0 ? { ...figures, diskKb: await diskKbForEachJob() } : figures);
}
await queue.close();
console.log(`\n${JSON.stringify(all)}`);
