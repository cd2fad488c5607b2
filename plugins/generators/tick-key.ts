/** The keys of the events of `cron` and `interval`. */

/** @param time  when the tick was due, in ISO 8601 */
export function tickKey(
  { key, keyPerTick }: { readonly key: string | null; readonly keyPerTick: boolean },
  time: string,
): { readonly partitionkey?: string } {
  if (keyPerTick) return { partitionkey: key === null ? time : `${key}/${time}` };
  return key === null ? {} : { partitionkey: key };
}
