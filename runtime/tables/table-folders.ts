/**
 * Where the file of the tables lies: `<storeDir>/@tables/<number>/tables.sqlite`. Processes on Kafka may share a `storeDir`, so each takes
 * the first number that is free. SQLite's lock on a second file marks it as taken, and the system releases that when a process dies.
 */

import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { propertiesOf } from '../../core/kit/properties.ts';
import { nodeFileSystem } from '../kit/files/file-system.ts';
import { resultCodeOf } from '../kit/sql/sqlite-errors.ts';

const FILE = 'tables.sqlite';
const SQLITE_BUSY = 5;

export interface TableFolder {
  readonly file: string;
  /** Deletes the tables. */
  clear(): void;
  release(): void;
}

/** @param root  null for a process that keeps no files */
export function takeFolder(root: string | null): TableFolder {
  try {
    for (let number = 0; root !== null; number += 1) {
      const folder = lock(join(root, String(number)));
      if (folder !== null) return folder;
    }
  } catch (error) {
    // A process on Kafka may have no folder that it can write to.
    if (!['EACCES', 'EPERM', 'EROFS', 'ENOTDIR'].includes(String(propertiesOf(error).code))) throw error;
  }
  const folder = fs.mkdtempSync(join(tmpdir(), 'threadkeeper-tables-'));
  const release = (): void => fs.rmSync(folder, { recursive: true, force: true });
  return { file: join(folder, FILE), clear: () => clear(folder), release };
}

/** Deletes the tables that no process has open. */
export function clearUnusedFolders(root: string): void {
  for (const folder of unusedFolders(root)) folder.clear();
}

export function hasUnusedFolder(root: string): boolean {
  return unusedFolders(root).some(() => true);
}

/** Those with a file that no process has open. Each is taken until the next step. */
function* unusedFolders(root: string): Generator<TableFolder> {
  for (const name of fs.existsSync(root) ? fs.readdirSync(root) : []) {
    const folder = fs.existsSync(join(root, name, FILE)) ? lock(join(root, name)) : null;
    try {
      if (folder !== null) yield folder;
    } finally {
      folder?.release();
    }
  }
}

/** Null if the folder is taken. */
function lock(folder: string): TableFolder | null {
  fs.mkdirSync(folder, { recursive: true, mode: 0o700 });
  const database = new DatabaseSync(join(folder, 'lock'));
  try {
    database.exec('pragma journal_mode = memory; begin exclusive');
  } catch (error) {
    database.close();
    if (resultCodeOf(error) === SQLITE_BUSY) return null;
    throw error;
  }
  return { file: join(folder, FILE), clear: () => clear(folder), release: () => database.close() };
}

/** The file goes last, so that no log stays behind without it. */
function clear(folder: string): void {
  if (!fs.existsSync(folder)) return;
  for (const suffix of ['-wal', '-shm', '-journal', '']) fs.rmSync(join(folder, FILE + suffix), { force: true });
  nodeFileSystem.syncDirectorySync(folder);
}
