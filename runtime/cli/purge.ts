/**
 * `threadkeeper purge`: removes old snapshots and logs from data directories, like ZooKeeper's PurgeTxnLog and zkCleanup.sh. It only
 * removes what no recovery needs, so the server may be running. A compressed snapshot counts as kept only if it can be read to its
 * end.
 */

import { existsSync, readdirSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { NamedFile } from '../ensemble/files.ts';
import { CompressionError, purge, readSnapshot } from '../ensemble/files.ts';
import { type HistoryDirectories, VERSION_DIRECTORY } from '../ensemble/replicas.ts';
import { nodeFileSystem } from '../kit/files/file-system.ts';
import { ExitCode } from './base/exit-code.ts';
import { explainNoChange } from './base/printing.ts';

/**
 * Prints each file removed.
 * @param directories  a data directory; or the directory of the logs, then that of the snapshots
 * @param flags.n  snapshots to keep, at least 3
 * @returns the exit code
 */
export function runPurge(directories: readonly string[], { n: count }: { readonly n: number }): ExitCode {
  const [logs = '', snapshots = logs] = directories.map((directory) => resolve(directory));
  const places = placesOf(logs, snapshots);
  if (places.length === 0) {
    console.error(
      `threadkeeper: ${snapshots} is not a data directory: neither it nor a numbered folder has ${VERSION_DIRECTORY}`,
    );
    return ExitCode.usage;
  }
  let removed = 0;
  for (const place of places) {
    for (const path of purge(nodeFileSystem, place, { keep: count, isSound })) {
      console.log(`Removed ${path}`);
      removed += 1;
    }
  }
  if (removed === 0) explainNoChange(`it keeps the last ${count} snapshots with their logs, and no file is older`);
  return ExitCode.ok;
}

/** The files of one server, or of each replica of an ensemble. */
function placesOf(logs: string, snapshots: string): HistoryDirectories[] {
  const below = (root: string, folder: string): string => join(root, folder, VERSION_DIRECTORY);
  if (!existsSync(snapshots)) return [];
  const folders = ['', ...readdirSync(snapshots).filter((name) => /^\d{1,3}$/.test(name))];
  return folders
    .map((folder) => ({ logs: below(logs, folder), snapshots: below(snapshots, folder) }))
    .filter((place) => existsSync(place.snapshots));
}

function isSound(file: NamedFile): boolean {
  if (file.compression === 'none') return true;
  try {
    readSnapshot(nodeFileSystem, file, () => {});
    return true;
  } catch (error) {
    if (error instanceof CompressionError) return false;
    throw error;
  }
}
