/** The shop's own configuration on virtual time: half an hour passes in a millisecond. */

import assert from 'node:assert/strict';
import { afterEach, beforeEach, test } from 'node:test';
import { type TestTopology, testTopology } from 'threadkeeper/testing';
import { shopConfig } from './config.ts';
import { mail, orders } from './topics.ts';

const MINUTE = 60_000;
let shop: TestTopology;

beforeEach(async () => {
  shop = await testTopology(shopConfig({ paymentsUrl: 'http://payments.test', unpaidMs: 30 * MINUTE }));
});
afterEach(() => shop.close());

const place = (order: string, cents: number) =>
  shop.request(orders, { type: 'order.placed', partitionkey: 'ada', data: { action: 'place', order, cents } });
const pay = (order: string) =>
  shop.publish(orders, { type: 'order.paid', partitionkey: 'ada', data: { action: 'pay', order } });

test('an unpaid order is cancelled after half an hour, and the customer is told', async () => {
  assert.deepEqual(await place('tea', 500), { order: 'tea', status: 'open', cents: 500 });
  await shop.advance(30 * MINUTE - 1);
  assert.equal(shop.events(mail).length, 0);
  await shop.advance(1);
  assert.deepEqual(shop.events(mail)[0]?.event.data, {
    text: 'Order tea was not paid in time, and is cancelled.',
  });
  assert.deepEqual(await shop.stateOf('customers', 'ada'), { open: [], paidCents: 0 });
});

test('a payment outlasts an outage of ten minutes, counts once, and keeps its order', async (t) => {
  let status = 503;
  t.mock.method(globalThis, 'fetch', async () => new Response(null, { status }));
  await place('tea', 500);
  await pay('tea');
  await pay('tea');
  await shop.advance(10 * MINUTE);
  status = 204;
  await shop.advance(60 * MINUTE);
  assert.deepEqual(await shop.stateOf('customers', 'ada'), { open: [], paidCents: 500 });
  assert.deepEqual(await shop.stateOf('mail', 'ada'), { address: 'ada@example.org', sent: 1 });
  assert.deepEqual(shop.deadLetters(), []);
});

test('a new discount applies to the next order', async () => {
  shop.znodes.put('/flags/discount', '20');
  await shop.advance(0);
  assert.equal((await place('tea', 500)).cents, 400);
});
