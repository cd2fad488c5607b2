import type { Delivery } from '../../../../../../core/events/contracts.ts';
import { flatten, unflatten } from '../../../../../../runtime/pipelines/base/handler/flat-deliveries.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/pipelines/base/handler/flat-deliveries');

const DELIVERIES: readonly Delivery[] = Array.from({ length: 12 }, (_, index) => ({
  topic: 'orders',
  topicId: 'id',
  partition: index % 3,
  offset: index === 0 ? -1 : 2 ** 50 + index,
  key: index % 4 === 0 ? null : 'k'.repeat(index - 1),
  event: { specversion: '1.0', id: String(index), source: '/shop', type: 'order', data: { index } },
  ...(index % 2 === 0 && { timeMs: index * 1e11 }),
  ...(index % 3 === 0 && { assignment: index }),
  ...(index % 5 === 0 && { replyId: `r${index}` }),
}));

t('deliveries arrive as they were sent, and absent fields stay absent', () => {
  const flat = flatten(DELIVERIES);
  assert.ok(flat);
  assert.equal(unflatten(structuredClone(flat)), DELIVERIES);
});

t('one delivery that the lists cannot hold keeps all of them as objects', () => {
  for (const other of [{ topic: 'other' }, { topicId: 'other' }, { ofAPlugin: 1 }]) {
    assert.is(flatten(DELIVERIES.map((delivery, index) => (index === 9 ? { ...delivery, ...other } : delivery))), null);
  }
});

t.run();
