/** BullMQ as the other side of handlers: its queue and its worker in this process, on a Redis that syncs before each response. */

import { Queue, Worker } from 'bullmq';
import { Redis } from 'ioredis';
import { type Job, work } from '../../support/plugins/timed-handler.ts';
import type { JobSide } from '../handlers-bench.ts';
import { startRedis } from './redis-server.ts';

const DAY_MS = 86_400_000;

export async function openBullMq(
  { concurrency, isJob }: { readonly concurrency: number; readonly isJob?: true },
  directory: string,
): Promise<JobSide> {
  const server = await startRedis(directory);
  const connection = new Redis(server.port, { maxRetriesPerRequest: null });
  // Until the server listens; ioredis tries again by itself.
  connection.on('error', () => undefined);
  await connection.ping();
  const queue = new Queue<Job>('bench', { connection, defaultJobOptions: { removeOnComplete: !isJob } });
  const worker = new Worker<Job>('bench', ({ data }) => work(data), { connection, concurrency });
  await worker.waitUntilReady();
  return {
    publish: (job) => queue.add('job', job),
    delay: (jobs) => queue.addBulk(jobs.map((data) => ({ name: 'job', data, opts: { delay: DAY_MS } }))),
    async close() {
      await worker.close();
      await queue.close();
      connection.disconnect();
      await server.close();
    },
  };
}
