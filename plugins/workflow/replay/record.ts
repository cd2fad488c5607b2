/** Stores what `run` has asked for, and what it has shown. */

import { isDeepStrictEqual } from 'node:util';
import { UsageError } from '../../runs/errors.ts';
import { labelOf } from '../../runs/run-state.ts';
import { RUN_MAX, type Run } from '../stored/run.ts';
import { noteConsumed } from './fit.ts';
import type { Replay, Request } from './replay.ts';

/** @returns false if the commit is full before all have their records */
export async function recordRequests(replay: Replay, requests: Iterable<Request>): Promise<boolean> {
  const { run } = replay;
  try {
    for (const request of requests) {
      if (run.isFull) return false;
      if (request.record?.hasLost && replay.isBlocked) continue;
      if (request.record === undefined) checkRoom(run, request);
      await request.begin(run);
      replay.update(request);
    }
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
    replay.refuse(error);
  } finally {
    noteConsumed(replay);
    recordShown(replay);
  }
  return true;
}

/** A run that is ending starts nothing, but still sends its events. @returns false if the commit is full first */
export function recordEmits(replay: Replay): Promise<boolean> {
  const emits = [...replay.unrecorded].filter(({ kind }) => kind === 'emit');
  return recordRequests(replay, emits);
}

export function recordShown(replay: Replay): void {
  const { run, shown } = replay;
  if (shown === undefined) return;
  if (!isDeepStrictEqual(shown.value, run.extras.shown?.value)) run.setExtra('shown', shown);
  replay.shown = undefined;
}

function checkRoom({ steps, head }: Run, request: Request): void {
  if (steps.size < RUN_MAX.steps && head.bytes <= RUN_MAX.bytes) return;
  const limit = `a run holds at most ${RUN_MAX.steps} steps and ${RUN_MAX.bytes} bytes`;
  throw new UsageError(`${labelOf(request)} does not fit, because ${limit}: split the work with call`);
}
