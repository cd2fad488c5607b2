import { MemoryBudget } from '../../../../../../core/kit/memory-budget.ts';
import { TailCache } from '../../../../../../runtime/events/storage/partition/tail-cache.ts';
import { assert, suite } from '../../../../../support/suite.ts';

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

t.run();
