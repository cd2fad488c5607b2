/**
 * Stops all pipelines after their generators have been signalled to stop. Everything that a handler has finished is
 * committed.
 *
 * Pipelines that keep their backlog start nothing new. The others handle theirs, and then what the first have emitted to them.
 */

import { sharedSignal } from '../../kit/shared-abort.ts';
import type { Pipeline } from './pipeline.ts';

interface Ending {
  readonly pipeline: Pipeline;
  readonly boundMs: number;
}

interface EndOptions {
  /** What happens to the backlog of durable topics. */
  readonly backlog: 'handle' | 'keep';
  readonly closing: AbortSignal;
}

/** @returns whether everything finished in time */
export async function endPipelines(all: readonly Ending[], { backlog, closing }: EndOptions): Promise<boolean> {
  const within = (ms: number): AbortSignal => sharedSignal(AbortSignal.timeout(ms), closing);
  const keeping = all.filter(({ pipeline }) => backlog === 'keep' && pipeline.keepsBacklog);
  const stopped = Promise.all(
    keeping.flatMap(({ pipeline, boundMs }) => {
      const late = within(boundMs);
      return [pipeline.stopStarting(late, boundMs), pipeline.finishRunning(late, boundMs)];
    }),
  );
  const drained = await Promise.all(
    all
      .filter((one) => !keeping.includes(one))
      .map(async ({ pipeline, boundMs }) => {
        const handledBefore = pipeline.handled;
        const late = within(boundMs);
        let isInTime = await pipeline.drainForGood(late, boundMs);
        if (isInTime && keeping.length > 0)
          isInTime = await stopped.then(() => pipeline.drainForGood(within(boundMs), boundMs));
        // Running events get their own time, unless one of them is what took so long.
        return { pipeline, boundMs, isInTime, hasTime: isInTime || pipeline.handled > handledBefore };
      }),
  );
  const finished = await Promise.all(
    drained.map(async ({ pipeline, boundMs, isInTime, hasTime }) => {
      const isFinished = await pipeline.finishRunning(hasTime ? within(boundMs) : AbortSignal.abort(), boundMs);
      return isInTime && isFinished;
    }),
  );
  return [...(await stopped), ...finished].every((isInTime) => isInTime);
}
