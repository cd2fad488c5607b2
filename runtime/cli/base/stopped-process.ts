/** For commands that work with or without a running process: finds the process of a configuration, or else its data. */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { Runtime } from '../../app/assembly/runtime.ts';
import type { LoadedConfig } from '../../app/config/load.ts';
import { AdminClient, NotRunningError } from '../../ensemble/admin/admin-client.ts';
import type { ProcessName } from '../../ensemble/admin/admin-protocol.ts';
import type { EnsembleConfig } from '../../ensemble/replica/ensemble-config.ts';
import { StandbyThreads } from '../../ensemble/replica/standby-threads.ts';
import { VERSION_DIRECTORY } from '../../ensemble/storage/replica-place.ts';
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

/**
 * Opens the data of a configuration for this command alone: no pipeline or plugin runs, and clients don't find it at its ports.
 * @throws as `start`, for example while another process has the directory
 */
export async function openQuietly(loaded: LoadedConfig, ensemble = loaded.config.ensemble): Promise<Runtime> {
  const { openLoaded } = await import('../../app/start/start-runtime.ts');
  const closed = { ui: null, adminPort: null, metricsPort: null, kafkaPort: null, registryPort: null, backup: null };
  const servers = ensemble.servers.map(({ secureClientPort: _, ...server }) => ({ ...server, clientPort: 0 }));
  const secureClientPort = ensemble.secureClientPort === null ? null : 0;
  const quiet = { ...ensemble, ...closed, servers, clientPort: 0, secureClientPort };
  const config = { ...loaded.config, ensemble: quiet, znodes: {}, plugins: [], schemas: {} };
  const { runtime, begun } = await openLoaded(
    { ...loaded, config },
    new StandbyThreads({ count: 0, storage: 'files' }),
    {
      pipelines: false,
      env: process.env,
      cwd: process.cwd(),
      log: (level, text) => (level === 'error' ? console.error(text) : undefined),
    },
  );
  await begun;
  return runtime;
}
