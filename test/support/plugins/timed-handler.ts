/**
 * The bench's work, the same for us and for the other side: waits as long as the event says, and notes how much later than that
 * it has ended. The notes are in shared memory, because the handler runs on a pool thread.
 */

import { setTimeout as delay } from 'node:timers/promises';
import { getEnvironmentData, setEnvironmentData } from 'node:worker_threads';
import { defineHandler } from 'threadkeeper/plugin';

export interface Job {
  readonly sentMs: number;
  readonly waitMs: number;
}

const NOTES = 1 << 16;
const NAME = 'timed-handler';

const inherited = getEnvironmentData(NAME);
const memory = inherited instanceof SharedArrayBuffer ? inherited : new SharedArrayBuffer(8 * (1 + NOTES));
setEnvironmentData(NAME, memory);
/** The number of jobs that have ended, and then the latencies of the last ones. One thread writes at a time. */
const notes = new Float64Array(memory);

export const nowMs = (): number => Number(process.hrtime.bigint()) / 1e6;
export const endedJobs = (): number => notes[0] ?? 0;

/** Of the jobs from that number on, as far as they are kept. */
export function latenciesSince(ended: number): readonly number[] {
  const count = Math.min(NOTES, endedJobs() - ended);
  return Array.from({ length: count }, (_, back) => notes[1 + ((endedJobs() - 1 - back) % NOTES)] ?? 0);
}

export async function work({ sentMs, waitMs }: Job): Promise<void> {
  if (waitMs > 0) await delay(waitMs);
  const ended = endedJobs();
  notes[1 + (ended % NOTES)] = nowMs() - sentMs - waitMs;
  notes[0] = ended + 1;
}

export default defineHandler({ name: NAME, create: () => ({ handle: ({ data }) => work(data as Job) }) });
