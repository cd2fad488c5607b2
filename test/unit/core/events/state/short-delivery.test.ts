import type { Delivery } from '../../../../../core/events/contracts.ts';
import { deliveryIn, rankIn, usualKeyIn, waitingText } from '../../../../../core/events/state/record-format.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('core/events/state/short-delivery');

const rank = { priority: 2, stamp: 1_798_000_000_000_017 };

function deliveryOf(key: string, attributes = {}): Delivery {
  const event = { specversion: '1.0', id: '1', source: '/', time: '2026-01-01T00:00:00Z', type: 'job' } as const;
  const place = { topic: 'in', partition: 2, offset: 7, timeMs: 5, topicId: 'id' };
  return { ...place, key, event: { ...event, partitionkey: key, ...attributes } };
}

function checkedText(delivery: Delivery): string {
  const text = waitingText({ dueMs: 0, as: 1, seek: -1, rank }, { ...delivery, assignment: 3 });
  assert.equal(deliveryIn(text), JSON.parse(JSON.stringify(delivery)));
  assert.equal(rankIn(text), rank);
  assert.is(usualKeyIn(text) ?? delivery.key, delivery.key);
  return text;
}

t('a usual delivery comes back whole from its list', () => {
  for (const key of ['a/1', '', '"\\\n', '["é']) {
    for (const attributes of [{}, { data: null }, { priority: 2, data: ['other', { key: 'other' }] }])
      assert.not.match(checkedText(deliveryOf(key, attributes)), 'specversion');
  }
});

t('any other delivery keeps the names of its fields', () => {
  const usual = deliveryOf('a/1', { data: ['other'] });
  const changes = [{ key: null }, { offset: -1 }, { replyId: 'r' }, { topicId: undefined }, { timeMs: undefined }];
  for (const change of [...changes, deliveryOf('a/1', { time: undefined })])
    assert.match(checkedText({ ...usual, ...change }), 'specversion');
});

t.run();
