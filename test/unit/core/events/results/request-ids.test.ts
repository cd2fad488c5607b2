/** The ids of an app's own requests. */

import { randomUUID } from 'node:crypto';
import { counterIn, RequestIds } from '../../../../../core/events/results/request-ids.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('results/request ids');

t('they are UUIDs that count up, and stay unique when the counter starts again', () => {
  const ids = new RequestIds(randomUUID);
  const all = Array.from({ length: 70_000 }, () => ids.next());
  assert.is(new Set(all).size, all.length);
  assert.ok(all.every((id) => /^[\da-f]{8}-[\da-f]{4}-8[\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12}$/.test(id)));
  assert.equal(all.slice(8, 11).map(counterIn), ['0009', '000a', '000b']);
});

t('other ids have no counter, so the replies that are stored for them are still found', () => {
  assert.equal([randomUUID(), 'order-17', '', 17].map(counterIn), ['', '', '', '']);
});

t.run();
