/** For commands that work with or without a running process: finds the process of a configuration, or else its data. */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { VERSION_DIRECTORY } from '../../ensemble/replicas.ts';
import type { EnsembleConfig } from '../../ensemble/settings.ts';
import { AdminClient, NotRunningError } from '../../kit/admin/admin-client.ts';
import type { ProcessName } from '../../kit/admin/admin-protocol.ts';
import { processOf } from './configured-server.ts';

/** The options that name a process. Without them, the command looks for the one of its configuration. */
export interface ProcessFlags {
  readonly clientPort?: number;
  readonly pid?: number;
}

export function namedProcess({ clientPort, pid }: ProcessFlags): ProcessName | null {
  return pid === undefined ? (clientPort ?? null) : { pid };
}

/** Null if no process runs at the configuration's address. @throws AmbiguousProcessError */
export async function connectIfRunning(ensemble: EnsembleConfig): Promise<AdminClient | null> {
  // Its port is not known, and the process on the default one is another.
  if (ensemble.connect === null && ensemble.servers[0]?.clientPort === 0) return null;
  try {
    return await AdminClient.connect(processOf(ensemble), ensemble.connect === null ? 'only' : 'any');
  } catch (error) {
    if (error instanceof NotRunningError) return null;
    throw error;
  }
}

/** Whether a process has ever run in the configuration's data directory. */
export function hasData({ servers, inMemory }: EnsembleConfig): boolean {
  return !inMemory && servers.some(({ dataDir }) => existsSync(join(dataDir, VERSION_DIRECTORY)));
}
