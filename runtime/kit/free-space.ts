/** Asks the file system for its free space, which takes a few microseconds. */

import fs from 'node:fs';

/** Null if it does not say, as some network and FUSE file systems don't. */
export function spaceAt(path: string): { readonly freeBytes: number; readonly totalBytes: number } | null {
  try {
    // Blocks are counted in `frsize`. `bsize` is the best size of a transfer, which is 256 times as much on virtiofs.
    const { frsize, blocks, bavail } = fs.statfsSync(path);
    return blocks * frsize > 0 ? { freeBytes: bavail * frsize, totalBytes: blocks * frsize } : null;
  } catch {
    return null;
  }
}
