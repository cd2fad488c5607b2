/**
 * Keeps the workers of earlier releases away from one pipeline, and leaves their other processes alone.
 *
 * The format's child of the catalog stops every process that reads the catalog, and a web process does so to find a worker. But only a
 * worker compares its pipelines' names with the catalog, and it refuses to start if another entry has taken one. So each name of a
 * guarded pipeline has an entry `~<name>` that takes it, and the real entry has a suffix on its names.
 */

import type { CatalogEntry } from '../../../core/events/plan/catalog.ts';
import { DEFINITIONS_FORMAT } from '../events/data-format.ts';

const SUFFIX = `@${DEFINITIONS_FORMAT}`;
export const NEEDS_NEWER = `(data format ${DEFINITIONS_FORMAT} needs a newer Threadkeeper)`;

export function guardNameOf(name: string): string {
  return `~${name}`;
}

export function isGuardName(child: string): boolean {
  return child.startsWith('~');
}

/** The refusal shows its `name`. With a place, an older web process knows that the app has the pipeline while no worker runs. */
export function guardOf(name: string, { place }: CatalogEntry): CatalogEntry {
  const storedName = guardNameOf(name);
  return { storedName, name: `${name} ${NEEDS_NEWER}`, formerNames: [name], topic: storedName, place, earlier: [] };
}

export function withHiddenNames(entry: CatalogEntry): CatalogEntry {
  return renamed(entry, (name) => name + SUFFIX);
}

export function withRealNames(entry: CatalogEntry): CatalogEntry {
  return renamed(entry, (name) => (name.endsWith(SUFFIX) ? name.slice(0, -SUFFIX.length) : name));
}

function renamed(entry: CatalogEntry, rename: (name: string) => string): CatalogEntry {
  return { ...entry, name: rename(entry.name), formerNames: entry.formerNames.map(rename) };
}
