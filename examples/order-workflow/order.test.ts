/** The workflow with its own configuration on virtual time: three days pass in a millisecond. */

import assert from 'node:assert/strict';
import { afterEach, beforeEach, mock, test } from 'node:test';
import { UnavailableError } from 'threadkeeper/plugin';
import { type TestTopology, testTopology } from 'threadkeeper/testing';
import { runsOf } from 'threadkeeper/workflow';
import { handlers, orderConfig } from './config.ts';
import order from './order.ts';
import { bank, warehouse } from './services.ts';

const HOUR = 3_600_000;
let shop: TestTopology;
let calls: string[];

beforeEach(async () => {
  calls = [];
  mock.method(warehouse, 'reserve', async () => void calls.push('reserve'));
  mock.method(warehouse, 'release', async () => void calls.push('release'));
  mock.method(warehouse, 'ship', async () => ({ tracking: `parcel-${calls.push('ship')}` }));
  mock.method(bank, 'charge', async () => void calls.push('charge'));
  mock.method(bank, 'refund', async () => void calls.push('refund'));
  shop = await testTopology({ ...orderConfig({ graceMs: HOUR }), handlers });
});
afterEach(() => shop.close());

const orders = () => runsOf(shop, order);
const place = () => orders().start({ item: 'tea', cents: 500 }, { key: 'o1' });
const approve = () => orders().send('o1', 'approved');

/** Lets the grace period pass first. */
async function result() {
  await shop.advance(2 * HOUR);
  return await orders().result('o1');
}

test('an approval that comes before the order is kept', async () => {
  await approve();
  await place();
  assert.deepEqual(await result(), { tracking: 'parcel-3' });
  assert.deepEqual(calls, ['reserve', 'charge', 'ship']);
});

test('an order without approval is undone after three days', async () => {
  await place();
  await shop.advance(71 * HOUR);
  assert.deepEqual(calls, ['reserve', 'charge']);
  await assert.rejects(result(), { reason: 'failed', message: /not approved in time/ });
  assert.deepEqual(calls, ['reserve', 'charge', 'refund', 'release']);
});

test('the charge outlasts an outage of half an hour, with one idempotency key', async () => {
  const charge = mock.method(bank, 'charge', async (_id: string) => {
    throw new UnavailableError('the bank is down');
  });
  await place();
  await shop.advance(HOUR / 2);
  assert.ok(charge.mock.callCount() > 5);
  assert.equal(new Set(charge.mock.calls.map((call) => call.arguments[0])).size, 1);
  charge.mock.restore();
  await approve();
  await result();
  assert.deepEqual(calls, ['reserve', 'charge', 'ship']);
});

test('a cancel during the grace period undoes the order', async () => {
  await place();
  await approve();
  await shop.advance(HOUR / 2);
  await orders().cancel('o1');
  await assert.rejects(result(), { reason: 'cancelled' });
  assert.deepEqual(calls, ['reserve', 'charge', 'refund', 'release']);
});

test('a repeated start gets the first result, and repeats no step', async () => {
  await place();
  await approve();
  assert.deepEqual(await result(), { tracking: 'parcel-3' });
  await place();
  assert.deepEqual(await result(), { tracking: 'parcel-3' });
  assert.deepEqual(calls, ['reserve', 'charge', 'ship']);
});

test('if shipping hangs, the order is held until you retry it', async () => {
  const ship = mock.method(warehouse, 'ship', () => new Promise(() => {}));
  await place();
  await approve();
  await shop.advance(2 * HOUR);
  assert.equal((await orders().get('o1'))?.phase, 'held');
  assert.equal(ship.mock.callCount(), 10);
  ship.mock.restore();
  await orders().retry('o1');
  await result();
  assert.deepEqual([calls, shop.deadLetters()], [['reserve', 'charge', 'ship'], []]);
});
