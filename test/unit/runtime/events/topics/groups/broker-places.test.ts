/** The znodes show how far our own groups have come in external topics. */

import { encodeOffset } from '../../../../../../core/events/groups/group-state.ts';
import { MapZnodes } from '../../../../../../runtime/app/testing.ts';
import { EventZnodes } from '../../../../../../runtime/events/shared/event-znodes.ts';
import { SYSTEM_SEAMS } from '../../../../../../runtime/events/shared/seams.ts';
import { brokerGroupsPath } from '../../../../../../runtime/events/topics/groups/broker-member.ts';
import { placesInZnodes } from '../../../../../../runtime/events/topics/groups/broker-places.ts';
import { withChildren } from '../../../../../support/map-tree.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/events/topics/groups/broker-places');

t('offsets are found by group and partition, for the topic in its present life alone', async () => {
  const store = new MapZnodes();
  const put = (place: string, offset: number): void => {
    const [broker = '', rest = ''] = place.split(' ');
    const data = encodeOffset({ offset, ahead: [], member: 'm', generation: 1 });
    store.put(`${brokerGroupsPath(broker)}/${rest}`, Buffer.from(data).toString());
  };
  put('cluster/now billing/orders/0', 3);
  put('cluster/now billing/orders/1', 5);
  put('cluster/now billing/others/0', 7);
  put('cluster/before audit/orders/0', 9);
  const znodes = new EventZnodes(withChildren(store), SYSTEM_SEAMS, new AbortController().signal);
  const found = await placesInZnodes(znodes, { broker: 'cluster/now', topic: 'orders' });
  assert.equal([...found.keys()], ['billing']);
  assert.equal(Array.from(found.get('billing') ?? [], ([partition, { offset }]) => [partition, offset]).sort(), [
    [0, 3],
    [1, 5],
  ]);
  assert.is((await placesInZnodes(znodes, { broker: 'cluster/later', topic: 'orders' })).size, 0);
});

t.run();
