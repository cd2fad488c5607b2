/**
 * Reads a catalog of format 16 or 17. Those kept earlier workers away from a stream: a guard such as `~<name>` or `17~<name>` took each
 * of its names, and its real entry had a suffix on them, such as `@17`.
 */

import type { CatalogEntry } from '../../../../core/events/plan/catalog.ts';

export function isGuardName(child: string): boolean {
  return /^\d*~/.test(child);
}

export function withRealNames(entry: CatalogEntry): CatalogEntry {
  // Release 0.1.3 added a suffix of its own to that of 0.1.4.
  const real = (name: string): string => name.replace(/(@\d+)+$/, '');
  return { ...entry, name: real(entry.name), formerNames: entry.formerNames.map(real) };
}
