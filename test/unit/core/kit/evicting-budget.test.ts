import { EvictingBudget } from '../../../../core/kit/evicting-budget.ts';
import { assert, suite } from '../../../support/suite.ts';

const budget = suite('kit/evicting-budget');

function budgetOf(max: number) {
  const evicted: string[] = [];
  return { evicted, held: new EvictingBudget<string>(max, (name) => evicted.push(name)) };
}

budget('evicts the holders that were silent longest, and no more than needed', () => {
  const { held, evicted } = budgetOf(10);
  for (const name of ['a', 'b', 'c', 'a']) held.hold(name, 3);
  assert.equal(evicted, []);
  held.hold('d', 7);
  assert.equal([evicted, held.total], [['b', 'c'], 10]);
});

budget('lets one holder exceed the budget alone, until another is active', () => {
  const { held, evicted } = budgetOf(10);
  held.hold('large', 100);
  assert.equal(evicted, []);
  held.hold('small', 1);
  assert.equal([evicted, held.total], [['large'], 1]);
});

budget('never evicts a holder that has nothing', () => {
  const { held, evicted } = budgetOf(10);
  held.hold('a', 5);
  held.hold('b', 5);
  held.hold('a', 0);
  held.release('b');
  held.hold('c', 20);
  assert.equal([evicted, held.total], [[], 20]);
});

budget.run();
