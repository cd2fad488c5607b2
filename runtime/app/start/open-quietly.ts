/** Opens the data of a configuration for one command or check: no pipeline or plugin runs, and clients don't find it at its ports. */

import type { EnsembleConfig } from '../../ensemble/settings.ts';
import { StandbyThreads } from '../../ensemble/standby.ts';
import { raceAbort } from '../../kit/race-abort.ts';
import type { Runtime } from '../assembly/runtime.ts';
import type { LoadedConfig } from '../config/load.ts';

interface QuietOptions {
  /** Takes the place of the configured one. */
  readonly ensemble?: EnsembleConfig;
  /** How long to wait for an external ensemble. Default: no limit. */
  readonly timeoutMs?: number;
  /** Like a web process, it then keeps its propagators. */
  readonly isStandIn?: boolean;
}

/** @throws as `start`, for example while another process has the directory */
export async function openQuietly(loaded: LoadedConfig, options: QuietOptions = {}): Promise<Runtime> {
  const { ensemble = loaded.config.ensemble, timeoutMs, isStandIn } = options;
  const { openLoaded } = await import('./start-runtime.ts');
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
      isCommand: true,
      onClaim: isStandIn ? () => {} : undefined,
      env: process.env,
      cwd: process.cwd(),
      log: (level, text) => (level === 'error' ? console.error(text) : undefined),
    },
  );
  const timeout = timeoutMs === undefined ? undefined : AbortSignal.timeout(timeoutMs);
  await raceAbort(begun, timeout).catch(async (error: unknown) => {
    if (!timeout?.aborted) throw error;
    await runtime.close();
    throw new Error(`cannot reach ${ensemble.connect} or its brokers within ${timeoutMs} ms`);
  });
  return runtime;
}
