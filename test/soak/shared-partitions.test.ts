/** The short form of `npm run soak -- shared-partitions`. */

import { sharedPartitionsRun } from '../kills/shared-partitions-run.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('soak/shared partitions', { timeoutMs: 400_000 });

t('processes that share the partitions of a topic count each event once, although they are killed', async () => {
  const { faults, kills } = await sharedPartitionsRun({ events: 6000, kills: 2, killEveryMs: 500 });
  assert.equal(faults, []);
  assert.is(kills, 2);
});

t.run();
