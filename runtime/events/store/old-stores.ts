/** What earlier releases have left in a store of keys. */

type ReadPragma = (name: string) => number;

/** An SQLite file from before data format 10 cannot give pages back, but its copy can. */
export function shrinksOnlyByCopy(pragma: ReadPragma): boolean {
  return pragma('auto_vacuum') === 0;
}

/** A move needs a file that shrinks while its records leave. */
export function checkMovable(pragma: ReadPragma): void {
  if (shrinksOnlyByCopy(pragma)) throw new Error('its file is from an earlier release');
}
