/**
 * Estimates the events of a partition by its offsets. A broker cannot count them, so each offset counts as one.
 *
 * But the broker may be another Threadkeeper, whose restore has made the offsets jump to the time in microseconds. The offsets that it has
 * skipped don't count. Finding each jump takes about 25 small reads.
 */

/** No other partition comes near this offset. */
const RESTORED_FROM = 1e15;
/** Two restores are further apart than so many microseconds. A smaller hole counts as events. */
const JUMP_MIN = 1e7;

/** @param nextFrom  gives the offset of the first event from this offset on, or the end */
export async function offsetsBetween(
  { first, end }: Readonly<Record<'first' | 'end', number>>,
  nextFrom: (offset: number) => Promise<number>,
): Promise<number> {
  if (end < RESTORED_FROM) return Math.max(0, end - first);
  let count = 0;
  for (let from = await nextFrom(first); from < end;) {
    const limit = Math.min(end, from + JUMP_MIN);
    // Looks for the offset after the last event below the limit.
    let [low, high] = [from, limit];
    while (high - low > 1) {
      const middle = low + Math.floor((high - low) / 2);
      if ((await nextFrom(middle)) < limit) low = middle;
      else high = middle;
    }
    count += high - from;
    from = limit < end ? await nextFrom(limit) : end;
  }
  return count;
}
