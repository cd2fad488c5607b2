import { type KeyQueue, KeyQueues } from '../../../../../core/events/scheduling/key-queue.ts';
import { seededChance } from '../../../../../runtime/testing/seeded-chance.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('core/events/scheduling/key-queue');

const KEYS: Readonly<Record<string, (number: number) => string>> = {
  ordinary: (number) => `order-${number}`,
  'that differ only in the middle, and so share a slot': (number) => `tenant/${number + 100_000}/orders`,
  'of any length': (number) => '🙂'.repeat(number % 20).slice(number % 2),
};

for (const [kind, keyOf] of Object.entries(KEYS)) {
  t(`a key has one queue until it is closed: keys ${kind}`, () => {
    const random = seededChance(1);
    const queues = new KeyQueues();
    const model = new Map<string, KeyQueue>();
    const closed = new Set<KeyQueue>();
    for (let step = 0; step < 50_000; step += 1) {
      const key = keyOf(Math.floor(random() * 10_000));
      const queue = queues.open(key, 0);
      assert.is(queue.key, key);
      assert.is(queue, model.get(key) ?? queue);
      assert.not.ok(closed.has(queue));
      model.set(key, queue);
      if (random() < 0.5) continue;
      assert.ok(queues.close(queue));
      model.delete(key);
      closed.add(queue);
    }
    for (const queue of closed) assert.not.ok(queues.close(queue));
    assert.equal(
      queues.all().map(({ key }) => key),
      [...model.keys()],
    );
  });
}

t('events without a key never share a queue, and closing one leaves the keys alone', () => {
  const queues = new KeyQueues();
  const keyed = queues.open('', 0);
  const keyless = queues.open(null, 0);
  assert.is.not(queues.open(null, 0), keyless);
  queues.close(keyless);
  assert.is(queues.open('', 0), keyed);
  assert.is(queues.all().length, 2);
});

t.run();
