import { MemoryBudget } from '../../../../../../core/kit/memory-budget.ts';
import { TailCache } from '../../../../../../runtime/events/storage/partition/tail-cache.ts';
import { assert, suite } from '../../../../../support/suite.ts';
import { sweptBudget } from '../../../../../support/swept-budget.ts';

const t = suite('events/log/tail-cache');

const batchAt = (offset: number): Buffer => Buffer.alloc(100_000, offset);

t('keeps nothing while nobody reads, and the newest batches again once somebody does', () => {
  const cache = new TailCache();
  const add = (first: number) => cache.add(batchAt(first), { first, next: first + 1 });
  const read = (from: number) => cache.read(from, { to: from + 1, bytesMax: 1 });
  for (let offset = 0; offset < 20; offset++) add(offset);
  assert.is(read(19), null);
  for (let offset = 20; offset < 40; offset++) {
    add(offset);
    assert.ok(read(offset)?.batches[0]?.equals(batchAt(offset)), `offset ${offset}`);
    assert.is(read(19), null);
  }
});

t('all partitions share the budget of their thread, and the oldest tails go first', () => {
  const budget = new MemoryBudget(4_000_000, () => 0);
  const caches = Array.from({ length: 50 }, () => new TailCache(budget));
  for (const cache of caches) cache.add(batchAt(0), { first: 0, next: 1 });
  const kept = caches.map((cache) => cache.read(0, { to: 1, bytesMax: 1 }) !== null);
  assert.equal(
    kept,
    caches.map((_, at) => at >= 40),
  );
  for (const cache of caches) cache.clear();
  assert.is(budget.cachedBytes, 0);
});

t('keeps nothing for a reader that only looks at the last batch now and then', () => {
  const cache = new TailCache();
  for (let first = 0; first < 12; first++) {
    cache.add(batchAt(first), { first, next: first + 1 });
    if (first % 3 === 2) assert.is(cache.read(first, { to: first + 1, bytesMax: 1 }), null);
  }
});

t('the tails of all partitions shrink to a MiB at rest', () => {
  const { budget, rest } = sweptBudget();
  for (let count = 0; count < 50; count++) new TailCache(budget).add(batchAt(0), { first: 0, next: 1 });
  assert.is(budget.cachedBytes, 5_000_000);
  rest(3);
  assert.is(budget.cachedBytes, 1_000_000);
});

t.run();
