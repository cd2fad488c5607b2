/**
 * Measures what a client makes its group keep: ids, subscriptions and assignments. Ordinary ones count as nothing, so no flood of large
 * ones can keep them out. The limit on the number of members bounds them.
 */

const FREE_BYTES = 4 << 10;
/** What a string or a buffer takes in memory beside its content. */
const PART_BYTES = 64;

type Part = { readonly length: number } | null;

export function excessOf(parts: readonly Part[]): number {
  let bytes = -FREE_BYTES;
  for (const part of parts) bytes += PART_BYTES + (part?.length ?? 0);
  return Math.max(0, bytes);
}

export function partsOfProtocols(protocols: readonly { readonly name: string; readonly metadata: Part }[]): Part[] {
  return protocols.flatMap(({ name, metadata }) => [name, metadata]);
}
