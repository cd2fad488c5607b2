/** A burst of publishes is let through in pieces, by its real size, and in order (E374, E375). */

import { PublishQueue } from '../../../../../../runtime/app/calls/operations/publish-queue.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('app/publish queue');

/** Nothing is stored until all calls were sent, so a piece that waited for the previous one would hang. */
function burst(count: number, data: unknown) {
  const sent: unknown[] = [];
  let storeAll = (): void => {};
  const stored = new Promise<undefined>((resolve) => (storeAll = () => resolve(undefined)));
  const queue = new PublishQueue((_, event) => {
    if (sent.push(event) === count) storeAll();
    return stored;
  }, 'program');
  const events = Array.from({ length: count }, (_, number) => ({ type: 'page', id: String(number), data }));
  return { queue, events, sent, done: Promise.all(events.map((event) => queue.publish('pages', event))) };
}

for (const [what, count, data, first] of [
  ['small events', 300, { to: 'ada' }, 128],
  ['objects of 100 KB', 10, { rows: Array(100).fill('.'.repeat(1000)) }, 3],
] as const)
  t(`the first piece of a burst has ${first} ${what}, and the rest follow in order`, async () => {
    const { events, sent, done } = burst(count, data);
    assert.is(sent.length, first);
    await done;
    assert.equal(sent, events);
  });

t('a request follows the publishes that wait, without sending them all at once', async () => {
  const { queue, sent, done } = burst(300, null);
  const sentBefore = queue.request('pages', { type: 'count' }, {}, async () => sent.length);
  assert.is(sent.length, 128);
  assert.is(await sentBefore, 300);
  await done;
});

t('a request that is aborted behind publishes is never sent', async () => {
  const { queue, done } = burst(300, null);
  const leaving = new AbortController();
  let isSent = false;
  const request = queue.request('pages', { type: 'count' }, { signal: leaving.signal }, async () => (isSent = true));
  leaving.abort('gone');
  assert.is(await request.catch((reason) => reason), 'gone');
  await done;
  assert.is(isSent, false);
});

t.run();
