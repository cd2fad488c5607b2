/**
 * The names of the files in a version-2 directory: `log.<hex zxid>` and `snapshot.<hex zxid>[.gz|.snappy]`, in lower
 * case without leading zeros. Like ZooKeeper, we ignore files with other names.
 */

import { toZxid, type Zxid } from '../../../core/kit/zxid.ts';
import type { FileSystem } from '../../kit/files/file-system.ts';

export interface NamedFile {
  readonly name: string;
  readonly path: string;
  /** The first zxid of a log; the last one of a snapshot when its writing began. */
  readonly zxid: Zxid;
  /** For snapshots only. */
  readonly compression: Compression;
}

/** The name of a log file until its header is written. */
export const LOG_TEMPORARY = 'tmp.log';

type FileKind = 'log' | 'snapshot';
export type Compression = 'none' | 'gz' | 'snappy';

export function fileName(kind: FileKind, zxid: Zxid, compression: Compression = 'none'): string {
  return `${kind}.${zxid.toString(16)}${compression === 'none' ? '' : `.${compression}`}`;
}

/** The log or snapshot files of a directory, in ascending order of their zxids. */
export function listFiles(fileSystem: FileSystem, directory: string, kind: FileKind): NamedFile[] {
  const files: NamedFile[] = [];
  for (const name of fileSystem.list(directory)) {
    const parsed = parseName(kind, name);
    if (parsed !== null) files.push({ name, path: `${directory}/${name}`, ...parsed });
  }
  return files.sort((a, b) => a.zxid - b.zxid);
}

/** The log files that together hold every record after `zxid`: from the last one that starts at or before it. */
export function logsAfter(logs: readonly NamedFile[], zxid: Zxid): NamedFile[] {
  let first = 0;
  for (let index = 0; index < logs.length; index++) {
    const log = logs[index];
    if (log !== undefined && log.zxid <= zxid) first = index;
  }
  return logs.slice(first);
}

const NAMES: Readonly<Record<FileKind, RegExp>> = {
  log: /^log\.([0-9a-f]{1,16})$/,
  snapshot: /^snapshot\.([0-9a-f]{1,16})(?:\.(gz|snappy))?$/,
};

function parseName(kind: FileKind, name: string): { readonly zxid: Zxid; readonly compression: Compression } | null {
  const match = NAMES[kind].exec(name);
  if (match?.[1] === undefined) return null;
  const compression = match[2] === 'gz' || match[2] === 'snappy' ? match[2] : 'none';
  return { zxid: toZxid(Number.parseInt(match[1], 16)), compression };
}

/** The first bytes of a snapshot file, one character per byte. */
export const SNAPSHOT_MAGIC: Readonly<Record<Compression, string>> = Object.freeze({
  none: 'ZKSN',
  gz: '\x1f\x8b',
  snappy: '\x82SNAPPY\0',
});
