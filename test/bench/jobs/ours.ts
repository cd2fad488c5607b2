/** A job of a built checkout, as a side of the `jobs` benchmark: `defineJob` and `defineApp` with their defaults. */

import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { BATCH_HEADER_SIZE, readBatchHeader } from '../../../core/events/batch-bytes/batch-header.ts';
import { type JobData, type JobQueue, runJob, type Worker } from './loads.ts';

const POLL_MS = 2;

type Product = typeof import('threadkeeper') & typeof import('threadkeeper/workflow');

/** @param condition  of the package's exports */
export async function importEntry<Entry>(checkout: string, name: string, condition = 'default'): Promise<Entry> {
  const { exports } = JSON.parse(readFileSync(join(checkout, 'package.json'), 'utf8'));
  return await import(pathToFileURL(join(checkout, exports[name][condition])).href);
}

export async function importFrom(checkout: string, condition = 'default'): Promise<Product> {
  const load = (name: string) => importEntry<Product>(checkout, name, condition);
  return { ...(await load('.')), ...(await load('./workflow')) };
}

export async function openOurs(
  checkout: string,
  worker: Worker,
  directory: string,
  condition?: string,
): Promise<JobQueue> {
  const { defineApp, defineJob, runsOf } = await importFrom(checkout, condition);
  let calls = 0;
  const job = defineJob({
    name: 'mail',
    concurrency: worker.concurrency,
    run({ data }) {
      calls += 1;
      return runJob(data as JobData, worker);
    },
  });
  const app = defineApp({ handlers: [job], config: { ensemble: { dataDir: directory } } });
  const jobs = runsOf(app, job);
  await app.start();
  return {
    pids: [process.pid],
    add: (data) => jobs.start(data),
    addAndAwait: async (data) => await jobs.result((await jobs.start(data)).key),
    pause: () => jobs.pause(),
    resume: () => jobs.resume(),
    empty: () => jobs.cancel({ keepRunning: true }),
    begun: () => calls,
    untilQueued: () => app.catchUp('mail'),
    async untilDone(count) {
      while (calls < count || (await jobs.counts()).done < count) await pause(POLL_MS);
      if (calls > count) throw new Error(`${count} jobs ran ${calls} times`);
    },
    stored: () => countWritten(readSegments(directory, 'mail.state')),
    close: () => app.close(),
  };
}

export function* readSegments(directory: string, topic: string): Iterable<Buffer> {
  for (const name of readdirSync(directory, { recursive: true, encoding: 'utf8' }))
    if (name.includes(topic) && name.endsWith('.log')) yield readFileSync(join(directory, name));
}

/** Reads the heads of a topic's batches. Nothing is compacted yet, because no load fills a segment. */
export function countWritten(segments: Iterable<Buffer>): { readonly records: number; readonly bytes: number } {
  const written = { records: 0, bytes: 0 };
  for (const segment of segments) {
    for (let at = 0; at + BATCH_HEADER_SIZE <= segment.length;) {
      const { bytes, recordCount } = readBatchHeader(segment, at);
      // The file is filled with zeros in advance.
      if (recordCount === 0) break;
      written.records += recordCount;
      written.bytes += bytes;
      at += bytes;
    }
  }
  return written;
}
