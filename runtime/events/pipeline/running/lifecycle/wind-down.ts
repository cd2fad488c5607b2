/**
 * The time between a signal and the stop: calls work as usual, but a pipeline that keeps its backlog starts work only while a caller
 * waits for it. So running work ends while the host finishes its requests. Nothing of this is stored.
 */

import { hasCalls } from './end-pipelines.ts';
import type { RunningPipelines } from './running-pipelines.ts';

const POLL_MS = 10;
/** If callers wait this long and nothing runs for them, they may need another pipeline: a child workflow, or room in a topic. */
const STALLED_MS = 250;

/** @param hasReaders  whether the program waits for work in some way other than a request */
export function windDown(running: RunningPipelines, hasReaders: () => boolean): void {
  const { requests, sharing, draining } = running.services;
  // The callers of other processes wait for this one's partitions, and it cannot see them.
  if (sharing !== null || draining.aborted) return;
  let stalledMs = 0;
  const look = (): void => {
    const names = requests.awaited;
    const awaited = running.all().filter(({ name }) => names.has(name));
    const isStalled = running.publishing > 0 || awaited.some((pipeline) => !hasCalls(pipeline.status()));
    stalledMs = isStalled ? stalledMs + POLL_MS : 0;
    const needsAll = stalledMs >= STALLED_MS || hasReaders();
    for (const pipeline of running.all())
      if (pipeline.keepsBacklog) pipeline.windDown(needsAll || awaited.includes(pipeline) ? 'serve' : 'hold');
  };
  const timer = setInterval(look, POLL_MS).unref();
  draining.addEventListener('abort', () => clearInterval(timer));
  look();
}
