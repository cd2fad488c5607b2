/** The workflow with its own configuration on virtual time: three days pass in a millisecond. */

import assert from 'node:assert/strict';
import { afterEach, beforeEach, mock, test } from 'node:test';
import { UnavailableError } from 'threadkeeper/plugin';
import { type TestTopology, testTopology } from 'threadkeeper/testing';
import { retryRun, type WorkflowRun } from 'threadkeeper/workflow';
import { orderConfig } from './config.ts';
import { bank, warehouse } from './services.ts';
import { orders } from './topics.ts';

const HOUR = 3_600_000;
const placed = { type: 'placed', partitionkey: 'o1', data: { item: 'tea', cents: 500 } };
let shop: TestTopology;
let calls: string[];

beforeEach(async () => {
  calls = [];
  mock.method(warehouse, 'reserve', async () => void calls.push('reserve'));
  mock.method(warehouse, 'release', async () => void calls.push('release'));
  mock.method(warehouse, 'ship', async () => ({ tracking: `parcel-${calls.push('ship')}` }));
  mock.method(bank, 'charge', async () => void calls.push('charge'));
  mock.method(bank, 'refund', async () => void calls.push('refund'));
  shop = await testTopology(orderConfig({ graceMs: HOUR }));
});
afterEach(() => shop.close());

const send = (type: string) => shop.publish(orders.name, { type, partitionkey: 'o1' });
const result = () => shop.request(orders, placed, { timeoutMs: 100 * HOUR });

test('an approval that comes before the order is kept', async () => {
  await send('approved');
  assert.deepEqual(await result(), { tracking: 'parcel-3' });
  assert.deepEqual(calls, ['reserve', 'charge', 'ship']);
});

test('an order without approval is undone after three days', async () => {
  await shop.publish(orders, placed);
  await shop.advance(71 * HOUR);
  assert.deepEqual(calls, ['reserve', 'charge']);
  await assert.rejects(result(), { reason: 'failed', message: /not approved in time/ });
  assert.deepEqual(calls, ['reserve', 'charge', 'refund', 'release']);
});

test('the charge outlasts an outage of half an hour, with one idempotency key', async () => {
  const charge = mock.method(bank, 'charge', async (_id: string) => {
    throw new UnavailableError('the bank is down');
  });
  await shop.publish(orders, placed);
  await shop.advance(HOUR / 2);
  assert.ok(charge.mock.callCount() > 5);
  assert.equal(new Set(charge.mock.calls.map((call) => call.arguments[0])).size, 1);
  charge.mock.restore();
  await send('approved');
  await result();
  assert.deepEqual(calls, ['reserve', 'charge', 'ship']);
});

test('a cancel during the grace period undoes the order', async () => {
  await shop.publish(orders, placed);
  await send('approved');
  await shop.advance(HOUR / 2);
  await send('cancelled');
  await assert.rejects(result(), { reason: 'cancelled' });
  assert.deepEqual(calls, ['reserve', 'charge', 'refund', 'release']);
});

test('a repeated start gets the first result, and repeats no step', async () => {
  await shop.publish(orders, placed);
  await send('approved');
  assert.deepEqual([await result(), await result()], [{ tracking: 'parcel-3' }, { tracking: 'parcel-3' }]);
  assert.deepEqual(calls, ['reserve', 'charge', 'ship']);
});

test('if shipping hangs, the order is held until you retry it', async () => {
  const ship = mock.method(warehouse, 'ship', () => new Promise(() => {}));
  await shop.publish(orders, placed);
  await send('approved');
  await shop.advance(2 * HOUR);
  assert.equal((await shop.stateOf<WorkflowRun>('orders', 'o1'))?.status, 'held');
  assert.equal(ship.mock.callCount(), 10);
  ship.mock.restore();
  await retryRun(shop, 'orders', 'o1');
  await result();
  assert.deepEqual([calls, shop.deadLetters()], [['reserve', 'charge', 'ship'], []]);
});
