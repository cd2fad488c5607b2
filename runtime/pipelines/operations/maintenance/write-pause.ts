/**
 * Pauses a process's writes to a topic at a broker while that grows. So each key's events are in its old partition up to one moment,
 * and in its new one after it. The pause ends by itself, because the process that has asked for it may die.
 */

import type { Clock, Propagator } from '../../../../core/hooks/steps.ts';
import type { Seams } from '../../../events/shared/seams.ts';
import { until } from '../../../kit/race-abort.ts';
import type { PausableWrites } from '../../base/topics/pausable-writes.ts';
import type { WritePause } from '../reprocess/other-processes.ts';

export const PAUSE_MS_MAX = 20_000;
/** Less than the time for a reply to another process. */
const OPEN_WRITES_MS = 2000;
const LOOK_MS = 10;
const ASK_BROKER_MS = 100;

export interface PausableTopic {
  readonly writes: PausableWrites | null;
  readonly propagator: { readonly external?: Propagator['external'] };
}

interface WriterServices {
  readonly topics: { get(name: string): PausableTopic | undefined };
  readonly seams: Seams;
  readonly closing: AbortSignal;
}

/** @returns false if a write is still open */
export async function pauseOwnWrites(services: WriterServices, request: WritePause): Promise<boolean> {
  const topic = services.topics.get(request.topic);
  if (topic?.writes == null) return true;
  if (request.partitions === 0) {
    topic.writes.resume();
    return true;
  }
  void resumeOnceGrown(topic, request.partitions, services);
  return await untilWritesEnd(topic.writes, services.seams.clock, services.closing);
}

/** @returns false if one stays open for too long */
export async function untilWritesEnd(writes: PausableWrites, clock: Clock, signal: AbortSignal): Promise<boolean> {
  const lateMs = clock.elapsedMs() + OPEN_WRITES_MS;
  await until(() => writes.open === 0, { everyMs: LOOK_MS, endMs: lateMs, clock, signal });
  return writes.open === 0;
}

/** Asking the broker also tells this process's producer of the new partitions. Never rejects. */
async function resumeOnceGrown({ writes, propagator }: PausableTopic, wanted: number, services: WriterServices) {
  const { clock } = services.seams;
  const lateMs = clock.elapsedMs() + PAUSE_MS_MAX;
  let isOver = false;
  void writes?.pause().then(() => (isOver = true));
  while (!isOver && !services.closing.aborted && clock.elapsedMs() < lateMs) {
    const layout = await propagator.external?.layout?.().catch(() => null);
    if ((layout?.partitions ?? 0) >= wanted) break;
    await clock.wait(ASK_BROKER_MS, services.closing).catch(() => {}); // closed
  }
  if (!isOver) writes?.resume();
}
