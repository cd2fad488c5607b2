/** BullMQ as a side of the `jobs` and `host` benchmarks. It keeps its finished jobs, on a Redis that syncs before each response. */

import { Queue, QueueEvents, Worker } from 'bullmq';
import { Redis } from 'ioredis';
import { type HostQueue, PAGE_JOBS } from '../host/contracts.ts';
import { type JobData, type JobQueue, runJob, type Worker as Settings } from '../jobs/loads.ts';
import { startRedis } from './redis-server.ts';

const PHASES = ['waiting', 'active', 'delayed', 'completed', 'failed'] as const;

export async function openBullMqJobs(settings: Settings, directory: string): Promise<JobQueue & HostQueue> {
  const server = await startRedis(directory);
  const connection = new Redis(server.port, { maxRetriesPerRequest: null });
  // Until the server listens; ioredis tries again by itself.
  connection.on('error', () => undefined);
  await connection.ping();
  const queue = new Queue<JobData>('mail', { connection });
  const options = { connection, concurrency: settings.concurrency };
  const worker = new Worker<JobData>('mail', async ({ data }) => await runJob(data, settings), options);
  let [done, onDone] = [0, (): void => {}];
  worker.on('completed', () => {
    done += 1;
    onDone();
  });
  let begun = 0;
  worker.on('active', () => (begun += 1));
  await worker.waitUntilReady();
  // Only the loads that wait for results pay for reading the events.
  let events: Promise<QueueEvents> | undefined;
  const listen = async (): Promise<QueueEvents> => {
    const listener = new QueueEvents('mail', { connection });
    await listener.waitUntilReady();
    queue.setMaxListeners(0);
    return listener;
  };
  return {
    pids: [process.pid, server.pid],
    add: (data) => queue.add('mail', data),
    async addAndAwait(data) {
      events ??= listen();
      const listener = await events;
      return await (await queue.add('mail', data)).waitUntilFinished(listener);
    },
    pause: () => queue.pause(),
    resume: () => queue.resume(),
    empty: () => queue.drain(),
    begun: () => begun,
    done: async () => done,
    poll: () => Promise.all([queue.getJobCounts(), ...PHASES.map((phase) => queue.getJobs(phase, 0, PAGE_JOBS - 1))]),
    async untilDone(count) {
      while (done < count) await new Promise<void>((resolve) => (onDone = resolve));
    },
    async close() {
      await Promise.all([worker.close(), queue.close(), (await events)?.close()]);
      connection.disconnect();
      await server.close();
    },
  };
}
