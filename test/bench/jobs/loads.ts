/** The loads of the `jobs` benchmark, for any queue. */

import { setTimeout as pause } from 'node:timers/promises';

/** V8 still compiles our code until about then. */
export const WARM_UP_JOBS = 20_000;

export interface Side {
  readonly kind: 'checkout' | 'bullmq';
  /** Where a checkout's code is. */
  readonly path: string;
}

export interface JobData {
  readonly to: string;
  readonly number: number;
}

export interface Worker {
  readonly concurrency: number;
  /** How long each job waits. */
  readonly waitMs: number;
}

export interface JobQueue {
  readonly pids: readonly number[];
  add(data: JobData): Promise<unknown>;
  addAndAwait(data: JobData): Promise<unknown>;
  pause(): Promise<void>;
  resume(): Promise<void>;
  /** Resolves once so many jobs are stored as done, since the queue was opened. */
  untilDone(count: number): Promise<void>;
  /** What its state topic has got so far. Only ours has one. */
  stored?(): { readonly records: number; readonly bytes: number };
  /** Removes the waiting jobs. */
  empty(): Promise<unknown>;
  /** How many jobs have begun. */
  begun(): number;
  /** Resolves once the worker has read all that was added. */
  untilQueued?(): Promise<unknown>;
  close(): Promise<void>;
}

/** Calls `act` for the next so many jobs. */
type Callers = (callers: number, act: (data: JobData) => Promise<unknown>) => Promise<void>;

/** Each of its phases is timed until the next `lap`, or until all jobs are done. */
interface Load extends Worker {
  readonly jobs: number;
  /** One for each phase. */
  readonly rows: readonly string[];
  /** For its last row, as a multiple of BullMQ's figure. */
  readonly aim?: number;
  /** Shows the median time of a call, instead of a rate. */
  readonly isLatency?: true;
  /** The most records in the state topic that a job may take, and their bytes. */
  readonly floor?: { readonly records: number; readonly bytes?: number };
  run(
    queue: Pick<JobQueue, 'add' | 'addAndAwait' | 'pause' | 'resume'>,
    callers: Callers,
    lap: () => void,
  ): Promise<void>;
}

const INSTANT = { concurrency: 10, waitMs: 0 };

export const LOADS = {
  flowing: {
    ...INSTANT,
    jobs: 16_000,
    rows: ['100 callers add while the worker runs, per second'],
    aim: 1.2,
    floor: { records: 1.5, bytes: 1200 },
    run: (queue, callers) => callers(100, queue.add),
  },
  wide: {
    concurrency: 100,
    waitMs: 0,
    jobs: 16_000,
    rows: ['100 callers add while the worker runs 100 at once, per second'],
    floor: { records: 1.5, bytes: 1200 },
    run: (queue, callers) => callers(100, queue.add),
  },
  paused: {
    ...INSTANT,
    jobs: 10_000,
    rows: ['added in a pause, per second', 'and then drained, per second'],
    aim: 0.8,
    floor: { records: 5.5 },
    async run(queue, callers, lap) {
      await queue.pause();
      await callers(100, queue.add);
      lap();
      await queue.resume();
    },
  },
  single: {
    ...INSTANT,
    jobs: 400,
    rows: ['one at a time, from add to result, p50 ms'],
    aim: 1.5,
    isLatency: true,
    floor: { records: 4 },
    run: (queue, callers) => callers(1, queue.addAndAwait),
  },
  awaited: {
    ...INSTANT,
    jobs: 6000,
    rows: ['64 callers add and await, per second'],
    aim: 0.8,
    floor: { records: 4 },
    run: (queue, callers) => callers(64, queue.addAndAwait),
  },
  waiting: {
    concurrency: 200,
    waitMs: 50,
    jobs: 6000,
    rows: ['jobs that wait 50 ms, 200 at once, per second'],
    run: (queue, callers) => callers(100, queue.add),
  },
} as const satisfies Record<string, Load>;

export type LoadName = keyof typeof LOADS;

export function loadOf(name: LoadName): Load {
  return LOADS[name];
}

export function runJob({ number }: JobData, { waitMs }: Worker): number | Promise<number> {
  return waitMs === 0 ? number : pause(waitMs, number);
}
