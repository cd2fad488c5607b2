/** What earlier releases have left in the schema registry. */

/** Hashes again while the hash belongs to a different schema, to which an earlier release gave it. */
export async function firstFreeGuid(
  seed: string,
  guidIfFree: (seed: string) => Promise<string | null>,
): Promise<string> {
  return (await guidIfFree(seed)) ?? (await firstFreeGuid(`${seed} `, guidIfFree));
}
