/**
 * A retry with a version. It repairs a deploy that forgot to raise the version, a rollback, or a step that needs new steps before it. No
 * run gets a version that its steps don't fit.
 */

import type { HandlerContext } from '../../../core/hooks/index.ts';
import type { CachedRun } from '../replay/cache.ts';
import { withThrownStepsPutBack } from '../replay/fit.ts';
import { startReplay } from '../replay/start-replay.ts';
import { changeVersion, type Expectation } from '../stored/transitions.ts';

const COUNT_FOR_MS = 1000;

/** @returns whether it has changed the run */
export async function renumber(cached: CachedRun, version: number, chosenBy: 'key' | 'selection'): Promise<boolean> {
  const { status, held, version: own = 0 } = cached.run.head;
  if (status !== 'running') return false;
  const putBack = held && withThrownStepsPutBack(cached.run);
  if (own === version) {
    if (putBack === undefined || (await fits(cached, own))) return false;
    return await changeIfFits(cached, version, putBack);
  }
  if (chosenBy === 'selection' && (await fits(cached, own))) return leaveAlone(cached, version, 'their steps fit it');
  if (await changeIfFits(cached, version)) return true;
  if (putBack !== undefined && (await changeIfFits(cached, version, putBack))) return true;
  return leaveAlone(cached, version, `their steps don't fit version ${version}`);
}

function leaveAlone({ services }: CachedRun, version: number, reason: string): false {
  services.countLeftAlone(`a retry with version ${version} has left their version alone, because ${reason}`);
  return false;
}

async function changeIfFits(cached: CachedRun, version: number, expectation?: Expectation): Promise<boolean> {
  if (!(await fits(cached, version, expectation))) return false;
  changeVersion(cached.run.head, version, expectation);
  cached.startOver();
  return true;
}

/** It replays a copy, because a replay leaves marks in its run. */
async function fits({ run, services }: CachedRun, version: number, expectation?: Expectation): Promise<boolean> {
  const copy = run.copyForReplay();
  changeVersion(copy.head, version, expectation);
  const { misfit } = await startReplay(copy, { ...services, warn: () => {} });
  return misfit === null;
}

/** Each run gets a command of its own. So this gathers them for a moment, and logs one line for each reason. */
export function leftAloneCounter({
  clock,
  log,
}: Pick<HandlerContext, 'clock' | 'log'>): (key: string, text: string) => void {
  const counts = new Map<string, number>();
  return (key, text) => {
    const before = counts.get(text) ?? 0;
    counts.set(text, before + 1);
    if (before > 0) return;
    const report = (): void => {
      log.info(`${counts.get(text)} of the runs, such as ${JSON.stringify(key)}: ${text}`);
      counts.delete(text);
    };
    clock.wait(COUNT_FOR_MS, new AbortController().signal).then(report, report);
  };
}
