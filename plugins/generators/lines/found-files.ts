/** Lists a directory: its files, which of them are followed, and which are backups of followed ones, judged by their names. */

import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { hasCode } from '../../../core/hooks/index.ts';
import { identityOf } from './tailed-file.ts';

export interface FollowedNames {
  /** The watched directory. */
  readonly directory: string;
  /** Whether to read a file of this name. */
  readonly matches: (name: string) => boolean;
}

export interface FoundFile {
  readonly path: string;
  readonly name: string;
  readonly identity: string;
  readonly size: number;
  readonly changedAtMs: number;
  /** Whether its own name matches. */
  readonly isFollowed: boolean;
  /** The followed log that this file is a backup of; null if it is not a backup, or compressed. */
  readonly original: string | null;
}

/** Whether it is the name of a followed file, or of a backup of one. */
export function isLogOrBackup({ matches }: FollowedNames, name: string): boolean {
  return matches(name) || matches(originalOf(name) ?? name);
}

/** Backups last, the youngest first. Empty while the directory does not exist. */
export async function listFiles(
  { directory, matches }: FollowedNames,
  isWanted: (name: string) => boolean,
): Promise<readonly FoundFile[]> {
  const files: FoundFile[] = [];
  for (const name of (await namesIn(directory)).filter(isWanted)) {
    const path = join(directory, name);
    const stats = await stat(path, { bigint: true }).catch(() => null);
    if (stats?.isFile() !== true) continue;
    const original = isCompressed(name) ? null : originalOf(name);
    files.push({
      path,
      name,
      identity: identityOf(stats),
      size: Number(stats.size),
      changedAtMs: Number(stats.mtimeNs) / 1e6,
      isFollowed: matches(name),
      original: original !== null && matches(original) ? original : null,
    });
  }
  const rank = ({ original }: FoundFile): number => (original === null ? 0 : 1);
  return files.sort((one, other) => rank(one) - rank(other) || other.changedAtMs - one.changedAtMs);
}

async function namesIn(directory: string): Promise<string[]> {
  try {
    return await readdir(directory);
  } catch (error) {
    if (hasCode(error, 'ENOENT')) return [];
    throw error;
  }
}

const COMPRESSED = /\.(?:gz|tgz|bz2|xz|lzma|zst|lz4|zip|Z)$/;
/** As logrotate and logging libraries name backups: `app.log.1`, `app.log-20260131`, `app.log.old`, `app-2026-01-31.log`. */
const MARK_AT_END = /(?:[-._](?:\d[\d_.:T+-]*|old|bak|backup|orig|save)|~)$/;
/** Before the extension only a date, or a number between dots: `job-2.json` is not a backup of `job.json`. */
const MARK_BEFORE_EXTENSION = /(?:\.\d+|[-._]\d{4}[\d_.:T+-]*)(?=\.[A-Za-z]\w*$)/;

export function isCompressed(name: string): boolean {
  return COMPRESSED.test(name);
}

/** The log that a file of this name would be a backup of; null if the name has no mark of a rotation. */
function originalOf(name: string): string | null {
  const original = MARK_AT_END.test(name) ? name.replace(MARK_AT_END, '') : name.replace(MARK_BEFORE_EXTENSION, '');
  return original === name || original === '' ? null : original;
}
