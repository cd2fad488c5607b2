/**
 * The data directories of a process: one with a folder for each replica, or one for each replica in ZooKeeper's own layout, if the
 * configuration names several (the zoo.cfg of each server). They are locked until `release`.
 */

import { join } from 'node:path';
import type { BrokerGroups } from '../../../../core/hooks/steps.ts';
import { type PeerId, toPeerId } from '../../../../core/kit/ids.ts';
import type { ReplicaDirectories } from '../../../ensemble/replicas.ts';
import {
  checkDataDirectory,
  type DataDirectory,
  type DataDirectorySpec,
  openDataDirectory,
} from '../../../ensemble/replicas.ts';
import type { EnsembleConfig, ServerConfig } from '../../../ensemble/settings.ts';
import { wallMs } from '../../../kit/clock.ts';
import { refuseIfInUse } from '../../../kit/files/directory-lock.ts';
import { DirectoryInUseError } from '../../../kit/files/storage-errors.ts';
import type { Log } from '../../../kit/logger.ts';
import { wholeProcess } from '../../../kit/whole-process.ts';
import { removeLinks, restoreInPlace } from './folder.ts';
import { noteRestore, readRestore, whatIsUndone } from './last-restore.ts';

/** Folder in the data directory for the topics of the event log. */
export const EVENTS_FOLDER = 'events';
/** See join-folder.ts. */
export const JOIN_FOLDER = '.join';

export interface DataDirectories {
  /** Aborted, with the cause, once the only data directory is found deleted. */
  readonly deleted: AbortSignal;
  placeOf(id: PeerId): ReplicaDirectories;
  release(): void;
}

/** @throws DataDirectoryError or another storage error; no directory is locked then */
export function openDirectories(config: EnsembleConfig, log: Log): DataDirectories {
  const opened = new Map<PeerId, DataDirectory>();
  const release = (): void => {
    for (const directory of new Set(opened.values())) directory.release();
  };
  const deleted = new AbortController();
  try {
    const places = placesOf(config);
    for (const place of places) {
      const restored = restoreInPlace(place, (manifest) => {
        checkDataDirectory(place);
        noteRestore(place.path, manifest);
        if (manifest.isFinal) log('info', `continuing where the last process stopped cleanly, at ${manifest.time}`);
        else log('warn', `restoring a backup: ${whatIsUndone(Date.parse(manifest.time))}`);
      });
      if (restored !== null) log('info', restored);
      // Even an orderly stop would write to the other process's files.
      const onLost = (): void => wholeProcess().exitAtOnce(`another process has taken over ${place.path}`, log);
      const onDeleted = (): void => {
        const cause = `data directory ${place.path} or its lock was deleted, so new writes would be lost`;
        log('error', `${cause}; the runtime stops`);
        deleted.abort(new Error(`${cause}; the runtime has stopped`));
      };
      // A replica with a directory of its own gets its history back from the others.
      const directory = openDataDirectory({ ...place, onLost, onDeleted: places.length === 1 ? onDeleted : undefined });
      for (const id of 'single' in place.layout ? [place.layout.single] : place.layout.replicas) {
        opened.set(id, directory);
      }
    }
    const ofReplicas = config.servers.flatMap(({ dataDir, dataLogDir }) => [dataDir, dataLogDir ?? dataDir]);
    removeLinks([config.dataDir, join(config.dataDir, EVENTS_FOLDER), ...ofReplicas]);
  } catch (error) {
    release();
    throw withAdvice(error);
  }
  return {
    deleted: deleted.signal,
    placeOf(id) {
      const directory = opened.get(id);
      if (directory === undefined) throw new RangeError(`there is no replica ${id}`);
      return directory.placeOf(id);
    },
    release,
  };
}

/** Takes no lock. @returns null if no process uses the directories */
export function useOfDirectories(config: EnsembleConfig): DirectoryInUseError | null {
  for (const { path } of config.inMemory ? [] : placesOf(config)) {
    try {
      refuseIfInUse(path, wallMs());
    } catch (error) {
      // A directory that is missing or unreadable is reported when it is opened.
      if (error instanceof DirectoryInUseError) return withAdvice(error);
    }
  }
  return null;
}

function withAdvice<Failure>(error: Failure): Failure {
  if (error instanceof DirectoryInUseError)
    error.message += ': stop that process, choose another directory, or share it with defineApp or start --join';
  return error;
}

/** The directories of a configuration, with their layouts. */
export function placesOf(config: EnsembleConfig): readonly DataDirectorySpec[] {
  const { servers, dataDir, dataLogDir } = config;
  if (servers.length > 1 && servers.every((server) => isInFolder(server, config))) {
    const replicas = servers.map(({ id }) => toPeerId(id));
    return [{ path: dataDir, logPath: dataLogDir ?? dataDir, layout: { replicas } }];
  }
  return servers.map(({ id, dataDir: path, dataLogDir: logPath }) => ({
    path,
    logPath: logPath ?? path,
    layout: { single: toPeerId(id) },
  }));
}

function isInFolder(server: ServerConfig, { dataDir, dataLogDir }: EnsembleConfig): boolean {
  const folder = String(server.id);
  const logFolder = dataLogDir === null ? null : join(dataLogDir, folder);
  return server.dataDir === join(dataDir, folder) && server.dataLogDir === logFolder;
}

/** Where the pipelines have their stores of keys. Null: in memory. */
export function storeDirectoryOf({ inMemory, storeDir, dataDir }: EnsembleConfig): string | null {
  return inMemory ? null : (storeDir ?? join(dataDir, 'stores'));
}

/** @throws DataDirectoryError */
export function restoreOf({ inMemory, connect, dataDir }: EnsembleConfig): BrokerGroups['restore'] {
  return inMemory || connect !== null ? undefined : readRestore(dataDir);
}
