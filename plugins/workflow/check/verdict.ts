/** What the next turn of one run would find with this code. It asks the same rules as that turn, and starts nothing. */

import { isDeepStrictEqual } from 'node:util';
import { messageOf } from '../../runs/errors.ts';
import { idOf, labelOf } from '../../runs/run-state.ts';
import { holdForMisfit } from '../life/advance.ts';
import { findUndo, stepsToUndo } from '../life/undo.ts';
import type { CachedRun } from '../replay/cache.ts';
import { isNewer } from '../replay/fit.ts';
import { refuseIfIdle } from '../replay/plain-awaits.ts';
import { isDeclared } from '../steps/step-error.ts';
import { Wait } from '../steps/waits.ts';
import { undoesSteps } from '../stored/phases.ts';

export interface Verdict {
  /** Why the run would be held. */
  readonly misfit?: string | undefined;
  readonly changedMatches?: ReadonlySet<string>;
}

/** The replay leaves marks in the run, so pass a copy. */
export async function verdictOn(cached: CachedRun): Promise<Verdict> {
  const { head, result } = cached.run;
  try {
    if (head.undoing) return { misfit: await missingUndo(cached) };
    // After its return, `run` is not needed any more. Only a next round needs the code of its version.
    const needsCode = result === undefined || (result.nextRound !== undefined && isNewer(cached));
    return needsCode ? await verdictOnReplay(cached) : {};
  } catch (error) {
    return { misfit: `its replay has failed: ${messageOf(error)}` };
  }
}

/** A run that is being undone need not fit, as long as the code has its undos. */
async function missingUndo(cached: CachedRun): Promise<string | undefined> {
  const records = undoesSteps(cached.run.head) ? await stepsToUndo(cached) : [];
  for (const record of records.reverse()) {
    const found = await findUndo(cached, record);
    if (typeof found === 'string') return `the undo of ${labelOf(record)} would fail: ${found}`;
  }
  return undefined;
}

async function verdictOnReplay(cached: CachedRun): Promise<Verdict> {
  // The replay overwrites them with those of the code.
  const storedMatches = new Map(Array.from(cached.run.pending, (record) => [idOf(record), record.match]));
  const misfit = await reasonToHold(cached);
  if (misfit !== undefined) return { misfit };
  const changedMatches = new Set<string>();
  for (const request of (await cached.replayed()).open) {
    if (!(request instanceof Wait) || !storedMatches.has(request.id)) continue;
    const [stored, wanted] = [storedMatches.get(request.id), request.shownMatch()];
    if (!isDeepStrictEqual(stored, wanted)) changedMatches.add(describeChange(request, stored, wanted));
  }
  return { changedMatches };
}

async function reasonToHold(cached: CachedRun): Promise<string | undefined> {
  const replay = await cached.replayed();
  if (replay.misfit !== null) {
    const { why, error } = holdForMisfit(replay, replay.misfit);
    return why === undefined ? messageOf(error) : `${why}: ${messageOf(error)}`;
  }
  // A bug that holds the run already must not keep you from deploying.
  if (cached.run.head.stuck) return undefined;
  await replay.settleUntilEnd();
  if (replay.outcome === null) refuseIfIdle(replay);
  const hasBug = replay.error !== undefined && !isDeclared(replay.error);
  return hasBug ? `run would fail before its next step: ${messageOf(replay.error)}` : undefined;
}

/** It leaves the values out, because they differ from run to run. */
function describeChange({ kind, name }: Wait, stored: object = {}, wanted: object = {}): string {
  const [before, after] = [stored, wanted].map((match) => Object.keys(match).sort().join(', ') || 'any event');
  const change = before === after ? `other values of ${after}` : `${after} instead of ${before}`;
  return `the open ${labelOf({ kind, name })} would match ${change}`;
}
