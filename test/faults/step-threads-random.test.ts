/** Random definitions give the same results with 0, 1 and 3 threads, although their threads and their process are killed. */

import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, differencesIn } from '../release/oracle/comparison.ts';
import type { Observation } from '../release/oracle/observations.ts';
import { planOf } from '../release/oracle/plan.ts';
import { EMIT_ID } from '../release/oracle/tolerances.ts';
import { seedsToPlay } from '../support/seeds.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const test = suite('random definitions on threads');
const PLAYER = join(import.meta.dirname, '../kills/threads-player.js');

function play(seed: number, threads: number): { seen: Observation[]; ends: number } {
  const folder = makeTemporaryDirectory('random-threads');
  try {
    const halves = [0, 1].map((half): ReturnType<typeof play> => {
      const args = [PLAYER, seed, threads, half, folder.path].map(String);
      const { status, signal, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8', timeout: 120_000 });
      assert.is(
        signal ?? status,
        threads > 0 && half === 0 ? 'SIGKILL' : 0,
        `${threads} threads, half ${half}: ${stderr}`,
      );
      return JSON.parse(readFileSync(join(folder.path, 'seen.json'), 'utf8'));
    });
    return { seen: halves.flatMap(({ seen }) => seen), ends: halves.reduce((sum, { ends }) => sum + ends, 0) };
  } finally {
    folder.remove();
  }
}

for (const seed of seedsToPlay(2))
  test(`seed ${seed}`, () => {
    const plan = { ...planOf(seed), changesBuild: false };
    const { seen: release } = play(seed, 0);
    let allEnds = 0;
    for (const threads of [1, 3]) {
      const { seen: change, ends } = play(seed, threads);
      const [first] = differencesIn(plan, { release, change }, [EMIT_ID]);
      if (first !== undefined)
        assert.unreachable(
          [`"release" has no threads, and "change" has ${threads}`, ...describe(plan, first)].join('\n'),
        );
      allEnds += ends;
    }
    assert.ok(allEnds > 0, 'no thread has ended');
  });

test.run();
