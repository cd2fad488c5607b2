import { BulkAdd } from '../../../../../core/events/scheduling/bulk-add.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('core/events/scheduling/bulk-add');

/** So many starts come every 10 ms, for 20 s. @returns for how long the callers go first */
function yieldedMs(starts: number, neededAtMs?: number): number {
  const bulk = new BulkAdd();
  let totalMs = 0;
  for (let nowMs = 0; nowMs < 20_000; nowMs += 10) {
    bulk.onStarts(starts, nowMs);
    if (nowMs === neededAtMs) bulk.onNeeded(nowMs);
    if (bulk.yieldUntil(nowMs) !== null) totalMs += 10;
  }
  return totalMs;
}

t('500 starts per second are no bulk add', () => {
  assert.is(yieldedMs(5), 0);
});

t('an endless bulk add goes first for 3 s in every 10', () => {
  assert.is(yieldedMs(300), 6000);
});

t('a reader ends the wait for the rest of the period', () => {
  assert.is(yieldedMs(300, 500), 3500);
});

t('the gap between two batches from another thread does not end a bulk add', () => {
  const untilMs = [new BulkAdd('this thread'), new BulkAdd('another thread')].map((bulk) => {
    bulk.onStarts(500, 0);
    return bulk.yieldUntil(200);
  });
  assert.equal(untilMs, [null, 500]);
});

t.run();
