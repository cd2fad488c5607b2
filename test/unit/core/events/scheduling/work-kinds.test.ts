/** Work from the index has its kind from the start. */

import type { Delivery } from '../../../../../core/events/contracts.ts';
import { Scheduler } from '../../../../../core/events/scheduling/scheduler.ts';
import { kindOfStored, WORK_KINDS } from '../../../../../core/events/scheduling/work-kinds.ts';
import { AS_DELAYED, waitingText } from '../../../../../core/events/state/record-format.ts';
import { SET_EVENT } from '../../../../../core/events/state/set-state.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('core/events/scheduling/work-kinds');

const HEAD = { as: AS_DELAYED, dueMs: 0, seek: 0 };

function delivery(offset: number, more: object = {}): Delivery {
  const event = { specversion: '1.0', id: 'a', source: '/t', type: SET_EVENT, data: {}, ...more } as const;
  return { topic: 't', partition: 0, offset, key: 'k', event };
}

t('an event that only looks like a setState stays an event', () => {
  for (const one of [delivery(7), delivery(-1, { redriveof: 'b' }), delivery(-1, { type: 't', data: SET_EVENT })]) {
    assert.is(kindOfStored(one), WORK_KINDS.event);
    assert.is(kindOfStored(waitingText(HEAD, one)), WORK_KINDS.event);
  }
});

t('a setState that is cancelled before it joins its queue still names the note to remove', () => {
  const scheduler = new Scheduler();
  const now = { elapsedMs: 0, wallMs: 0 };
  const text = waitingText(HEAD, delivery(-1, { data: { note: 'large' } }));
  scheduler.restore([{ partition: 0, stored: { ...HEAD, home: 0, id: -1, text, bytes: text.length } }], now);
  scheduler.cancel(() => true, 'discard', now);
  const [cancelled] = scheduler.takeExpired();
  assert.is(cancelled?.kind.noteOf?.(cancelled.delivery), 'large');
});

t.run();
