/** Gives `run` everything that it can have now, and starts what it then waits for. */

import { idOf } from '../../runs/run-state.ts';
import { isNewer } from '../replay/fit.ts';
import { nextLookMs, refuseIfIdle } from '../replay/plain-awaits.ts';
import { recordRequests } from '../replay/record.ts';
import type { Misfit, Replay } from '../replay/replay.ts';
import { isStartedChild, stopChild } from '../steps/child.ts';
import { PipelineCall } from '../steps/send.ts';
import { isDeclared } from '../steps/step-error.ts';
import { endNextWait } from '../steps/waits.ts';
import type { Stuck } from '../stored/head.ts';
import { conclude } from './conclude.ts';
import { stopStep } from './stop.ts';
import type { Turn } from './turn.ts';

export async function advance(turn: Turn): Promise<void> {
  const { run } = turn;
  const replay = await turn.cached.replayed();
  if (replay.misfit !== null) return holdMisfit(turn, replay, replay.misfit);
  await continueRun(turn, replay);
  if (replay.isOver) return await conclude(turn, replay);
  startSteps(turn, replay);
  tryHeldSteps(turn, replay);
  turn.wakeBy(replay.waiting.nextDeadlineMs);
  turn.wakeBy(run.nowMs + nextLookMs(replay));
  if (run.pending.size > replay.open.size)
    turn.awaited = new Set([...run.pending].filter((record) => replay.requests.has(idOf(record))));
}

function holdMisfit(turn: Turn, replay: Replay, misfit: Misfit): void {
  const { error, ...details } = holdForMisfit(replay, misfit);
  turn.hold(error, details);
}

interface Hold extends Pick<Stuck, 'retryVersion'> {
  readonly error: unknown;
  readonly why?: string;
}

/** If the replay has hit a bug, this reports the bug, which is the likelier cause of the missing steps. */
export function holdForMisfit(replay: Replay, { text, retryVersion }: Misfit): Hold {
  const { error } = replay;
  const hasBug = error !== undefined && !isDeclared(error);
  if (hasBug && !isNewer(replay)) return { error, why: 'run has failed at a point that it had already passed' };
  return { error: text, retryVersion };
}

/** Stops when `run` is over, has to wait, or has filled the commit. */
async function continueRun(turn: Turn, replay: Replay): Promise<void> {
  let hasNewOutcome = true;
  while (hasNewOutcome) {
    await replay.settleUntilEnd();
    if (replay.outcome === null) refuseIfIdle(replay);
    if (replay.isOver) return;
    const hasClosedLoser = closeLosers(turn, replay);
    await recordRequests(replay, replay.unrecorded);
    if (replay.isOver || turn.run.isFull) return;
    hasNewOutcome = hasClosedLoser || (await endNextWait(replay, turn.timer, turn.event));
  }
}

/** @returns whether one of them has ended */
function closeLosers(turn: Turn, replay: Replay): boolean {
  const { run } = turn;
  const { size } = replay.losers;
  if (size === 0) return false;
  const running = turn.runningAttempts();
  for (const request of replay.losers) {
    const { record } = request;
    if (record === undefined || run.isFull) break;
    if (request.hasLost) record.hasLost = true;
    if (isStartedChild(record))
      stopChild(run, record, turn, request instanceof PipelineCall ? request.undoer : undefined);
    else stopStep(run, record, record.abortOnCancel ? undefined : running.get(request.id));
    if (record.status !== 'pending') replay.update(request);
  }
  return replay.losers.size < size;
}

function startSteps({ run, isDue }: Turn, replay: Replay): void {
  for (const request of replay.unstarted) {
    const { record } = request;
    if (record === undefined || !run.hasRoomForTask) break;
    // A retry does not wait for `thenEveryMs`.
    const isReleased = record.heldIn !== undefined;
    if (!isReleased && !isDue(record.dueAtMs)) continue;
    request.start?.(run, record);
    replay.update(request);
  }
}

/** For `thenEveryMs`. A step stays held until an attempt succeeds. A call or a child continues as after a retry. */
function tryHeldSteps({ run, isDue }: Turn, { requests }: Replay): void {
  for (const record of [...run.held]) {
    const isTrying = record.kind === undefined && record.task !== undefined;
    if (record.thenEveryMs === undefined || isTrying) continue;
    if (isDue(record.dueAtMs) && run.hasRoomForTask) requests.get(idOf(record))?.start?.(run, record);
  }
}
