/** `connectRuntime` through many kills of both sides, over `log` and over `kafka`. */

import { startTestEnsemble } from 'threadkeeper/testing';
import { remoteRun } from '../kills/remote-run.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('soak/remote kills', { timeoutMs: 900_000 });

t('over log, subscribers and consumers miss nothing', async () => {
  assert.equal(await remoteRun({ propagator: { use: 'log', options: { partitions: 3 } }, kills: 8 }), []);
});

t('over kafka, subscribers and consumers miss nothing', async () => {
  const ensemble = await startTestEnsemble({ replicas: 1, kafka: true });
  const options = { brokers: ensemble.kafka.bootstrapServers, partitions: 3, sessionTimeoutMs: 6000 };
  try {
    assert.equal(await remoteRun({ propagator: { use: 'kafka', options }, kills: 3 }), []);
  } finally {
    await ensemble.close();
  }
});

t.run();
