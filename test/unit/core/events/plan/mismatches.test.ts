/** Counting what a pipeline has in its state topic. */

import type { CloudEvent, EventInit } from '../../../../../core/events/envelope/envelope.ts';
import { stateEvent } from '../../../../../core/events/operators/state-log.ts';
import { listOf, STORE_COUNTED_MAX } from '../../../../../core/events/plan/mismatches.ts';
import { storeEvent } from '../../../../../core/events/state/record-format.ts';
import { countStore } from '../../../../../runtime/app/services/catalog/leftovers.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('core/events/plan/mismatches');

const key = (at: number, text: string | null) => storeEvent({ type: 'key', partition: 0, key: `k${at}`, text }, 'id');
const waiting = (id: number) => storeEvent({ type: 'waiting', partition: 0, id, text: '[1,0,0,{}]' }, 'id');
const WITH_TIMER = '[1,"state",[["ring",1]]]';

async function* scanOf(count: number, eventAt: (at: number) => EventInit): AsyncGenerator<readonly CloudEvent[]> {
  for (let at = 0; at < count; at += 1000) {
    const events = Array.from({ length: Math.min(1000, count - at) }, (_, more) => eventAt(at + more));
    yield events as CloudEvent[];
  }
}

t('later records replace earlier ones', async () => {
  const events = [key(1, WITH_TIMER), key(2, WITH_TIMER), key(3, WITH_TIMER), key(1, '[null,1]'), key(2, null)];
  const counts = await countStore(scanOf(6, (at) => events[at] ?? waiting(0)));
  assert.is(listOf(counts), '2 keys with state, 1 timer and 1 waiting event');
});

t('it stops reading once it has counted enough keys', async () => {
  const counts = await countStore(scanOf(Infinity, (at) => key(at, WITH_TIMER)));
  assert.is(listOf(counts), 'at least 50000 keys with state and at least 50000 timers');
});

t('it finds the state of operators behind more waiting events than it counts', async () => {
  const last = STORE_COUNTED_MAX + 5000;
  const entry = stateEvent({ partition: 0, operator: 'count', key: 'k', value: 1 });
  const counts = await countStore(scanOf(last + 1, (at) => (at === last ? entry : waiting(at))));
  assert.equal(counts, { keys: 1, operatorKeys: 1, timers: 0, waiting: STORE_COUNTED_MAX });
});

t.run();
