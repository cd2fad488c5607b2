/** The check `oracle` of ../main.ts: plays the seeds, and prints the verdict. */

import { isBuiltCommit } from '../../support/releases.ts';
import { Oracle } from './oracle.ts';
import { recordingsOf } from './recordings.ts';

/** What CI plays. */
export const USUAL_SEEDS = 4;
/** Further failures get only their command. */
const DESCRIBED_FAILURES = 3;
const PROGRESS_SEEDS = 20;
/** A seed waits for its apps for half of its time, so two play at once. */
const AT_ONCE = 2;

interface Builds {
  readonly release: string;
  readonly change: string;
  /** The command that compares these two. */
  readonly repeat: string;
}

/** @returns whether all seeds have passed */
export async function checkOracle(builds: Builds, seeds: readonly number[]): Promise<boolean> {
  const { length } = seeds;
  // One seed is played to look into a failure, which may be a chance result of the release.
  const recordings = length > 1 && isBuiltCommit(builds.release) ? recordingsOf(builds.release) : null;
  const oracles = Array.from({ length: AT_ONCE }, () => new Oracle(builds, recordings));
  const unplayed = seeds.values();
  let [played, failed] = [0, 0];
  const play = async (oracle: Oracle): Promise<void> => {
    for (const seed of unplayed) {
      const problem = await oracle.check(seed);
      played += 1;
      if (problem.length > 0) {
        failed += 1;
        console.log([`FAIL  oracle, seed ${seed}`, ...(failed <= DESCRIBED_FAILURES ? problem : [])].join('\n  | '));
        console.log(`to repeat it: ${builds.repeat} oracle --seed ${seed}`);
      }
      if (played % PROGRESS_SEEDS === 0 && played < length) console.log(`      oracle: ${played} of ${length} seeds`);
    }
    await oracle.close();
  };
  await Promise.all(oracles.map(play));
  const counts = countsText(oracles);
  console.log(`${failed === 0 ? 'ok  ' : 'FAIL'}  oracle  (${seeds.length} seeds, ${failed} failed${counts})`);
  return failed === 0;
}

function countsText(oracles: readonly Oracle[]): string {
  const sums = new Map<string, number>();
  for (const [kind, count] of oracles.flatMap(({ counts }) => [...counts]))
    sums.set(kind, count + (sums.get(kind) ?? 0));
  return Array.from(sums, ([kind, count]) => `, ${count} ${kind}s`).join('');
}
