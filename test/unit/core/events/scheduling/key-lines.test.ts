import type { KeyLine } from '../../../../../core/events/scheduling/key-line.ts';
import { KeyLines } from '../../../../../core/events/scheduling/key-lines.ts';
import { seededChance } from '../../../../../runtime/app/testing/seeded-chance.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('core/events/scheduling/key-lines');

const KEYS: Readonly<Record<string, (number: number) => string>> = {
  ordinary: (number) => `order-${number}`,
  'that differ only in the middle, and so share a slot': (number) => `tenant/${number + 100_000}/orders`,
  'of any length': (number) => '🙂'.repeat(number % 20).slice(number % 2),
};

for (const [kind, keyOf] of Object.entries(KEYS)) {
  t(`a key has one line until it is closed: keys ${kind}`, () => {
    const random = seededChance(1);
    const lines = new KeyLines();
    const model = new Map<string, KeyLine>();
    const closed = new Set<KeyLine>();
    for (let step = 0; step < 50_000; step += 1) {
      const key = keyOf(Math.floor(random() * 10_000));
      const line = lines.open(key, 0);
      assert.is(line.key, key);
      assert.is(line, model.get(key) ?? line);
      assert.not.ok(closed.has(line));
      model.set(key, line);
      if (random() < 0.5) continue;
      assert.ok(lines.close(line));
      model.delete(key);
      closed.add(line);
    }
    for (const line of closed) assert.not.ok(lines.close(line));
    assert.equal(
      lines.all().map(({ key }) => key),
      [...model.keys()],
    );
  });
}

t('events without a key never share a line, and closing one leaves the keys alone', () => {
  const lines = new KeyLines();
  const keyed = lines.open('', 0);
  const keyless = lines.open(null, 0);
  assert.is.not(lines.open(null, 0), keyless);
  lines.close(keyless);
  assert.is(lines.open('', 0), keyed);
  assert.is(lines.all().length, 2);
});

t.run();
