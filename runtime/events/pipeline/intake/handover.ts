/**
 * Ends the work of a partition that is about to move, while the others keep running (E350). The next owner waits meanwhile.
 *
 *     nothing more starts ──▶ running work gets stopTimeoutMs ──▶ the rest is interrupted ──▶ that is committed
 */

import type { Scheduler } from '../../../../core/events/scheduling/scheduler.ts';
import type { Seams } from '../../shared/seams.ts';

const LOOK_MS = 20;
/** How long an aborted call has to return. */
const ABORTED_MS = 500;
/** A process that cannot commit must not keep the partition from one that can. */
const COMMIT_MS = 10_000;

/** What a handover needs of a sink's tasks. */
export interface LeavingTasks {
  runningIn(partition: number): number;
  isCommitting(partition: number): boolean;
  interrupt(reason: string, partition: number): void;
  /** Keeps the next owner from starting the tasks whose calls still run. */
  leaveBehind(partition: number): void;
}

interface HandoverOptions {
  readonly scheduler: Scheduler;
  /** A reload may replace them meanwhile. */
  readonly tasks: () => LeavingTasks | null | undefined;
  readonly isOurs: () => boolean;
  readonly stopTimeoutMs: number;
  readonly seams: Seams;
  readonly signal: AbortSignal;
}

/** @throws the signal's reason */
export async function finishPartition(partition: number, options: HandoverOptions): Promise<void> {
  const { scheduler, tasks, isOurs, stopTimeoutMs, seams, signal } = options;
  const waitWhile = async (holds: () => unknown, ms: number): Promise<void> => {
    for (const endMs = seams.clock.elapsedMs() + ms; isOurs() && holds() && seams.clock.elapsedMs() < endMs; )
      await seams.clock.wait(LOOK_MS, signal);
  };
  const reason = `partition ${partition} moves, and stopTimeoutMs has passed`;
  await waitWhile(() => tasks()?.runningIn(partition) || scheduler.countIn(partition, 'running'), stopTimeoutMs);
  if (isOurs()) tasks()?.interrupt(reason, partition);
  await waitWhile(() => tasks()?.runningIn(partition), ABORTED_MS);
  if (isOurs()) tasks()?.leaveBehind(partition);
  await waitWhile(() => tasks()?.isCommitting(partition) || scheduler.countIn(partition, 'committing'), COMMIT_MS);
  const running = scheduler.countIn(partition, 'running');
  if (running > 0 && isOurs()) seams.log.warn(`${running} running events are aborted, and run again: ${reason}`);
}
