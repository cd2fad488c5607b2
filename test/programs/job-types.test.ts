/** What each further job type costs an app, in syncs and files. */

import { costOfJobType, type StartCosts } from '../bench/job-types/costs.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('programs/job types', { timeoutMs: 600_000 });

/** On a busy machine, writes that would share a sync can arrive apart. That only adds syncs, so one of three runs has to fit. */
async function assertSyncs(used: 'one' | 'all', most: { first: number; restart: number }): Promise<StartCosts> {
  const seen: StartCosts[] = [];
  while (seen.length < 3) {
    const costs = await costOfJobType(used);
    if (costs.first.syncs <= most.first && costs.restart.syncs <= most.restart) return costs;
    seen.push(costs);
  }
  throw new Error(`too many syncs for each job type: ${JSON.stringify(seen)}`);
}

t('a job type that is not used has no files, and shares the syncs of a start', async () => {
  const { restart } = await assertSyncs('one', { first: 0.75, restart: 0.75 });
  assert.is(Math.abs(Math.round(restart.files)), 0);
});

t('job types whose first jobs start together take at most five syncs each, and one after a restart', async () => {
  const { first } = await assertSyncs('all', { first: 5, restart: 1 });
  assert.ok(first.syncs > 2, "the count includes the replica's thread, which syncs the folders of two topics");
});

t.run();
