/**
 * Lets `app.start()` wait until a new process can take partitions (E356). A server listens only after that call, and a rolling deploy
 * stops an old process once the new one listens. As everywhere at a start, it does not wait for a broker that is unavailable.
 */

import { setTimeout as pause } from 'node:timers/promises';
import { monotonicMs } from '../../../kit/clock.ts';
import type { Log } from '../../../kit/logger.ts';
import type { Pipelines } from '../../../pipelines/pipelines.ts';

const LOOK_MS = 50;
/** A load that has read nothing by then probably cannot reach its broker. One that has begun may pause for longer, to save. */
const BEGIN_MS = 10_000;

export async function untilLoaded(pipelines: Pick<Pipelines, 'status'>, log: Log): Promise<void> {
  for (const lateMs = monotonicMs() + BEGIN_MS; ; await pause(LOOK_MS)) {
    const loading = pipelines.status().pipelines.filter(({ partitions }) => partitions?.loadedShare !== undefined);
    if (loading.length === 0) return;
    if (monotonicMs() < lateMs || loading.some(({ partitions }) => partitions?.loadedShare !== 0)) continue;
    const names = loading.map(({ name }) => name).join(', ');
    return log('warn', `the app starts, but cannot load the keys of ${names} yet: other processes keep that work`);
  }
}
