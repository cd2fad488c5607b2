/** A stop, or the deletion of a topic, may close a partition in the middle of a seek. */

import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('scenario/seek while closing');

t('the seek fails, and does not block the thread', async () => {
  const runtime = await start({ config: { ensemble: { inMemory: true, clientPort: 0, replicas: 1 } }, log: () => {} });
  try {
    const log = await runtime.eventLog();
    const partition = (await log.openTopic('in', { partitions: 1 })).partition(0);
    await log.publish('in', [{ type: 'a' }, { type: 'b' }]);
    let looks = 0;
    // It closes while the seek asks its owner, and has no end from then on.
    partition.latestStart = async () => {
      partition.visibleEnd = async () => (++looks < 100 ? null : Promise.reject(new Error('it loops')));
      return 0;
    };
    await assert.rejects(log.seek('in', 'group', { offset: 1 }), /topic in was closed/);
  } finally {
    await runtime.close();
  }
});

t.run();
