/** Which stored events the hold and `catchUp` still count as unfinished. */

import { Scheduler } from '../../../../../core/events/scheduling/scheduler.ts';
import { assert, suite } from '../../../../support/suite.ts';
import { unchecked } from '../../../../support/unchecked.ts';

const t = suite('core/events/scheduling/unfinished');
const NOW = { wallMs: 0, elapsedMs: 0 };

/** A key has the offsets 5 and 6, and its queue moves to the index. */
function moving() {
  const scheduler = new Scheduler({ index: 'all' });
  const event = { id: 'e', type: 't' };
  scheduler.offer(unchecked([5, 6].map((offset) => ({ topic: 't', partition: 0, key: 'k', offset, event }))), NOW);
  const events = scheduler.unfinished.all();
  for (const one of events) one.isStoring = true;
  return { scheduler, events };
}

t('an event counts as stored once its move has begun, because that commits its offset', () => {
  assert.equal([...moving().scheduler.unfinished.firstStoredOffsets()], [[0, 5]]);
});

for (const [backoffMs, first] of [
  [900, 5],
  [1100, Infinity],
] as const) {
  t(`with a backoff of ${backoffMs} ms, a stored queue's first offset is ${first}`, () => {
    const { scheduler, events } = moving();
    for (const [id, one] of events.entries())
      scheduler.onStored(one, { home: 0, id, text: null, bytes: 1, as: 1, dueMs: 0 });
    for (const one of scheduler.takeRun(1, NOW))
      scheduler.retry(one, { atMs: backoffMs, attempt: 2, isAlone: false, outage: null }, NOW);
    assert.is(scheduler.unfinished.firstOffsetIn(0), first);
  });
}

t.run();
