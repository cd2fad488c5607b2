/** Random numbers from a seed, always the same ones. Not for secrets. Source: Marsaglia, Xorshift RNGs (2003). */

/** @returns a function like `Math.random` @throws RangeError unless the seed is a whole number */
export function seededChance(seed: number): () => number {
  if (!Number.isSafeInteger(seed)) throw new RangeError(`expected a whole number as the seed, found ${seed}`);
  // xorshift never leaves the state 0. The multiplication spreads neighbouring seeds.
  let state = Math.imul(seed ^ 0x5bd1e995, 0x9e3779b1) >>> 0 || 1;
  return () => {
    state ^= state << 13;
    state ^= state >>> 17;
    state ^= state << 5;
    state >>>= 0;
    return state / 2 ** 32;
  };
}

const sequences = new WeakMap<object, Map<number, () => number>>();

/**
 * Continues the numbers that this seed has given on these znodes. A topology that restarted with the same numbers would use its ids
 * again: it would take stored state for its own writes, and new events for repeats.
 */
export function continuedChance(znodes: object, seed: number): () => number {
  const bySeed = sequences.get(znodes) ?? new Map<number, () => number>();
  const chance = bySeed.get(seed) ?? seededChance(seed);
  sequences.set(znodes, bySeed.set(seed, chance));
  return chance;
}
