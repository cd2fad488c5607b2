/** The comparison of behaviour can fail: it finds what 0.1.0 broke in programs of the build before it. */

import { builtRelease, builtUnnumbered, RELEASES } from '../support/releases.ts';
import { assert, suite } from '../support/suite.ts';
import { checkProgram } from './behaviour/check.ts';
import { Comparison } from './behaviour/comparison.ts';
import type { ProgramName } from './behaviour/programs.ts';
import { EXCEPTIONS } from './exceptions.ts';

const t = suite('release/known-breaks');
const comparison = new Comparison(await builtUnnumbered(), await builtRelease(RELEASES['0.1.0']));

t.after(() => comparison.close());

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

t.run();
