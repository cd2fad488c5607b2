// timeout: 2200s
/** As many seeds of the simulated world as CI has time for. `npm run soak -- world` runs them without end. */

import { assert, suite } from '../support/suite.ts';
import { expectToPass } from './seeds.ts';
import { storyOf } from './story.ts';
import { SITES } from './tables.ts';

const t = suite('world/more seeds', { timeoutMs: 2_100_000 });

/** Short stories that have nearly every step twice between them. A change to the steps shifts every story: then pick others. */
const SEEDS = [316, 424, 556, 684, 721, 1552, 1730, 1830, 2049, 2795, 2928, 2933];

t('the seeds kill a process at every site, and one with handlers on worker threads', () => {
  const killing = SEEDS.map(storyOf).filter(({ steps }) => steps.some(({ kind }) => kind === 'kill'));
  assert.equal(new Set(killing.map(({ mix }) => mix.site)), new Set(Object.keys(SITES)));
  assert.ok(killing.some(({ mix }) => mix.threads));
});

t('the app keeps its promises through every kind of step', async () => {
  const summary = await expectToPass(`--seeds=${SEEDS}`);
  console.log(summary);
  assert.match(summary, 'Steps that no seed has reached: none');
});

t.run();
