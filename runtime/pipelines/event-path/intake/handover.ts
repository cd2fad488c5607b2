/**
 * Ends the work of a partition that is about to move, while the others keep running (E350). The next owner waits meanwhile.
 *
 *     nothing more starts ──▶ running events get stopTimeoutMs ──▶ calls that still run are announced ──▶ that is committed
 *
 * Tasks are not interrupted: their calls keep running here (E357).
 */

import { eventCount } from '../../../../core/events/scheduling/pending-event.ts';
import type { Scheduler } from '../../../../core/events/scheduling/scheduler.ts';
import type { Seams } from '../../../events/shared/seams.ts';

const LOOK_MS = 20;
/** A task that ends within this time needs no notes between the processes. */
const SHORT_TASK_MS = 250;
/** Hundreds of results may queue for a slow broker. But a process that cannot commit at all must not keep the partition. */
const COMMIT_MS = 60_000;

/** What a handover needs of a sink's tasks. */
export interface LeavingTasks {
  runningIn(partition: number): number;
  isCommitting(partition: number): boolean;
  /** Keeps the next owner from starting the tasks whose calls still run. */
  leaveBehind(partition: number): void;
}

/** The same for the calls of its handler. */
export type LeavingEvents = Pick<LeavingTasks, 'isCommitting' | 'leaveBehind'>;

interface HandoverOptions {
  readonly scheduler: Scheduler;
  /** A reload may replace them meanwhile. */
  readonly tasks: () => LeavingTasks | null | undefined;
  readonly events: () => LeavingEvents | undefined;
  readonly isOurs: () => boolean;
  readonly stopTimeoutMs: number;
  readonly seams: Seams;
  readonly signal: AbortSignal;
}

/** @throws the signal's reason */
export async function finishPartition(partition: number, options: HandoverOptions): Promise<void> {
  const { scheduler, tasks, events, isOurs, stopTimeoutMs, seams, signal } = options;
  const waitWhile = async (holds: () => unknown, ms: number): Promise<void> => {
    for (const endMs = seams.clock.elapsedMs() + ms; isOurs() && holds() && seams.clock.elapsedMs() < endMs;)
      await seams.clock.wait(LOOK_MS, signal);
  };
  const countOf = (status: 'running' | 'committing'): number =>
    eventCount(scheduler.unfinished.eventsIn(partition, status));
  const reason = `partition ${partition} moves, and stopTimeoutMs has passed`;
  await waitWhile(() => countOf('running'), stopTimeoutMs);
  await waitWhile(() => tasks()?.runningIn(partition), SHORT_TASK_MS);
  if (isOurs()) tasks()?.leaveBehind(partition);
  if (isOurs()) events()?.leaveBehind(partition);
  const isCommitting = () =>
    tasks()?.isCommitting(partition) || events()?.isCommitting(partition) || countOf('committing') > 0;
  await waitWhile(isCommitting, COMMIT_MS);
  if (isOurs() && isCommitting())
    seams.log.warn(
      `partition ${partition} moves with results that were not committed within ${COMMIT_MS} ms: their work runs again`,
    );
  const running = countOf('running');
  if (running > 0 && isOurs())
    seams.log.warn(`${running} running events are aborted, and run again once their calls have returned: ${reason}`);
}
