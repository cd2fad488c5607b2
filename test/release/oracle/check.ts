/** The check `oracle` of ../main.ts: plays the seeds, and prints the verdict. */

import { Oracle } from './oracle.ts';

/** What CI plays. */
const USUAL_SEEDS = 4;
/** Further failures get only their command. */
const DESCRIBED_FAILURES = 3;
const PROGRESS_SEEDS = 20;

interface Builds {
  readonly release: string;
  readonly change: string;
  /** The command that compares these two. */
  readonly repeat: string;
}

interface Seeds {
  readonly seeds?: number;
  readonly seed?: number;
}

/** @returns whether all seeds have passed */
export async function checkOracle(
  builds: Builds,
  { seeds: length = USUAL_SEEDS, seed: only }: Seeds,
): Promise<boolean> {
  const seeds = only === undefined ? Array.from({ length }, (_, at) => at + 1) : [only];
  const oracle = new Oracle(builds);
  let failed = 0;
  for (const seed of seeds) {
    const problem = await oracle.check(seed);
    if (problem.length > 0) {
      failed += 1;
      console.log([`FAIL  oracle, seed ${seed}`, ...(failed <= DESCRIBED_FAILURES ? problem : [])].join('\n  | '));
      console.log(`to repeat it: ${builds.repeat} oracle --seed ${seed}`);
    }
    if (seed % PROGRESS_SEEDS === 0 && seed < seeds.length) console.log(`      oracle: ${seed} of ${length} seeds`);
  }
  await oracle.close();
  const counts = Array.from(oracle.counts, ([kind, count]) => `, ${count} ${kind}s`).join('');
  console.log(`${failed === 0 ? 'ok  ' : 'FAIL'}  oracle  (${seeds.length} seeds, ${failed} failed${counts})`);
  return failed === 0;
}
