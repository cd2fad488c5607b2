/** Asks the file system for its free space, which takes a few microseconds. */

import { spawnSync } from 'node:child_process';
import fs from 'node:fs';

/** The types of FUSE, which includes virtiofs, and of 9P. Docker Desktop and WSL share folders through them. */
const SHARED_FOLDERS = [0x65735546, 0x01021997];
const USUAL_BLOCK_BYTES = 4096;
const STAT_MS_MAX = 2000;

const fragmentSizes = new Map<string, number>();

/** Null if it does not say, as some network and FUSE file systems don't. */
export function spaceAt(path: string): { readonly freeBytes: number; readonly totalBytes: number } | null {
  try {
    const stats: fs.StatsFs & { readonly frsize?: number } = fs.statfsSync(path);
    // Blocks are counted in `frsize`. `bsize` is the best size of a transfer, which is 256 times as much on virtiofs.
    const isSuspect = SHARED_FOLDERS.includes(stats.type) && stats.bsize > USUAL_BLOCK_BYTES;
    const unit = stats.frsize || (isSuspect ? fragmentSizeAt(path) : stats.bsize);
    return stats.blocks * unit > 0 ? { freeBytes: stats.bavail * unit, totalBytes: stats.blocks * unit } : null;
  } catch {
    return null;
  }
}

/** Node.js 20 and 22 don't report `frsize`, so this asks the `stat` of GNU or BusyBox, once for each path. 0 if that fails. */
function fragmentSizeAt(path: string): number {
  const size =
    fragmentSizes.get(path) ??
    Number(spawnSync('stat', ['-f', '-c', '%S', '--', path], { timeout: STAT_MS_MAX }).stdout);
  fragmentSizes.set(path, size);
  return size;
}
