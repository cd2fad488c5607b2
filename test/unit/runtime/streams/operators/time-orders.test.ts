/** When an advance counts as done in a partition. */

import { PartitionState } from '../../../../../core/events/operators/partition-state.ts';
import { TimeOrders } from '../../../../../runtime/streams/operators/time-orders.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('operators/time orders');

t('a tick that has begun before an advance does not complete it', () => {
  const links = [{ name: 'steps', plugin: 'steps', operator: { apply: () => [], tick: () => [] } }];
  const orders = new TimeOrders({ links, site: { countDue: async () => 0 }, countsLate: () => false });
  const state = new PartitionState(0, ['steps']);
  const closedAfterTick = (toMs: number) => {
    orders.prepare([state]);
    orders.closeUpTo(toMs);
    orders.onTicked(state);
    orders.onCommitted();
    return orders.closeUpTo(toMs).closed;
  };
  assert.equal([1000, 1000, 2000, 2000].map(closedAfterTick), [[], [0], [], [0]]);
});

t.run();
