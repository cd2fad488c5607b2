/** Refuses a start while a process of an earlier release is live, before the start has changed anything. */

import { join } from 'node:path';
import { DATA_FORMAT } from '../../../../core/events/topics/data-format.ts';
import { isOutcome } from '../../../../core/kit/errors.ts';
import type { EventZnodes } from '../../../events/shared/event-znodes.ts';
import { DataDirectoryError } from '../../../kit/files/storage-errors.ts';
import { JoinFolder } from '../../data/directory/join-folder.ts';
import { readSurvivors } from '../health/process-facts.ts';

const STOP_ALL = 'Stop all processes of that release, and then start the new ones';

/** On an external ensemble. Only workers are listed there. @throws Error that names them */
export async function refuseOlderWorkers(znodes: EventZnodes, wait: (ms: number) => Promise<void>): Promise<void> {
  // A process without pipelines starts even if our znodes are closed to it.
  const live = await readSurvivors(znodes, ({ isOutdated }) => isOutdated === true, wait).catch((error) =>
    isOutcome(error, 'NO_AUTH') ? [] : Promise.reject(error),
  );
  const older = live.map(
    ({ name, version, pid, address }) => `process ${name} (Threadkeeper ${version}, pid ${pid} at ${address})`,
  );
  if (older.length === 0) return;
  throw new Error(`an earlier release still runs: ${older.toSorted().join(', ')}. ${STOP_ALL}`);
}

/** In a data directory. A guest opens the data itself whenever the owner is away. @throws DataDirectoryError */
export async function refuseOlderGuests(dataDir: string): Promise<void> {
  const folder = new JoinFolder(dataDir);
  const [older] = await folder.guestsWhose((ticket) => formatOfTicket(ticket) < DATA_FORMAT);
  if (older === undefined) return;
  const guest = `the process that listens on ${join(folder.path, older)}`;
  throw new DataDirectoryError(dataDir, `an earlier release still waits for it: ${guest}. ${STOP_ALL}`);
}

/** Up to format 14, a ticket ended with a random digit in lower case. */
function formatOfTicket(name: string): number {
  return /[A-Z]$/.test(name) ? Number.parseInt(name.slice(-1), 36) : 14;
}
