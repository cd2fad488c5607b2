/**
 * Keeps the workers of earlier releases away from one pipeline, and leaves their other processes alone.
 *
 * The format's child of the catalog stops every process that reads the catalog, and a web process does so to find a worker. But only a
 * worker compares its pipelines' names with the catalog, and it refuses to start if another entry has taken one. So each name of a
 * guarded pipeline has an entry that takes it, and the real entry has a suffix on its names.
 *
 * Release 0.1.3 sees through the guards `~<name>` and the suffix `@16`. So format 17 has `17~<name>` and `@17`.
 */

import { GROUPS_FORMAT } from '../../../core/compat/formats.ts';
import type { CatalogEntry } from '../../../core/events/plan/catalog.ts';
import { DEFINITIONS_FORMAT } from '../events/data-format.ts';

/** The latest first. */
const GUARDED_FORMATS = [GROUPS_FORMAT, DEFINITIONS_FORMAT];
/** Release 0.1.3 adds its own when it writes the entry of another pool. */
const SUFFIXES = /(@\d+)+$/;
export const NEEDS_NEWER = /\(data format \d+ needs a newer Threadkeeper\)/;

export function guardNameOf(name: string, format = DEFINITIONS_FORMAT): string {
  return `${format === DEFINITIONS_FORMAT ? '' : format}~${name}`;
}

/** Those that the name may have. */
export function guardNamesOf(name: string): readonly string[] {
  return GUARDED_FORMATS.map((format) => guardNameOf(name, format));
}

export function isGuardName(child: string): boolean {
  return /^\d*~/.test(child);
}

/** The latest format that guards the pipeline, or undefined. @param guards  the catalog's */
export function guardedFormatOf(storedName: string, guards: ReadonlySet<string>): number | undefined {
  return GUARDED_FORMATS.find((format) => guards.has(guardNameOf(storedName, format)));
}

/** The refusal shows its `name`. With a place, an older web process knows that the app has the pipeline while no worker runs. */
export function guardOf(name: string, { place }: CatalogEntry, format = DEFINITIONS_FORMAT): CatalogEntry {
  const storedName = guardNameOf(name, format);
  const shown = `${name} (data format ${format} needs a newer Threadkeeper)`;
  return { storedName, name: shown, formerNames: [name], topic: storedName, place, earlier: [] };
}

export function withHiddenNames(entry: CatalogEntry, format = DEFINITIONS_FORMAT): CatalogEntry {
  return renamed(entry, (name) => `${name}@${format}`);
}

export function withRealNames(entry: CatalogEntry): CatalogEntry {
  return renamed(entry, (name) => name.replace(SUFFIXES, ''));
}

function renamed(entry: CatalogEntry, rename: (name: string) => string): CatalogEntry {
  return { ...entry, name: rename(entry.name), formerNames: entry.formerNames.map(rename) };
}
