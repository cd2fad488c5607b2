/** What the processes of the `host` benchmark share. */

import type { JobData, JobQueue } from '../jobs/loads.ts';

/** In the order in which they run. Awaited jobs come late, because BullMQ keeps reading its events afterwards. */
export const PARTS = [
  'flowing',
  'add',
  'poll',
  'drain',
  'empty',
  'large',
  'awaited',
  'single',
  'expiry',
  'types',
] as const;
export type Part = (typeof PARTS)[number];

export const WORKER = { concurrency: 10, waitMs: 0 };
/** How many jobs of each phase an admin page shows. */
export const PAGE_JOBS = 20;

export interface HostRequest {
  /** Null for BullMQ. */
  readonly checkout: string | null;
  readonly ownThread: boolean;
  readonly parts: readonly Part[];
  /** The number of jobs in the backlog. */
  readonly size: number;
  readonly warmJobs: number;
  readonly directory: string;
}

/** An app's own thread has to find the request too, so it is in the environment. */
export const REQUEST_VARIABLE = 'TK_BENCH_HOST';

export function readRequest(): HostRequest {
  return JSON.parse(process.env[REQUEST_VARIABLE] ?? '');
}

export interface HostQueue extends Omit<JobQueue, 'begun'> {
  /** How many jobs are done. */
  done(): Promise<number>;
  /** Reads what an admin page shows: the counts, and the first jobs of five phases. */
  poll(): Promise<unknown>;
}

export const FLOORS = {
  runsRead: ['runs read for the first 20 of any phase', '100'],
  statuses: ['pipelines whose status is built for one `counts`', '1'],
  deleted: ['expired jobs that are deleted while a new job waits', '1000'],
  copies: ["times that a job's data is encoded or parsed", '3'],
  records: ['records for an instant job, among 30 types', '1.5'],
} as const;

export const AIMS = {
  poll: ['one poll of an admin page, ms', '20'],
  addP99: ["the route's p99 in a bulk add, ms", '2×'],
  drainP99: ['the same in a drain', '1×'],
  emptyP99: ['the same while the queue is emptied', '15'],
  emptied: ['emptying the rest of the backlog, ms', '–'],
  large: ['a job of 100 KB, ms on the main thread', '2×'],
} as const;

/** RESULTS.md has these from `jobs` and `memory`. Here they show what `ownThread` and a large backlog change. */
export const RATES = {
  flowing: ['100 callers add while the worker runs, per second', '2×'],
  added: ['added in a pause, per second', '0.6×'],
  queued: ['the same, until the worker has read them all', '–'],
  addCpu: ['the same: processor time for each job, µs', '–'],
  drained: ['and then drained, per second', '1.5×'],
  drainCpu: ['the same: processor time for each job, µs', '–'],
  awaited: ['64 callers add and await, per second', '1.5×'],
  single: ['one at a time, from add to result, p50 ms', '1.5×'],
  memory: ['memory (PSS) after the first jobs, MiB', '1.2× with `ownThread`'],
  rss: ['memory (RSS) after all loads, MiB', '1×'],
} as const;

export type Figure = keyof typeof FLOORS | keyof typeof AIMS | keyof typeof RATES;

/** From a side to the benchmark's process, which also asks the route. */
export type HostMessage =
  | { readonly type: 'figure'; readonly name: Figure; readonly value: number }
  | { readonly type: 'begin requests'; readonly port: number }
  | { readonly type: 'end requests'; readonly name: Figure };

/** Resolves once the other process has acted on it. */
export function tell(message: HostMessage): Promise<unknown> {
  process.send?.(message);
  return new Promise((resolve) => process.once('message', resolve));
}

export function report(name: Figure, value: number): Promise<unknown> {
  return tell({ type: 'figure', name, value });
}

export function dataOf(number: number): JobData {
  return { to: `user-${number}@example.com`, number };
}

/** About 100 KB as JSON. */
export const ROWS = Array.from({ length: 1000 }, (_, id) => ({
  id,
  sku: `lamp-${id}`,
  title: `A desk lamp of brushed steel, with a dimmer, no. ${id}`,
  price: 49.5,
}));

/** Calls `act` for the numbers below `count`, from so many callers at once. */
export async function callAll(count: number, callers: number, act: (at: number) => Promise<unknown>): Promise<void> {
  let next = 0;
  const caller = async (): Promise<void> => {
    while (next < count) await act(next++);
  };
  await Promise.all(Array.from({ length: callers }, caller));
}
