/** The defaults of event time hold on Apache Kafka, through a restart. */

import { playClockStory } from '../scenario/streams/clock-story.ts';
import { sharedApacheKafka } from '../support/apache-kafka.ts';
import { suite } from '../support/suite.ts';

const t = suite('interop/clock on kafka', { timeoutMs: 400_000 });

t('a fast sender makes none late, letters stay, and a quiet topic fires', async () => {
  const { address } = await sharedApacheKafka();
  await playClockStory({
    propagator: { use: 'kafka', options: { brokers: address, prefix: 'clock.', partitions: 1 } },
  });
});

t.run();
