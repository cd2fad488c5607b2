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

t('a flush sends all that waits for a turn', async () => {
  const { queue, events, sent, done } = burst(300, null);
  queue.flush('pages');
  assert.equal(sent, events);
  await done;
});

t.run();
