import type { DeadLetter } from '../../../../../core/events/contracts.ts';
import { completeEvent } from '../../../../../core/events/envelope/envelope.ts';
import { deadLetterEvent, deadLetterIn } from '../../../../../core/events/results/dead-letter.ts';
import {
  addressedTo,
  checkFilter,
  deliveryFor,
  matches,
  redrivenEvent,
} from '../../../../../core/events/results/redrive.ts';
import { assert, suite } from '../../../../support/suite.ts';

const letters = suite('core/events/results/dead-letter');

const TRACE = '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01';
const event = {
  specversion: '1.0',
  id: '7',
  source: '/shop',
  type: 'order',
  partitionkey: 'anna',
  traceparent: TRACE,
  expiresat: '2024-01-01T00:00:00Z',
  data: { total: 3 },
} as const;
const letter: DeadLetter = {
  pipeline: 'orders',
  topic: 'incoming',
  partition: 2,
  offset: 41,
  event,
  attempts: 5,
  time: '2024-01-01T00:00:10.000Z',
  cause: { plugin: 'shop', hook: 'handler shop', message: 'plugin shop failed: no stock' },
};
const defaults = { id: 'fallback', source: '/fallback', time: '2024-01-01T00:00:00Z' };

letters('a dead letter becomes an event with its key, trace, cause and origin, and is read back complete', () => {
  const sent = completeEvent(deadLetterEvent(letter), defaults);
  assert.equal(
    [sent.id, sent.partitionkey, sent.traceparent, sent.dltopic, sent.dlpartition, sent.dloffset, sent.dlattempts],
    ['orders/incoming/2/41/7', 'anna', TRACE, 'incoming', 2, '41', 5],
  );
  assert.equal(deadLetterIn(sent), letter);
});

letters('data that never was an event becomes a dead letter too', () => {
  const sent = completeEvent(deadLetterEvent({ ...letter, partition: null, offset: null, event: 17 }), defaults);
  assert.is(sent.id, 'fallback');
  const back = deadLetterIn(sent);
  assert.ok(back);
  assert.is(redrivenEvent(back), null);
});

letters('other events are not read as dead letters, whatever they look like', () => {
  assert.is(deadLetterIn(event), null);
  for (const data of [undefined, null, 'text', {}, { ...letter, cause: null }, { ...letter, time: 3 }]) {
    assert.is(deadLetterIn({ ...event, type: 'threadkeeper.deadletter', data }), null);
  }
});

letters('a filter selects the dead letters that match all of its fields', () => {
  for (const filter of [
    {},
    { type: 'order', key: 'anna', id: '7' },
    { plugin: 'shop', cause: 'no stock' },
    { since: '2024-01-01T00:00:10Z', until: '2024-01-01T00:00:11Z' },
  ]) {
    assert.ok(matches(filter, letter), JSON.stringify(filter));
  }
  for (const filter of [
    { type: 'refund' },
    { type: 'order', key: 'bob' },
    { key: null },
    { cause: 'timeout' },
    { until: '2024-01-01T00:00:10Z' },
    { since: '2024-01-01T00:00:11Z' },
  ]) {
    assert.not(matches(filter, letter), JSON.stringify(filter));
  }
  assert.throws(
    () => checkFilter({ since: 'yesterday' }),
    /since: expected a time such as 2024-05-01T10:00:00Z, found "yesterday"/,
  );
});

letters('a redriven event has a new id, counts its redrives, and does not expire', () => {
  const once = redrivenEvent(letter);
  assert.equal([once?.id, once?.redriveof, once?.redrives], ['7~r1', '7', 1]);
  assert.equal([once?.data, once?.partitionkey, once?.expiresat], [{ total: 3 }, 'anna', undefined]);
  const twice = redrivenEvent({ ...letter, event: once });
  assert.equal([twice?.id, twice?.redriveof, twice?.redrives], ['7~r2', '7', 2]);
});

letters('an event that could not be nested in its dead letter is restored from text', () => {
  const sent = redrivenEvent({ ...letter, event: JSON.stringify(event) });
  assert.equal([sent?.id, sent?.data], ['7~r1', { total: 3 }]);
  assert.is(redrivenEvent({ ...letter, event: 'no event' }), null);
});

letters('an event redriven to its own topic is only for the pipeline that gave it up', () => {
  const sent = addressedTo(letter.pipeline, 'incoming', redrivenEvent(letter) ?? event);
  assert.ok(sent);
  const delivery = { topic: 'incoming', partition: 0, offset: 1, key: 'anna', event: sent };
  const { redrivefor: _, ...plain } = sent;
  assert.equal(deliveryFor('orders', delivery), { ...delivery, event: plain });
  assert.is(deliveryFor('billing', delivery), null);
  // Copied to another topic, it is for all pipelines there.
  const copied = { ...delivery, topic: 'copies' };
  assert.equal(deliveryFor('billing', copied), { ...copied, event: plain });
  assert.is(redrivenEvent(letter)?.redrivefor, undefined);
});

letters.run();
