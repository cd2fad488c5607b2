import { MemoryBudget } from '../../../../../../core/kit/memory-budget.ts';
import { FetchMemory, FetchTurns } from '../../../../../../runtime/events/topics/groups/fetch-memory.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/event-log/fetch-memory');
const MIB = 1 << 20;
const settled = () => new Promise((resolve) => setImmediate(resolve));

/** A hundred members fetch one batch each, and get stuck with it. Work may take 32 MiB. */
async function stuckMembers(batchBytes: number) {
  const budget = new MemoryBudget(128 * MIB, () => 0);
  const timers = new Set<() => void>();
  const turns = new FetchTurns(budget, (_, onTime) => {
    timers.add(onTime);
    return () => timers.delete(onTime);
  });
  const served = new Set<number>();
  for (let member = 0; member < 100; member += 1) {
    const fetch = (): void => {
      const onFetched = memory.reserve(0);
      if (onFetched === null) return;
      served.add(member);
      memory.count(batchBytes);
      onFetched(batchBytes);
    };
    const memory: FetchMemory = new FetchMemory(turns, {
      fetch,
      isWaiting: () => true,
      drop: () => memory.count(-batchBytes),
    });
    fetch();
  }
  await settled();
  return { budget, timers, served };
}

t('serves every member in order while the others are stuck, and holds only the budget and two turns', async () => {
  const { budget, timers, served } = await stuckMembers(4 * MIB);
  assert.is(served.size, 10);
  for (const onTime of timers) {
    onTime();
    assert.is(budget.workBytes, 40 * MIB);
  }
  assert.equal([[...served], budget.evictions], [[...Array(100).keys()], 90]);
});

t('needs no turns for small batches', async () => {
  const { timers, served } = await stuckMembers(100_000);
  assert.equal([served.size, timers.size], [100, 0]);
});

t.run();
