/**
 * The folder of a backup: a data directory that changes from one complete backup to the next, wherever a run is interrupted.
 *
 *     threadkeeper.backup        the manifest of the complete backup: its origin, its moment and its files
 *     backup.partial/            what a run has copied so far, in pieces: new files, and new ends of files. Nothing else changes
 *     backup.partial/manifest    all pieces are durable: from here on the new backup counts, and `finishRun` moves them into place
 *
 * `finishRun` can be repeated, and the next run or start does so. A start refuses a folder with pieces and no manifest. It removes the
 * manifest of a complete one, so that no later run overwrites what the process writes there.
 */

import { hash } from 'node:crypto';
import fs from 'node:fs';
import { dirname, join } from 'node:path';
import { isSystemError } from '../../../../core/kit/errors.ts';
import { isWhole } from '../../../../core/kit/properties.ts';
import { wallMs } from '../../../kit/clock.ts';
import { lockDirectory } from '../../../kit/files/directory-lock.ts';
import { nodeFileSystem, readFully, replaceFile, writeFully } from '../../../kit/files/file-system.ts';
import { DataDirectoryError } from '../../../kit/files/storage-errors.ts';

export const MANIFEST_FILE = 'threadkeeper.backup';
export const PARTIAL_FOLDER = 'backup.partial';
/** In a data directory and in its backups: a random id, written by the first backup. */
export const ORIGIN_FILE = 'threadkeeper.origin';
/** In a data directory: folders with the hard links of a running backup. No topic can have such a name. */
export const LINKS_PREFIX = '@backup.';
export const CHUNK_BYTES = 1 << 20;
const NEXT_MANIFEST = 'manifest';
const VERSION = 1;

export class BackupError extends Error {
  readonly code = 'BACKUP';
  override readonly name = 'BackupError';
}

export interface BackupFile {
  /** Relative to the folder. */
  readonly path: string;
  readonly bytes: number;
  /** The inode and modification time of its source: if they and the size are the same, so is the content. */
  readonly stamp: string;
  /** How many of its first bytes the backup before had too. The rest is a piece. Null: the file is unchanged. */
  readonly keptBytes: number | null;
}

export interface Manifest {
  readonly origin: string;
  /** The time of the backup, in ISO 8601. */
  readonly time: string;
  readonly zxid: string;
  readonly files: readonly BackupFile[];
  /** By the folder of each partition, the offset after its last batch. Empty if an earlier release wrote it. */
  readonly endOffsets: Readonly<Record<string, number>>;
  /** By the same folders. */
  readonly topicIds: Readonly<Record<string, unknown>>;
  /** Where offsets continue, if a continuous backup has reserved that for this restore. */
  readonly firstOffset?: number | undefined;
  /** Whether it is the last moment of a process that stopped cleanly. */
  readonly isFinal?: boolean | undefined;
}

/** Null: the folder has no complete backup. @throws DataDirectoryError */
export function readManifest(folder: string): Manifest | null {
  return readManifestAt(folder, MANIFEST_FILE);
}

export function piecePath(folder: string, path: string, keptBytes: number): string {
  return join(folder, PARTIAL_FOLDER, `${hash('sha256', path)}.${keptBytes}`);
}

/** Makes the new backup count. Its pieces must be synced, and the folder locked. */
export function commitRun(folder: string, manifest: Manifest): void {
  const partial = join(folder, PARTIAL_FOLDER);
  nodeFileSystem.syncDirectorySync(folder);
  nodeFileSystem.syncDirectorySync(partial);
  replaceFile(
    nodeFileSystem,
    join(partial, NEXT_MANIFEST),
    Buffer.from(JSON.stringify({ version: VERSION, ...manifest })),
  );
}

/** Moves the pieces of a committed run into place, if there is one. The folder must be locked. Yields after each file. */
export function* finishRun(folder: string): Generator<void> {
  const next = readManifestAt(folder, join(PARTIAL_FOLDER, NEXT_MANIFEST));
  if (next === null) return;
  const changed = new Set<string>();
  const kept = new Set(next.files.map(({ path }) => path));
  // First, because it makes room.
  for (const { path } of readManifest(folder)?.files ?? []) {
    if (kept.has(path)) continue;
    fs.rmSync(join(folder, path), { force: true });
    for (const parent of parentsOf(path)) changed.add(parent);
    yield;
  }
  for (const file of next.files) {
    if (file.keptBytes === null) continue;
    placePiece(folder, file.path, file.keptBytes);
    if (file.keptBytes === 0) for (const parent of parentsOf(file.path)) changed.add(parent);
    yield;
  }
  const used = new Set(next.files.flatMap(({ path }) => parentsOf(path)));
  // The deepest first. An empty folder of a replica would count as a replica.
  for (const parent of [...changed].sort().reverse()) {
    const path = join(folder, parent);
    if (!used.has(parent)) fs.rmSync(path, { recursive: true, force: true });
    else nodeFileSystem.syncDirectorySync(path);
    yield;
  }
  nodeFileSystem.syncDirectorySync(folder);
  fs.renameSync(join(folder, PARTIAL_FOLDER, NEXT_MANIFEST), join(folder, MANIFEST_FILE));
  nodeFileSystem.syncDirectorySync(folder);
  fs.rmSync(join(folder, PARTIAL_FOLDER), { recursive: true, force: true });
}

function placePiece(folder: string, path: string, keptBytes: number): void {
  const piece = piecePath(folder, path, keptBytes);
  const target = join(folder, path);
  // It was placed before an interruption.
  if (!fs.existsSync(piece)) return;
  if (keptBytes === 0) {
    fs.mkdirSync(dirname(target), { recursive: true, mode: 0o700 });
    fs.renameSync(piece, target);
    return;
  }
  const from = fs.openSync(piece, 'r');
  try {
    const to = fs.openSync(target, 'r+');
    try {
      for (let at = 0, size = nodeFileSystem.size(from); at < size; at += CHUNK_BYTES) {
        const chunk = readFully(nodeFileSystem, from, at, Math.min(CHUNK_BYTES, size - at));
        writeFully(nodeFileSystem, to, chunk, keptBytes + at);
      }
      fs.fdatasyncSync(to);
    } finally {
      fs.closeSync(to);
    }
  } finally {
    fs.closeSync(from);
  }
  fs.rmSync(piece);
}

/** `a/b/c` has `a` and `a/b`. */
function parentsOf(path: string): readonly string[] {
  const names = path.split('/').slice(0, -1);
  return names.map((_, index) => names.slice(0, index + 1).join('/'));
}

/** What a start has to know before it uses a data directory. */
interface DataDirectoryPaths {
  readonly path: string;
  readonly logPath?: string;
}

/**
 * If the data directory is a backup, completes and checks it, and makes it an ordinary data directory.
 * @param prepare  throws if the start would refuse the directory, which then stays a backup
 * @returns a line for the log; null if it is not a backup
 * @throws DataDirectoryError, DirectoryInUseError
 */
export function restoreInPlace(
  { path, logPath = path }: DataDirectoryPaths,
  prepare: (manifest: Manifest) => void = () => {},
): string | null {
  const partial = join(path, PARTIAL_FOLDER);
  if (!fs.existsSync(partial) && !fs.existsSync(join(path, MANIFEST_FILE))) return null;
  try {
    const lock = lockDirectory(path, { onLost: () => {}, now: wallMs });
    try {
      for (const _ of finishRun(path));
      const problem = backupProblem({ path, logPath });
      if (problem !== null) throw new DataDirectoryError(path, problem);
      const manifest = readManifest(path);
      // Another process was faster.
      if (manifest === null) return null;
      prepare(manifest);
      const later = fs.existsSync(partial) ? '; a later backup into it was interrupted' : '';
      const line = `${path} is the backup of ${manifest.time}${later}; it becomes the data directory`;
      // The pieces first: without the manifest they would make the next start refuse.
      fs.rmSync(partial, { recursive: true, force: true });
      fs.rmSync(join(path, MANIFEST_FILE));
      nodeFileSystem.syncDirectorySync(path);
      return line;
    } finally {
      lock.release();
    }
  } catch (cause) {
    if (!isSystemError(cause)) throw cause;
    throw new DataDirectoryError(path, `its backup cannot be restored (${cause.message})`, { cause });
  }
}

/** Why a folder is not a whole backup; null if it is, and for an ordinary data directory. Changes nothing. */
export function backupProblem({ path, logPath = path }: DataDirectoryPaths): string | null {
  const unfinished = unfinishedStep(path);
  if (unfinished !== null) return unfinished;
  const manifest = readManifest(path);
  if (manifest === null) {
    if (!fs.existsSync(join(path, PARTIAL_FOLDER))) return null;
    return 'it holds an incomplete backup: run threadkeeper backup again, or use another backup';
  }
  const isWhole = (file: BackupFile): boolean =>
    [path, logPath].some((root) => sizeOf(join(root, file.path)) === file.bytes);
  const [first, ...others] = manifest.files.filter((file) => !isWhole(file));
  if (first === undefined) return null;
  const files = others.length === 0 ? `${first.path} is` : `${first.path} and ${others.length} more files are`;
  return `it holds an incomplete copy of a backup (${files} missing or changed): copy it again, or remove ${MANIFEST_FILE} to use it as it is`;
}

/** Null unless the files are between two backups. */
export function unfinishedStep(folder: string): string | null {
  if (!fs.existsSync(join(folder, PARTIAL_FOLDER, NEXT_MANIFEST))) return null;
  return 'a backup was interrupted in its last step: the next backup into it, or a start on it, completes that step';
}

/** Removes the links of backups during which the process was killed. The directories must be locked. */
export function removeLinks(directories: readonly string[]): void {
  for (const directory of new Set(directories)) {
    const names = nodeFileSystem.list(directory).filter((name) => name.startsWith(LINKS_PREFIX));
    for (const name of names) fs.rmSync(join(directory, name), { recursive: true, force: true });
  }
}

/** Null: there is no such file. */
export function sizeOf(path: string): number | null {
  return fs.statSync(path, { throwIfNoEntry: false })?.size ?? null;
}

function readManifestAt(folder: string, name: string): Manifest | null {
  if (!fs.existsSync(join(folder, name))) return null;
  const manifest = parseManifest(fs.readFileSync(join(folder, name), 'utf8'));
  if (manifest !== null) return manifest;
  throw new DataDirectoryError(folder, `its ${name} is damaged, or was written by a newer release`);
}

function parseManifest(text: string): Manifest | null {
  try {
    const { version, origin, time, zxid, files, endOffsets = {}, topicIds, firstOffset, isFinal } = JSON.parse(text);
    const isValid = [origin, time, zxid].every((value) => typeof value === 'string') && files.every(isBackupFile);
    const hasEnds = [...Object.values(endOffsets), firstOffset ?? 0].every(Number.isSafeInteger);
    return version === VERSION && isValid && hasEnds
      ? {
          origin,
          time,
          zxid,
          files,
          endOffsets,
          topicIds: { ...topicIds },
          firstOffset,
          ...(isFinal === true && { isFinal }),
        }
      : null;
  } catch {
    return null;
  }
}

export function isInside(path: unknown): boolean {
  return typeof path === 'string' && path.split(/[/\\]/).every((name) => !['', '.', '..'].includes(name));
}

/** Its paths are removed and written, so none may lead out of the folder. */
function isBackupFile({ path, bytes, stamp, keptBytes }: Readonly<Record<string, unknown>>): boolean {
  return isInside(path) && typeof stamp === 'string' && isWhole(bytes) && (keptBytes === null || isWhole(keptBytes));
}
