/**
 * Which tables of a stream have values from an import. Those look like computed ones, but no input need have their events. So a backfill
 * that starts by itself must not replace them (E797).
 */

import { propertiesOf } from '../../kit/properties.ts';

export function importedPath(storedName: string): string {
  return `/threadkeeper/pipelines/${storedName}/imported`;
}

/** A reprocess deletes all values, so a note of an earlier round names no table. */
export function importedTablesIn(json: unknown, round: string | undefined): readonly string[] {
  const noted = propertiesOf(json);
  return noted.round === (round ?? '') && Array.isArray(noted.tables) ? noted.tables : [];
}

export function withImported(json: unknown, round: string | undefined, table: string): object {
  return { round: round ?? '', tables: [...new Set([...importedTablesIn(json, round), table])] };
}
