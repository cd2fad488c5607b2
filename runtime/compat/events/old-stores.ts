/** What earlier releases have left in a store of keys, and in the schema registry. */

type ReadPragma = (name: string) => number;

/** An SQLite file from before data format 10 cannot give pages back, but its copy can. */
export function shrinksOnlyByCopy(pragma: ReadPragma): boolean {
  return pragma('auto_vacuum') === 0;
}

/** A move needs a file that shrinks while its records leave. */
export function checkMovable(pragma: ReadPragma): void {
  if (shrinksOnlyByCopy(pragma)) throw new Error('its file is from an earlier release');
}

/** Hashes again while the hash belongs to a different schema, to which an earlier release gave it. */
export async function firstFreeGuid(
  seed: string,
  guidIfFree: (seed: string) => Promise<string | null>,
): Promise<string> {
  return (await guidIfFree(seed)) ?? (await firstFreeGuid(`${seed} `, guidIfFree));
}
