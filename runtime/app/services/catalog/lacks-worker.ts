/** Lets a web process on an external ensemble see that all workers are gone. */

import { EventZnodes, type ZnodesWithChildren } from '../../../events/shared/event-znodes.ts';
import { seamsWith } from '../../../events/shared/seams.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import { PROCESSES_PATH } from '../health/process-facts.ts';
import { readCatalog } from './catalog-znodes.ts';

const WITHIN_MS = 2000;

/** Whether pipelines have run, and no process has joined to run them. False if the ensemble does not respond, which is another finding. */
export async function lacksWorker(znodes: ZnodesWithChildren): Promise<boolean> {
  const late = AbortSignal.timeout(WITHIN_MS);
  const silent = seamsWith(() => {});
  return await raceAbort(isDeserted(new EventZnodes(znodes, silent, late)), late).catch(() => false);
}

async function isDeserted(znodes: EventZnodes): Promise<boolean> {
  return (await znodes.children(PROCESSES_PATH)).length === 0 && (await readCatalog(znodes)).entries.length > 0;
}
