/** Asks the file system for its free space, which takes a few microseconds. */

import fs from 'node:fs';

/** Null if it does not say, as some network and FUSE file systems don't. */
export function spaceAt(path: string): { readonly freeBytes: number; readonly totalBytes: number } | null {
  try {
    const { bavail, blocks, bsize } = fs.statfsSync(path);
    return blocks * bsize > 0 ? { freeBytes: bavail * bsize, totalBytes: blocks * bsize } : null;
  } catch {
    return null;
  }
}
