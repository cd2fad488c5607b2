/**
 * The time between a signal and the stop: calls work as usual, but a pipeline that keeps its backlog starts work only while a caller
 * waits for it. So running work ends while the host finishes its requests. Nothing of this is stored.
 *
 * The callers of other processes wait for this one's partitions too, and it cannot see them. So beside others, a pipeline hands its
 * partitions over instead, and serves those that it still has.
 */

import { hasCalls } from './end-pipelines.ts';
import type { RunningPipelines } from './running-pipelines.ts';

const POLL_MS = 10;
/** If callers wait this long and nothing runs for them, they may need another pipeline: a child workflow, or room in a topic. */
const STALLED_MS = 250;
/** A handover interrupts long work, so it waits until no caller has needed the pipeline for this long. */
const UNNEEDED_MS = 2 * STALLED_MS;

/** @param hasReaders  whether the program waits for work in some way other than a request */
export function windDown(running: RunningPipelines, hasReaders: () => boolean): void {
  const { requests, sharing, draining } = running.services;
  if (draining.aborted) return;
  const unneeded = new Map<string, number>();
  let stalledMs = 0;
  const look = (): void => {
    const names = requests.awaited;
    const awaited = running.all().filter(({ name }) => names.has(name));
    const isStalled = running.publishing > 0 || awaited.some((pipeline) => !hasCalls(pipeline.status()));
    stalledMs = isStalled ? stalledMs + POLL_MS : 0;
    const needsAll = stalledMs >= STALLED_MS || hasReaders();
    const hasOthers = sharing !== null && !sharing.isAlone?.();
    for (const pipeline of running.all().filter(({ keepsBacklog }) => keepsBacklog)) {
      const isNeeded = needsAll || awaited.includes(pipeline);
      const unneededMs = isNeeded ? 0 : (unneeded.get(pipeline.name) ?? 0) + POLL_MS;
      unneeded.set(pipeline.name, unneededMs);
      pipeline.windDown(isNeeded || hasOthers ? 'serve' : 'hold');
      if (hasOthers && unneededMs >= UNNEEDED_MS) pipeline.intake?.subscription.handovers?.giveWay?.();
    }
  };
  const timer = setInterval(look, POLL_MS).unref();
  draining.addEventListener('abort', () => clearInterval(timer));
  look();
}
