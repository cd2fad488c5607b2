/**
 * Checks, locks and prepares the data directory of a process, in its main thread. The replicas' threads rely on that.
 *
 *     one server     <dataDir>/myid, <dataDir>/version-2/…                 (ZooKeeper's own layout)
 *     an ensemble    <dataDir>/<replica>/myid, <dataDir>/<replica>/version-2/…
 *     separate logs  <dataLogDir>/version-2/log.…, <dataLogDir>/<replica>/version-2/log.…
 *
 * `openDataDirectory` writes nothing before the checks have passed and the directory is locked.
 */

import fs from 'node:fs';
import { isLogHeader, LOG_HEADER_SIZE } from '../../../core/ensemble/jute/log-header.ts';
import { isSystemError } from '../../../core/kit/errors.ts';
import { type PeerId, toPeerId } from '../../../core/kit/ids.ts';
import { wallMs } from '../../kit/clock.ts';
import { type DirectoryLock, type LockOptions, lockDirectory } from '../../kit/files/directory-lock.ts';
import { guardRoots, nodeFileSystem, readFully, replaceFile } from '../../kit/files/file-system.ts';
import {
  DataDirectoryError,
  EpochFileError,
  ForeignFileError,
  fullDiskFix,
  systemCodeOf,
} from '../../kit/files/storage-errors.ts';
import { checkEnsembleChange, type EnsembleChange, prepareEnsembleChange } from './ensemble-change.ts';
import { readEpoch } from './epoch-files.ts';
import { type Compression, listFiles, SNAPSHOT_MAGIC } from './file-names.ts';
import { myIdText } from './my-id.ts';
import { type HistoryDirectories, historyOf, type ReplicaDirectories, VERSION_DIRECTORY } from './replica-place.ts';

export interface DataDirectorySpec {
  readonly path: string;
  /** The directory of the txn logs, with the same layout. Default: `path`. */
  readonly logPath?: string;
  /** The replicas of this process. `single`: one server, in ZooKeeper's own layout. */
  readonly layout: { readonly single: PeerId } | { readonly replicas: readonly PeerId[] };
}

interface DataDirectoryOptions extends DataDirectorySpec {
  /**
   * Another process has taken over the directory while this one was suspended: stop at once, and write nothing more.
   */
  readonly onLost: () => void;
  readonly onDeleted?: LockOptions['onDeleted'];
}

export interface DataDirectory {
  placeOf(peer: PeerId): ReplicaDirectories;
  /** Unlocks the directory. Close the storage of all replicas first. */
  release(): void;
}

/**
 * Creates missing directories.
 * @throws DataDirectoryError, ForeignFileError, DirectoryInUseError; with nothing changed, except for new empty
 *   directories
 */
export function openDataDirectory(options: DataDirectoryOptions): DataDirectory {
  try {
    return openChecked(options);
  } catch (cause) {
    // The checks cannot foresee every failure, such as read-only mounts and full disks.
    if (!isSystemError(cause)) throw cause;
    throw new DataDirectoryError(
      options.path,
      `it cannot be used (${cause.message})${fullDiskFix(options.path, cause)}`,
      { cause },
    );
  }
}

/** All checks but the lock. Changes nothing. @throws as `openDataDirectory` */
export function checkDataDirectory(place: DataDirectorySpec): void {
  const { roots, replicas, placeOf } = partsOf(place);
  for (const root of roots) checkRoot(root, place.layout);
  for (const peer of replicas) checkReplica(placeOf(peer), peer);
  if (!('single' in place.layout)) checkEnsembleChange(ensembleChangeOf(place));
}

function openChecked({ onLost, onDeleted, ...place }: DataDirectoryOptions): DataDirectory {
  checkDataDirectory(place);
  const { roots, replicas, placeOf } = partsOf(place);
  const locks: DirectoryLock[] = [];
  const release = (): void => {
    for (const lock of locks) lock.release();
  };
  try {
    for (const root of roots) locks.push(prepare(root, { onLost, onDeleted, now: wallMs }));
    // Check again: before the lock, another process could change the files.
    for (const peer of replicas) checkReplica(placeOf(peer), peer);
    if (!('single' in place.layout)) prepareEnsembleChange(ensembleChangeOf(place));
    for (const peer of replicas) prepareReplica(placeOf(peer), peer);
  } catch (error) {
    release();
    throw error;
  }
  const guardedRoots = onDeleted === undefined ? [] : locks.map(({ mark }) => mark);
  const endGuard = guardRoots(guardedRoots);
  return {
    placeOf: (peer) => ({ ...placeOf(peer), guardedRoots }),
    release() {
      endGuard();
      release();
    },
  };
}

function partsOf({ path, logPath = path, layout }: DataDirectorySpec) {
  const pathBelow = (root: string, peer: PeerId): string => ('single' in layout ? root : `${root}/${peer}`);
  return {
    roots: path === logPath ? [path] : [path, logPath],
    replicas: 'single' in layout ? [layout.single] : layout.replicas,
    placeOf: (peer: PeerId): ReplicaDirectories => ({
      replicaPath: pathBelow(path, peer),
      logPath: pathBelow(logPath, peer),
    }),
  };
}

function ensembleChangeOf(place: DataDirectorySpec): EnsembleChange {
  const { path } = place;
  const { replicas: wanted, placeOf } = partsOf(place);
  return { path, onDisk: replicasIn(path), wanted, placeOf };
}

/** Whether a replica has stored anything there. */
export function holdsData(path: string): boolean {
  return replicasIn(path).length > 0 || fs.existsSync(`${path}/${VERSION_DIRECTORY}`);
}

/** The replicas that have a folder there. Empty for a new directory, and for that of a single server. */
export function replicasIn(path: string): readonly PeerId[] {
  const names = fs.existsSync(`${path}/.`) ? fs.readdirSync(path) : [];
  return names.filter((name) => isReplicaDirectory(path, name)).map((name) => toPeerId(Number(name)));
}

function checkRoot(path: string, layout: DataDirectorySpec['layout']): void {
  const stat = fs.statSync(path, { throwIfNoEntry: false });
  if (stat === undefined) return;
  if (!stat.isDirectory()) throw new DataDirectoryError(path, 'it is not a directory');
  const names = fs.readdirSync(path);
  const isSingle = names.includes(VERSION_DIRECTORY);
  const ensemble = names.filter((name) => isReplicaDirectory(path, name));
  if ('single' in layout && ensemble.length > 0 && !isSingle) {
    throw new DataDirectoryError(path, `it holds an ensemble (replicas ${ensemble.join(', ')}), not a single server`);
  }
  if (!('single' in layout) && isSingle) {
    const stay = 'set ensemble.replicas (--replicas) to 1';
    const grow = `first copy version-2 to the directory of each replica (${path}/1 …), and move the old one away`;
    throw new DataDirectoryError(
      path,
      `it holds a single server, not an ensemble: ${stay}. For more replicas, ${grow}`,
    );
  }
  const isOurs = isSingle || ensemble.length > 0 || names.includes('myid');
  const foreign = names.filter((name) => !OWN_NAMES.test(name) && !isUnfinishedReplica(path, name));
  if (!isOurs && foreign.length > 0) {
    const shown = foreign.slice(0, 3).join(', ');
    throw new DataDirectoryError(path, `it holds other files (${shown}) and no ensemble: choose another directory`);
  }
}

/** What an unused data directory may contain: our locks, secret, claim on a backup and stores of keys, hidden files, lost+found, ZooKeeper's markers. */
const OWN_NAMES =
  /^(\..*|threadkeeper\.(lock\..*|(session-secret|continuous)(\.tmp)?)|stores|lost\+found|initialize|zookeeper_server\.pid|version-2\.damaged-\d+)$/;

const REPLICA_NAME = /^(0|[1-9]\d{0,2})$/;

/** A crash in the first start can leave an empty folder. */
function isUnfinishedReplica(path: string, name: string): boolean {
  const folder = `${path}/${name}`;
  if (!REPLICA_NAME.test(name) || fs.statSync(folder, { throwIfNoEntry: false })?.isDirectory() !== true) return false;
  return fs.readdirSync(folder).length === 0;
}

function isReplicaDirectory(path: string, name: string): boolean {
  if (!REPLICA_NAME.test(name)) return false;
  return fs.existsSync(`${path}/${name}/${VERSION_DIRECTORY}`) || fs.existsSync(`${path}/${name}/myid`);
}

function checkReplica(place: ReplicaDirectories, peer: PeerId): void {
  const { replicaPath, logPath } = place;
  for (const path of [replicaPath, logPath]) {
    const stat = fs.statSync(path, { throwIfNoEntry: false });
    if (stat !== undefined && !stat.isDirectory()) throw new DataDirectoryError(path, 'it is not a directory');
  }
  checkMyId(replicaPath, peer);
  checkHistoryFiles(place);
}

/** @throws ForeignFileError, DataDirectoryError if a start would refuse a replica's snapshots, logs or epochs */
export function checkHistoryFiles(place: ReplicaDirectories): void {
  const { snapshots, logs } = historyOf(place);
  for (const directory of new Set([snapshots, logs])) checkVersionDirectory(directory);
  for (const log of listFiles(nodeFileSystem, logs, 'log')) checkHeader(log.path, isLogStart);
  for (const snapshot of listFiles(nodeFileSystem, snapshots, 'snapshot')) {
    checkHeader(snapshot.path, (bytes) => isSnapshotStart(bytes, snapshot.compression));
  }
  if (snapshots !== logs) checkApart({ snapshots, logs });
  for (const name of ['acceptedEpoch', 'currentEpoch']) checkEpoch(snapshots, name);
}

function checkVersionDirectory(directory: string): void {
  const stat = fs.statSync(directory, { throwIfNoEntry: false });
  if (stat === undefined) return;
  if (!stat.isDirectory()) throw new ForeignFileError(directory, 'it is not a directory');
  checkAccess(directory);
}

// ZooKeeper refuses this too: dataLogDir was changed but the files were not moved, so their content would be lost.
function checkApart({ snapshots, logs }: HistoryDirectories): void {
  const [log] = listFiles(nodeFileSystem, snapshots, 'log');
  if (log !== undefined) throw new ForeignFileError(log.path, `txn logs belong in ${logs}: move it there`);
  const [snapshot] = listFiles(nodeFileSystem, logs, 'snapshot');
  if (snapshot !== undefined) {
    throw new ForeignFileError(snapshot.path, `snapshots belong in ${snapshots}: move it there`);
  }
}

export const MY_ID_ADVICE = 'if the directory belongs to this replica, remove its myid';

function checkMyId(path: string, peer: PeerId): void {
  const problem = myIdProblem(path, peer);
  if (problem !== null) throw new DataDirectoryError(path, `${problem}: ${MY_ID_ADVICE}`);
}

/** An empty one is fine, and is written again: earlier releases did not sync it, so a power cut could empty it. */
export function myIdProblem(path: string, peer: PeerId): string | null {
  const text = myIdText(path) ?? '';
  if (text === '' || text === String(peer)) return null;
  return `its myid is ${JSON.stringify(text.slice(0, 16))}, but the configuration has replica ${peer} here`;
}

function checkEpoch(directory: string, name: string): void {
  try {
    readEpoch(nodeFileSystem, directory, name);
  } catch (error) {
    if (error instanceof EpochFileError) throw new ForeignFileError(error.path, error.message);
    throw error;
  }
}

// A crash can leave a new file empty, short, or full of zeros. Any other content is not ours.
function checkHeader(path: string, isOurs: (bytes: Buffer) => boolean): void {
  const fd = nodeFileSystem.open(path, 'read');
  try {
    const bytes = readFully(nodeFileSystem, fd, 0, LOG_HEADER_SIZE);
    if (bytes.some((byte) => byte !== 0) && !isOurs(bytes)) {
      throw new ForeignFileError(path, `it begins with ${bytes.subarray(0, 8).toString('hex')}`);
    }
  } finally {
    nodeFileSystem.close(fd);
  }
}

function isLogStart(bytes: Buffer): boolean {
  return bytes.length < LOG_HEADER_SIZE ? 'ZKLG'.startsWith(bytes.toString('latin1', 0, 4)) : isLogHeader(bytes);
}

function isSnapshotStart(bytes: Buffer, compression: Compression): boolean {
  const magic = SNAPSHOT_MAGIC[compression];
  return magic.startsWith(bytes.toString('latin1', 0, magic.length));
}

function checkAccess(path: string): void {
  try {
    fs.accessSync(path, fs.constants.R_OK | fs.constants.W_OK | fs.constants.X_OK);
  } catch (cause) {
    throw new DataDirectoryError(path, `it is not writable (${systemCodeOf(cause)})`, { cause });
  }
}

function prepare(path: string, options: LockOptions): DirectoryLock {
  makePrivateDirectory(path);
  checkAccess(path);
  return lockDirectory(path, options);
}

/** A directory that has files keeps its mode: its owner may have opened it on purpose. */
export function makePrivateDirectory(path: string): void {
  const isNew = !fs.existsSync(path);
  nodeFileSystem.makeDirectory(path, 0o700);
  if (fs.readdirSync(path).every((name) => name === 'lost+found')) closeToOthers(path);
  if (isNew) hideFromGit(path);
}

/** Otherwise `git add -A` would commit the session secret. A folder that was there before may be the user's project. */
function hideFromGit(path: string): void {
  try {
    fs.writeFileSync(`${path}/.gitignore`, '*\n', { mode: 0o600 });
  } catch {
    // The next write reports what is wrong with the disk.
  }
}

/** The group keeps its permissions, because volumes of containers are shared through it. */
function closeToOthers(path: string): void {
  try {
    fs.chmodSync(path, fs.statSync(path).mode & 0o7770);
  } catch {
    // A volume may belong to another user, or have no modes.
  }
}

/** The folders come first: they show that the directory is ours, whatever a crash leaves of `myid`. */
function prepareReplica({ replicaPath, logPath }: ReplicaDirectories, peer: PeerId): void {
  for (const path of new Set([replicaPath, logPath])) nodeFileSystem.makeDirectory(`${path}/${VERSION_DIRECTORY}`);
  if (!myIdText(replicaPath)) replaceFile(nodeFileSystem, `${replicaPath}/myid`, Buffer.from(`${peer}\n`));
}
