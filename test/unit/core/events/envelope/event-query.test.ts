/** Which fields of an event a search looks at. */

import type { CloudEvent } from '../../../../../core/events/envelope/envelope.ts';
import { matchesQuery, QUERY_FIELDS } from '../../../../../core/events/envelope/event-query.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('envelope/event-query');
const EVENT: CloudEvent = {
  specversion: '1.0',
  id: 'e-17',
  source: '/shop',
  type: 'order.Placed',
  partitionkey: 'ada',
};

function fieldsWith(text: string | null, event = EVENT): string {
  return QUERY_FIELDS.filter((field) => matchesQuery({ text, field }, { event })).join(' ');
}

t('an id or a key must be equal, unless all fields are searched', () => {
  assert.equal(
    ['e-17', 'e-1', 'ada', 'ADA'].map((text) => fieldsWith(text)),
    ['all id', 'all', 'all key', 'all'],
  );
});

t('a part of the type or the content matches in either case, also in binary data', () => {
  assert.is(fieldsWith('PLACED'), 'all type');
  assert.is(fieldsWith('tea', { ...EVENT, data: { items: ['Green Tea'] } }), 'all content');
  assert.is(fieldsWith('a "tea"', { ...EVENT, data: 'a "tea"' }), 'all content');
  assert.is(fieldsWith('tea', { ...EVENT, data_base64: btoa('Green Tea') }), 'all content');
});

t('a search without text matches, and the version of the envelope does not', () => {
  assert.is(fieldsWith(null), QUERY_FIELDS.join(' '));
  assert.is(fieldsWith('1.0'), '');
});

t.run();
