import { type DeliverySource, EventConsumer } from '../../../../../../runtime/events/topics/consume/consumer.ts';
import { collect } from '../../../../../support/collect.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/events/topics/consume/consumer');

const done = async (): Promise<void> => {};
const source: DeliverySource = {
  partitions: () => [],
  lag: () => 0,
  pull: async () => null,
  isOut: () => false,
  settle: done,
  seek: done,
  close: done,
  ended: done(),
};

t('a subscriber that has not chosen an ack is warned once, and a loop never', async () => {
  for (const ack of [undefined, 'auto', 'manual'] as const) {
    const warnings: string[] = [];
    const options = { group: 'g', ...(ack && { ack }) };
    const consumer = new EventConsumer({ source, topic: 't', options, warn: (text) => warnings.push(text) });
    await collect(consumer);
    assert.is(warnings.length, 0);
    await consumer.deliveries$.forEach(done);
    await consumer.deliveries$.forEach(done);
    assert.is(warnings.length, ack === undefined ? 1 : 0);
  }
});

t.run();
