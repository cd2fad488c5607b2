import { MemoryBudget } from '../../../../core/kit/memory-budget.ts';
import { generationsOf, heapLimitOf } from '../../../../runtime/kit/thread-memory.ts';
import { cacheBytesIn } from '../../../../runtime/streams/tables/table-memory.ts';
import { assert, suite } from '../../../support/suite.ts';
import { sweptBudget } from '../../../support/swept-budget.ts';

const t = suite('kit/memory-budget');

/** Two caches have filled their 250 bytes. */
function filled() {
  const measured = { use: 0 };
  const budget = new MemoryBudget(1000, () => measured.use);
  const caches = [budget.cacheAccount(), budget.cacheAccount()];
  const evicted: number[] = [];
  const hold = (item: number) => caches[item % 2]?.hold(String(item), 50, () => evicted.push(item));
  for (const item of [0, 1, 2, 3, 4]) hold(item);
  return { budget, measured, caches, evicted, hold };
}

t('evicts the item that was unused longest, from whichever cache', () => {
  const { evicted, hold } = filled();
  for (const item of [0, 6]) hold(item);
  assert.equal(evicted, [1]);
});

t('lets caches give way to work, and to memory that no estimate shows', () => {
  const { budget, measured, evicted } = filled();
  budget.workAccount().bytes = 250;
  assert.equal(evicted, [0, 1]);
  measured.use = 0.75;
  budget.trim();
  assert.equal(evicted, [0, 1, 2, 3]);
});

t('leaves an account its part while another is stuck with the whole budget', () => {
  const { budget } = filled();
  const [stuck, other] = [budget.workAccount(), budget.workAccount()];
  stuck.bytes = stuck.room;
  assert.equal([stuck.room, other.room], [0, 125]);
});

t('counts nothing for accounts that are closed, also if they are used later', () => {
  const { budget, caches, hold } = filled();
  const closing = new AbortController();
  const work = budget.workAccount(Infinity, closing.signal);
  work.bytes = 10;
  closing.abort();
  for (const cache of caches) cache.close();
  work.bytes -= 10;
  hold(7);
  assert.equal([budget.workBytes, budget.cachedBytes], [0, 0]);
});

t("takes the heap's limit from the last flag, which also overrules a worker's", () => {
  const mibOf = (flags: string, workerMiB?: number) =>
    heapLimitOf({ flags, workerMiB, reportedBytes: 400 << 20 }) >> 20;
  const twice = '--max-old-space-size=64 --max_old_space_size=256';
  assert.equal([mibOf(twice), mibOf(twice, 32), mibOf('', 32), mibOf('--max-old-space-size=0')], [256, 256, 32, 380]);
});

t('evicts an item that was unused for its keepMs, reports no shortage, and then leaves no timer', () => {
  const { budget, timers, rest } = sweptBudget();
  const cache = budget.cacheAccount();
  const evicted: string[] = [];
  const hold = (key: string, keepMs?: number) => cache.hold(key, 2 << 20, () => evicted.push(key), keepMs);
  hold('lasting');
  assert.is(timers.length, 0);
  for (const key of ['used', 'unused']) hold(key, 2000);
  rest(2);
  hold('used', 2000);
  assert.equal([evicted, timers.length], [[], 1]);
  rest(2);
  assert.equal(evicted, ['unused']);
  rest(1);
  assert.equal([evicted, timers.length, budget.evictions], [['unused', 'used'], 0, 0]);
  assert.throws(() => hold('wrong', Number.NaN), RangeError);
});

t('starts no timer for small caches', () => {
  const { budget, timers } = sweptBudget();
  budget.cacheAccount().hold('small', 500_000, () => {}, 0);
  assert.is(timers.length, 0);
});

/** @param reportedMiB  what Node.js reports with these flags, on a machine of 10,000 MiB */
function tableCacheMiB(flags: string, reportedMiB: number): number {
  const facts = { flags, workerMiB: undefined, reportedBytes: reportedMiB * 2 ** 20 };
  return Math.round(cacheBytesIn(heapLimitOf(facts), generationsOf(facts, 10_000 * 2 ** 20)).most / 2 ** 20);
}

t('cached tables leave room for the young generation, whichever flag has set the limit', () => {
  const ofOld256 = [
    '--max-old-space-size=256',
    '--max-old-space-size-percentage=2.56',
    '--max-old-space-size=4000 --max-old-space-size-percentage=2.56',
    '--max-heap-size=448 --max-semi-space-size=64',
    '--max_heap_size=448 --max_semi_space_size=40',
  ];
  for (const flags of ofOld256) assert.is(tableCacheMiB(flags, 448), 43, flags);
  assert.is(tableCacheMiB('--max-old-space-size=256 --max-semi-space-size=8', 280), 128);
  assert.is(tableCacheMiB('--max-old-space-size=128', 320), 16);
});

t('from a heap of 1 GiB, they get half of it beside any young generation', () => {
  assert.is(tableCacheMiB('--max-old-space-size=1024', 1216), 512);
  assert.is(tableCacheMiB('--max-old-space-size=1024 --max-semi-space-size=256', 1792), 512);
  assert.is(tableCacheMiB('', 4288), 2037);
});

t.run();
