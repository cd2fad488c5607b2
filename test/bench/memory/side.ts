/** A process of the `memory` benchmark. Each message is a number: it runs jobs until so many have ended, and responds with its pids. */

import { setTimeout as pause } from 'node:timers/promises';
import type { JobData, JobQueue, Side } from '../jobs/loads.ts';

export interface SideRequest {
  /** Null: a bare Node.js process. */
  readonly side: Side | null;
  /** The jobs take turns among so many types. */
  readonly types: number;
  readonly directory: string;
}

type Queue = Pick<JobQueue, 'pids' | 'add' | 'untilDone' | 'close'>;

const CALLERS = 100;
const POLL_MS = 20;

const { side, types, directory }: SideRequest = JSON.parse(process.argv[2] ?? '');

async function openOurs(checkout: string): Promise<Queue> {
  const { importFrom } = await import('../jobs/ours.ts');
  const { defineApp, defineJob, runsOf } = await importFrom(checkout);
  let calls = 0;
  const handlers = Array.from({ length: types }, (_, index) => defineJob({ name: `job-${index}`, run: () => ++calls }));
  const app = defineApp({ handlers, config: { ensemble: { dataDir: directory } } });
  const queues = handlers.map((job) => runsOf(app, job));
  return {
    pids: [process.pid],
    add: async (data: JobData) => await queues[data.number % types]?.start(data),
    async untilDone(count) {
      while (calls < count) await pause(POLL_MS);
    },
    close: () => app.close(),
  };
}

async function open(): Promise<Queue | null> {
  if (side === null) return null;
  if (side.kind === 'checkout') return await openOurs(side.path);
  const { openBullMqJobs } = await import('../rivals/bullmq-jobs.ts');
  return await openBullMqJobs({ concurrency: 10, waitMs: 0 }, directory);
}

const opening = open();
let added = 0;

process.on('message', async (total: number) => {
  const queue = await opening;
  const caller = async (): Promise<void> => {
    while (added < total) await queue?.add({ to: `user-${added}@example.com`, number: added++ });
  };
  await Promise.all(Array.from({ length: CALLERS }, caller));
  await queue?.untilDone(total);
  process.send?.(queue?.pids ?? [process.pid]);
});
process.once('disconnect', async () => {
  await (await opening)?.close();
  process.exit();
});
