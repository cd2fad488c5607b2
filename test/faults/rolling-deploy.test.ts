/** Real processes share a job over `kafka`, while a deploy replaces them one by one. */

import { deployRun } from '../kills/deploy-run.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('faults/rolling deploy', { timeoutMs: 400_000 });

t('in a rolling deploy onto empty disks, a long job begins once unless its own process stops', async () => {
  const faults = await deployRun({ servers: 'ours', endedJobs: 200, longMs: 9000 });
  assert.is(faults.length, 0, faults.join('\n'));
});

t.run();
