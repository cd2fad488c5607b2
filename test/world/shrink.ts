/** Finds a small part of a story that still fails (Zeller and Hildebrandt, "Simplifying and Isolating Failure-Inducing Input", 2002). */

/**
 * Leaves out ever smaller runs of steps.
 * @param fails  plays the steps at these indexes
 * @returns the indexes of the smallest failing part that `playsMax` plays have found
 */
export async function shrink(
  count: number,
  fails: (indexes: readonly number[]) => Promise<boolean>,
  playsMax: number,
): Promise<readonly number[]> {
  let kept = Array.from({ length: count }, (_, index) => index);
  let plays = 0;
  for (let size = Math.ceil(count / 2); size > 0; size = size === 1 ? 0 : Math.ceil(size / 2)) {
    // From the end, since what follows a failure is never needed.
    for (let end = kept.length; end > 0 && plays < playsMax; end -= size) {
      const fewer = [...kept.slice(0, Math.max(0, end - size)), ...kept.slice(end)];
      plays += 1;
      if (await fails(fewer)) kept = fewer;
    }
  }
  return kept;
}
