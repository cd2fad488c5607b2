/**
 * For `config lint`: compares a configuration with the running process, or else with its data directory, which stays untouched.
 *
 * The catalog is read from the replicas' files. Only if a pipeline leaves a place are its topics needed: then a copy is opened.
 */

import { constants, cpSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { type DataTree, NO_ROW } from '../../../core/ensemble/index.ts';
import type { LoadedConfig } from '../../app/config/load.ts';
import { JOIN_FOLDER } from '../../app/data/directory/data-directories.ts';
import type { CatalogReader } from '../../app/services/catalog/catalog-znodes.ts';
import { type Comparison, compareWithStored, wantedBy } from '../../app/services/catalog/comparison.ts';
import { withoutConverted } from '../../app/services/catalog/old-keep-names.ts';
import { readPartitionCounts } from '../../app/services/catalog/partition-counts.ts';
import { openQuietly } from '../../app/start/open-quietly.ts';
import { type VerifiedReplica, verifyReplica } from '../../ensemble/files.ts';
import { VERSION_DIRECTORY } from '../../ensemble/replicas.ts';
import type { EnsembleConfig } from '../../ensemble/settings.ts';
import { AdminClient, RefusedError } from '../../kit/admin/admin-client.ts';
import { wallMs } from '../../kit/clock.ts';
import { refuseIfInUse } from '../../kit/files/directory-lock.ts';
import { nodeFileSystem } from '../../kit/files/file-system.ts';
import { ask } from '../base/asking.ts';
import { connectIfRunning, hasData, namedProcess, type ProcessFlags } from '../base/stopped-process.ts';

/** @returns null if there is nothing to compare with  @throws Error if there is, but it cannot be read */
export async function compareConfig(loaded: LoadedConfig, flags: ProcessFlags): Promise<Comparison | null> {
  const { config } = loaded;
  const { ensemble } = config;
  const named = namedProcess(flags);
  const client = named === null ? await connectIfRunning(ensemble) : await AdminClient.connect(named);
  try {
    const params = { pipelines: wantedBy(config), dataDir: named === null ? ensemble.dataDir : undefined };
    if (client !== null) return withoutConverted(await ask(client, 'config.compare', params), config);
  } catch (error) {
    if (!(error instanceof RefusedError && error.code === 'OTHER_DATA')) throw error;
  } finally {
    client?.close();
  }
  return hasData(ensemble) ? withoutConverted(await compareWithDirectory(loaded), config) : null;
}

async function compareWithDirectory(loaded: LoadedConfig): Promise<Comparison> {
  const { ensemble } = loaded.config;
  refuseIfInUse(ensemble.dataDir, wallMs());
  let needsTopics = false;
  const note = async (): Promise<null> => {
    needsTopics = true;
    return null;
  };
  const inspector = { leftovers: note, isUnfinished: note, partitionsOf: note };
  const znodes = readerOf(latestTree(ensemble));
  const found = await compareWithStored(wantedBy(loaded.config), { znodes, inspector });
  return needsTopics ? await compareWithCopy(loaded) : { ...found, partitionCounts: await readPartitionCounts(znodes) };
}

async function compareWithCopy(loaded: LoadedConfig): Promise<Comparison> {
  const { config } = loaded;
  const { ensemble } = config;
  const root = mkdtempSync(join(tmpdir(), 'threadkeeper-lint-'));
  const copies = new Map<string, string>();
  const copyOf = (path: string): string => {
    const [from, to] = [...copies].find(([known]) => path === known || path.startsWith(`${known}/`)) ?? [];
    if (from !== undefined && to !== undefined) return join(to, path.slice(from.length));
    const copy = join(root, String(copies.size));
    cpSync(path, copy, {
      recursive: true,
      mode: constants.COPYFILE_FICLONE,
      dereference: true,
      filter: (one) => !basename(one).startsWith('threadkeeper.lock.') && basename(one) !== JOIN_FOLDER,
    });
    copies.set(path, copy);
    return copy;
  };
  const foldersOf = ({ dataDir, dataLogDir }: Pick<EnsembleConfig, 'dataDir' | 'dataLogDir'>) => ({
    dataDir: copyOf(dataDir),
    dataLogDir: dataLogDir === null ? null : copyOf(dataLogDir),
  });
  try {
    const common = foldersOf(ensemble);
    const servers = ensemble.servers.map((server) => ({ ...server, ...foldersOf(server) }));
    const runtime = await openQuietly(loaded, { ensemble: { ...ensemble, ...common, servers } });
    try {
      return await runtime.catalog.compare(wantedBy(config));
    } finally {
      await runtime.close();
    }
  } finally {
    rmSync(root, { recursive: true, force: true });
  }
}

function latestTree({ servers, dataDir }: EnsembleConfig): DataTree {
  let latest: VerifiedReplica['state'] = null;
  for (const server of servers) {
    const [snapshots, logs] = [server.dataDir, server.dataLogDir ?? server.dataDir];
    const place = { snapshots: join(snapshots, VERSION_DIRECTORY), logs: join(logs, VERSION_DIRECTORY) };
    const { state } = verifyReplica(nodeFileSystem, place);
    if (state !== null && (latest === null || state.lastZxid > latest.lastZxid)) latest = state;
  }
  if (latest === null) throw new Error(`no replica in ${dataDir} can be read: run threadkeeper verify`);
  return latest.tree;
}

function readerOf(tree: DataTree): CatalogReader {
  const read = async (path: string) => {
    const row = tree.find(path);
    return row === NO_ROW ? null : { data: tree.data(row) ?? new Uint8Array(), version: tree.version(row) };
  };
  return {
    read,
    readMany: (paths) => Promise.all(paths.map(read)),
    children: async (path) => (tree.find(path) === NO_ROW ? [] : tree.childNames(tree.find(path))),
  };
}
