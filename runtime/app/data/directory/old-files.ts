/** Supplies what the data directories and backups of earlier releases lack. */

import { existsSync } from 'node:fs';

/** A moment of format 6 names only its base, and has no time on the backup's clock. */
export function currentOrder<Header extends { readonly base: string | null }>(header: Header) {
  return { previous: header.base, ...header };
}

/** An app listed its handlers, but not its plugins. */
export function pluginsIfListed(path: string, read: (path: string) => readonly string[]): readonly string[] {
  return existsSync(path) ? read(path) : [];
}
