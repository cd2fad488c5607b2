/** Real processes share a workflow over `kafka`, while its topic grows and a deploy replaces them. */

import { growingRun } from '../kills/growing-run.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('faults/rebalances', { timeoutMs: 400_000 });

t('through a growth and a rolling deploy, each run counts its events in order, and each step starts once', async () => {
  const faults = await growingRun({ servers: 'ours', runs: 60, seed: 1, disturbances: ['deploy'] });
  assert.is(faults.length, 0, faults.join('\n'));
});

t.run();
