/** Apache Kafka has a retention of its own, which must not begin to apply when the configuration drops a limit. */

import { Admin } from '@platformatic/kafka';
import { sharedApacheKafka } from '../support/apache-kafka.ts';
import { eventually } from '../support/eventually.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('interop/kafka dropped limits', { timeoutMs: 180_000 });

t('a topic that loses its retention or its compaction keeps everything', async () => {
  const { address } = await sharedApacheKafka();
  const admin = new Admin({ clientId: 'admin', bootstrapBrokers: [address] });
  const prefix = `limits-${process.pid}.`;
  const limitsOf = async (topic: string): Promise<string> => {
    const configurationKeys = ['cleanup.policy', 'retention.ms'];
    const resources = [{ resourceType: 2 as const, resourceName: prefix + topic, configurationKeys }];
    const [described] = await admin.describeConfigs({ resources });
    return configurationKeys.map((key) => described?.configs.find(({ name }) => name === key)?.value).join(' ');
  };
  const propagator = { use: 'kafka', options: { brokers: address, prefix } };
  const ensemble = { clientPort: null, replicas: 1, inMemory: true };
  const topics = { orders: { retentionMs: 86_400_000 }, prices: { cleanup: 'compact' } };
  const runtime = await start({ config: { ensemble, propagator, topics }, log() {} });
  try {
    assert.equal([await limitsOf('orders'), await limitsOf('prices')], ['delete 86400000', 'compact 604800000']);
    await runtime.liveConfig.apply({ content: { propagator, topics: { orders: {}, prices: {} } } });
    for (const topic of Object.keys(topics)) await eventually(async () => (await limitsOf(topic)) === 'delete -1');
  } finally {
    await runtime.close();
    await admin.close();
  }
});

t.run();
