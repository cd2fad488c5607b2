/** Chooses between a bucket and a folder, and loads only that one's code. */

import type { Location, LocationOptions } from './location.ts';

export function isBucket(to: string): boolean {
  return to.startsWith('s3://');
}

/** Makes no request. @throws BackupError */
export async function openLocation(options: LocationOptions): Promise<Location> {
  if (isBucket(options.to)) return new (await import('./bucket.ts')).Bucket(options);
  return new (await import('./folder-location.ts')).FolderLocation(options.to);
}
