/** Work that only computes. A loop that watches the clock would also count the time in which its thread has no core. */

export function compute(seed: number, rounds: number): number {
  let hash = seed;
  for (let round = 0; round < rounds; round += 1) hash = Math.imul(hash ^ (hash >>> 15), 0x2c1b3c6d) + 1;
  return hash;
}

/** How many rounds take that long on this machine. */
export function roundsFor(micros: number): number {
  const rounds = 1e6;
  const samples = Array.from({ length: 30 }, (_, seed) => {
    const startMs = performance.now();
    return { hash: compute(seed, rounds), ms: performance.now() - startMs };
  });
  return Math.round((rounds * micros) / 1000 / Math.min(...samples.map(({ ms }) => ms)));
}
