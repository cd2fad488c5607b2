/** The comparisons can fail: they find what 0.1.0 broke in programs of the build before it, and what 0.1.2 and 0.1.3 broke. */

import { builtRelease, builtUnnumbered, RELEASES } from '../support/releases.ts';
import { assert, suite } from '../support/suite.ts';
import { checkProgram } from './behaviour/check.ts';
import { Comparison } from './behaviour/comparison.ts';
import type { ProgramName } from './behaviour/programs.ts';
import { EXCEPTIONS } from './exceptions.ts';
import { checkLiveProgram } from './promptness/check.ts';
import { LiveComparison } from './promptness/comparison.ts';
import type { LiveName } from './promptness/programs.ts';

const t = suite('release/known-breaks');
const comparison = new Comparison(await builtUnnumbered(), await builtRelease(RELEASES['0.1.0']));
const live = new LiveComparison(await builtRelease(RELEASES['0.1.1']), await builtRelease(RELEASES['0.1.2']));

t.after(() => Promise.all([comparison.close(), live.close()]).then(() => {}));

async function problemsOf(program: ProgramName): Promise<string> {
  const corrections = EXCEPTIONS['0.1.0'].filter((one) => 'program' in one);
  return (await checkProgram(comparison, { program, seeds: [1] }, corrections)).problems.join('\n');
}

t("it finds the handler that runs again because a user's propagator has thrown", async () => {
  assert.match(await problemsOf('propagators'), /lasting errors\n +both +handle\n( +release .*\n)+ +change +handle\n/);
});

t('it finds the event that counts twice because one publish has it twice', async () => {
  assert.match(
    await problemsOf('repeats'),
    /both +publish.* (\S+) (.* )?\1.*\n( +both +book.*\n)*( +release .*\n)+ +change +book \1\n/,
  );
});

async function delayedReadersOf(program: LiveName): Promise<readonly string[]> {
  const intended = EXCEPTIONS['0.1.1'].filter((one) => 'live' in one);
  const { problems } = await checkLiveProgram(live, program, intended);
  return problems.map((problem) => problem.replace(/, \d+ delayed: .*/, '')).sort();
}

t('it finds the windows that wait for a handler whose one event had the current time', async () => {
  assert.equal(await delayedReadersOf('beside-one-mail-with-current-time'), ['filtered', 'join', 'tumbling']);
});

t('it finds the windows that wait for an open join, but only those that filter its result out', async () => {
  assert.equal(await delayedReadersOf('beside-open-join'), ['filtered', 'filtered-join']);
});

t('it finds the lag that 0.1.3 hid, and the group that it lacked on Kafka', async () => {
  const builds = new Comparison(await builtRelease(RELEASES['0.1.2']), await builtRelease(RELEASES['0.1.3']));
  const differences = await builds.differencesIn({ program: 'lags', seed: 1 }).finally(() => builds.close());
  const seen = differences.flatMap(({ after }) => after);
  assert.ok(seen.includes('stopped-merging log lag in the metrics 0'), seen.join());
  assert.ok(seen.includes('paused-merging Kafka group missing'), seen.join());
  assert.ok(
    seen.every((line) => line.includes('-merging ')),
    seen.join(),
  );
});

t.run();
