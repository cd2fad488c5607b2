/** A retry with a version, which repairs a deploy that forgot to raise it. No run gets a version that its steps don't fit. */

import type { HandlerContext } from '../../../core/hooks/index.ts';
import type { CachedRun } from '../replay/cache.ts';
import { isNewer } from '../replay/fit.ts';
import { startReplay } from '../replay/start-replay.ts';
import { changeVersion } from '../stored/transitions.ts';

const COUNT_FOR_MS = 1000;

/** @returns whether the run has got the version */
export async function renumber(cached: CachedRun, version: number, chosenBy: 'key' | 'selection'): Promise<boolean> {
  const { head } = cached.run;
  if (head.status !== 'running' || head.version === version) return false;
  const reason = await reasonToKeep(cached, version, chosenBy);
  if (reason !== null) {
    cached.services.countLeftAlone(`a retry with version ${version} has left their version alone, because ${reason}`);
    return false;
  }
  changeVersion(head, version);
  cached.startOver();
  return true;
}

async function reasonToKeep(cached: CachedRun, version: number, chosenBy: 'key' | 'selection'): Promise<string | null> {
  if (chosenBy === 'selection') {
    if (isNewer(cached)) return 'it is newer than the code';
    if (await fits(cached, cached.run.head.version ?? 0)) return 'their steps fit it';
  }
  return (await fits(cached, version)) ? null : `their steps don't fit version ${version}`;
}

/** It replays a copy, because a replay leaves marks in its run. */
async function fits({ run, services }: CachedRun, version: number): Promise<boolean> {
  const copy = run.copyForReplay();
  changeVersion(copy.head, version);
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
