/** What a guest does before it may take over: it finds the errors that a start would find, and loads the code that a start needs. */

import { judge, refusalOf } from '../../../../core/events/plan/mismatches.ts';
import { ConfigError } from '../../../../core/kit/errors.ts';
import { checkDataDirectory } from '../../../ensemble/replicas.ts';
import { ensemblePorts, readSecurity } from '../../../ensemble/settings.ts';
import { pipelineSeams } from '../../../events/shared/seams.ts';
import type { Znodes } from '../../../events/shared/znodes.ts';
import { systemCodeOf } from '../../../kit/files/storage-errors.ts';
import type { Log } from '../../../kit/logger.ts';
import { checkPipelines } from '../../../pipelines/base/config/check-pipelines.ts';
import { startPoolsEarly } from '../../../pipelines/base/handler/handler-pool.ts';
import { mainThreadLoader } from '../../../pipelines/base/plugins/plugin-loader.ts';
import { schemasOf } from '../../../pipelines/base/schemas/schemas.ts';
import { type HttpLink, RuntimeConnectionError } from '../../calls/link/http-link.ts';
import type { LoadedConfig } from '../../config/load.ts';
import { placesOf } from '../../data/directory/data-directories.ts';
import { type Comparison, wantedBy } from '../../services/catalog/comparison.ts';
import { withoutConverted } from '../../services/catalog/old-keep-names.ts';
import { partitionProblems } from '../../services/catalog/partition-counts.ts';

/** Each takes about 10 MiB, in every guest. */
const HANDLER_THREADS_MAX = 4;

/** Loads the plugins, but creates no step and runs no hook. @throws ConfigError, PluginError */
export async function checkPlugins({ config, directory, file }: LoadedConfig, log: Log): Promise<void> {
  const [origin, seams] = [file ?? 'configuration', pipelineSeams(log)];
  await readSecurity(config.ensemble);
  await checkPipelines({ config, loader: mainThreadLoader(directory, seams), origin, directory, seams });
  await schemasOf({ schemas: config.schemas, directory, origin, services: null });
}

/** Asks the owner whether the stored pipelines allow this configuration. @throws ConfigError, RuntimeConnectionError */
export async function checkAgainstOwner({ config, file }: LoadedConfig, link: HttpLink, signal: AbortSignal) {
  const body = JSON.stringify({ pipelines: wantedBy(config) });
  const found = await link.call<Comparison>('config.compare', body, { signal });
  const { problems, mismatches, partitionCounts } = withoutConverted(found, config);
  const refused = judge(mismatches, config).refused.map(refusalOf);
  const all = [...problems, ...partitionProblems(config, partitionCounts), ...refused].map((problem) => ({
    origin: file ?? 'configuration',
    ...problem,
  }));
  if (all.length > 0) throw new ConfigError(all);
}

/** The pipelines of this configuration that the owner does not run. */
export async function idlePipelines({ config }: LoadedConfig, link: HttpLink, signal: AbortSignal) {
  const owned = await link.call<readonly string[]>('join.pipelines', '{}', { signal });
  return config.pipelines.flatMap(({ name, formerly }) =>
    owned.includes(name) || owned.includes(formerly ?? name) ? [] : name,
  );
}

/** Checks that the replicas and their directories fit the owner's files. @throws DataDirectoryError, ForeignFileError */
export function checkDirectories({ config }: LoadedConfig): void {
  try {
    for (const place of placesOf(config.ensemble)) checkDataDirectory(place);
  } catch (error) {
    // The owner may purge a file between the listing and the read.
    if (systemCodeOf(error) !== 'ENOENT') throw error;
  }
}

/**
 * The ports that a takeover needs, and that the owner's end will not free. Hosts are not compared, because their addresses may
 * overlap.
 */
export async function newPorts({ config: { ensemble } }: LoadedConfig, link: HttpLink, signal: AbortSignal) {
  const owned = await link.call<readonly number[]>('join.ports', '{}', { signal });
  return ensemblePorts(ensemble).filter(
    ({ key, port }) => port !== 0 && !owned.includes(port) && !(key === 'kafkaPort' && ensemble.kafkaPortFallback),
  );
}

/** Compares the propagators with what `events move` has stored. @throws ConfigError, RuntimeConnectionError */
export async function checkPropagators({ config, file }: LoadedConfig, link: HttpLink, signal: AbortSignal) {
  const { checkMoves } = await import('../../services/move/topic-places.ts');
  const [znodes, origin] = [ownerZnodes(link, signal), file ?? 'the configuration'];
  await checkMoves(config, { znodes, origin, at: 'start' });
}

/** Compares the schemas with their registries, and registers none. @throws ConfigError, RuntimeConnectionError */
export async function checkSchemas(
  { config, directory, file }: LoadedConfig,
  link: HttpLink,
  signal: AbortSignal,
  log: Log,
) {
  const services = { znodes: ownerZnodes(link, signal), seams: pipelineSeams(log), closing: signal };
  const origin = file ?? 'configuration';
  await schemasOf({ schemas: config.schemas, directory, origin, services, registers: false });
}

/** The link reports the 404 for a missing znode as a refusal. */
function nullIfMissing(error: unknown): null {
  if (error instanceof RuntimeConnectionError && error.code === 'REFUSED') return null;
  throw error;
}

interface ZnodeResponse {
  readonly data: string | null;
  readonly stat: { readonly version: number };
  readonly isCut: boolean;
}

/** Reads znodes that contain text. */
function ownerZnodes(link: HttpLink, signal: AbortSignal): Znodes {
  return {
    async read(path) {
      const ask = <Answer>(name: string) =>
        link.call<Answer>(name, JSON.stringify({ path }), { signal }).catch(nullIfMissing);
      const found = await ask<ZnodeResponse>('znodes.read');
      if (found === null) return null;
      const data = found.isCut ? await ask<string>('join.znode') : (found.data ?? '');
      return data === null ? null : { data: Buffer.from(data), version: found.stat.version };
    },
    commit: () => Promise.reject(new Error("a guest's checks must not change znodes")),
  };
}

/** Starts the threads of the first handlers. They load no plugin before the takeover. @returns a function that ends unused ones */
export function startHandlerThreads({ config }: LoadedConfig): () => Promise<unknown> {
  const handlers = config.pipelines.flatMap(({ handler }) => handler ?? []);
  let count = 0;
  return startPoolsEarly(
    handlers.filter(({ threads }) => {
      count += threads;
      return count <= HANDLER_THREADS_MAX;
    }),
  );
}

/** A module that is missing here is only loaded later, while callers wait. */
export async function loadOwnerCode(): Promise<void> {
  await Promise.all([
    import('../../api/sockets/guest-api.ts'),
    import('../../assembly/runtime.ts'),
    import('../../data/directory/local-topics.ts'),
    import('../../assembly/parts/runtime-parts.ts'),
    import('../../services/catalog/pipeline-catalog.ts'),
    import('../../services/upgrade/upgrades.ts'),
    import('../../config/live/live-config.ts'),
    import('../../services/move/topic-places.ts'),
    import('../../api/page-server/dashboard.ts'),
    import('../../api/page-server/page-server.ts'),
    import('../../api/requests/all-requests.ts'),
    import('../../../client/bus-client.ts'),
    import('../../../client/index.ts'),
    import('../../../kit/bus/control.ts'),
    import('../../../pipelines/pipelines.ts'),
    import('../../../pipelines/base/state/store-folders.ts'),
    import('../../../events/shared/client-znodes.ts'),
    import('../../../events/shared/tree-access/client-tree.ts'),
    import('../../../events/topics.ts'),
  ]);
  import.meta.runImports?.();
}
