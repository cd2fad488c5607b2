/** Opens the event log of a runtime: on the threads of its ensemble, or in memory if the ensemble is. */

import { wallMs } from '../../kit/clock.ts';
import { ignoresCase } from '../../kit/disk-traits.ts';
import type { Log } from '../../kit/logger.ts';
import { chance } from '../../kit/random.ts';
import type { ZnodesWithChildren } from '../shared/event-znodes.ts';
import { systemClock } from '../shared/seams.ts';
import { findLostTopics } from './admin/lost-topics.ts';
import type { Directories } from './disk/disks.ts';
import { EventLog } from './event-log.ts';
import type { MemoryParts } from './owners/memory-hosts.ts';
import { type OwnerEnsemble, threadHosts } from './owners/owner-hosts.ts';

export interface OpenEventLogOptions {
  readonly ensemble: OwnerEnsemble;
  readonly inMemory: boolean;
  /** Their disks are watched. */
  readonly directories?: Directories;
  readonly znodes: ZnodesWithChildren;
  readonly log: Log;
  /** See `EventLogOptions`. */
  readonly firstOffset?: number | undefined;
  readonly isOnlyWriter?: boolean;
  /** Only for an ensemble in memory. */
  readonly memory?: MemoryParts;
}

export async function openEventLog({
  ensemble,
  inMemory,
  directories,
  znodes,
  log,
  memory,
  firstOffset,
  isOnlyWriter = false,
}: OpenEventLogOptions): Promise<EventLog> {
  const hosts = inMemory
    ? (await import('./owners/memory-hosts.ts')).memoryHosts(ensemble, log, memory)
    : threadHosts(ensemble);
  const seams = {
    clock: systemClock,
    random: chance,
    log: { info: (text: string) => log('info', text), warn: (text: string) => log('warn', text) },
  };
  const run = `${wallMs().toString(36)}${Math.floor(chance() * 2 ** 24).toString(36)}`;
  // If the ensemble has lost the last reservation, an owner would take the first batch of a reused id for a duplicate.
  const firstProducerId = inMemory ? 0 : Math.floor(wallMs()) * 1000;
  const eventLog = new EventLog({
    znodes,
    hosts,
    seams,
    run,
    firstOffset,
    firstProducerId,
    isOnlyWriter,
    directories: inMemory ? undefined : directories,
    ignoresCase: !inMemory && directories !== undefined && ignoresCase(directories.dataDir),
  });
  if (!inMemory && directories !== undefined)
    eventLog.foundTopics = await findLostTopics(eventLog.znodes, `${directories.dataDir}/events`, seams.log);
  return eventLog;
}
