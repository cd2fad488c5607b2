// timeout: 600s
/** A `<name>.merged` that release 0.1.4 has stored on Apache Kafka, with an external ensemble. */

import { startTestEnsemble } from 'threadkeeper/testing';
import { MergedCopy } from '../release/definitions/merged-copy.ts';
import { startApacheKafka } from '../support/apache-kafka.ts';
import { suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('interop/merged copy on kafka', { timeoutMs: 500_000 });
const broker = await startApacheKafka();
const ensemble = await startTestEnsemble({ replicas: 1 });
const directory = makeTemporaryDirectory('merged-copy-on-kafka');
const copy = new MergedCopy(
  {
    cwd: directory.path,
    config: {
      ensemble: { connect: `${ensemble.connectString}/app`, name: 'worker', storeDir: 'stores' },
      propagator: { use: 'kafka', options: { brokers: broker.address, partitions: 1, sessionTimeoutMs: 6000 } },
    },
  },
  { killsInMove: false },
);

t.after(async () => {
  await copy.close();
  await Promise.all([ensemble.close(), broker.stop()]);
  directory.remove();
});

t('the state of three partitions is joined, and unread events count once, with a kill at each step', async () => {
  await (await copy.write()).stop();
  await copy.upgradeWithKills();
});

t.run();
