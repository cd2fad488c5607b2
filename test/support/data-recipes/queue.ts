/** The claims about DistributedQueue. */

import { DistributedQueue } from '../../../runtime/client/index.ts';
import { type AddTest, codeOf, type FailoverContext, text } from '../client-suite/place.ts';
import { assert } from '../suite.ts';

export function addQueueTests(t: AddTest<FailoverContext>): void {
  t('elements leave a queue in order, each once, with several consumers', async (place) => {
    const { open, agree, root } = place;
    const path = `${root}/queue`;
    const producer = new DistributedQueue(open(), path);
    const takers = [new DistributedQueue(open(), path), new DistributedQueue(open(), path)];
    assert.equal([await takers[0]?.poll(), await takers[0]?.peek(), await takers[0]?.size()], [null, null, 0]);
    for (let index = 0; index < 20; index++) await producer.offer(String(index));
    assert.is(text((await producer.peek())?.data ?? null), '0');
    assert.is(await producer.size(), 20);
    await agree();
    const taken = await Promise.all(
      takers.map(async (taker) => {
        const own: number[] = [];
        for (let element = await taker.poll(); element !== null; element = await taker.poll()) {
          own.push(Number(text(element.data)));
        }
        return own;
      }),
    );
    for (const own of taken)
      assert.equal(
        own,
        own.toSorted((a, b) => a - b),
      );
    assert.equal(
      taken.flat().sort((a, b) => a - b),
      Array.from({ length: 20 }, (_, index) => index),
    );
  });

  t('who takes from an empty queue waits for the next element, and may give up', async ({ open, root }) => {
    const client = open();
    const queue = new DistributedQueue(client, `${root}/queue`);
    const taking = queue.take();
    await queue.offer('late');
    assert.is(text((await taking).data), 'late');
    const given = new AbortController();
    const waiting = queue.take({ signal: given.signal });
    given.abort(new Error('enough'));
    assert.match(String(await assert.rejects(waiting)), 'enough');
    await queue.close();
  });

  t('another library’s elements are taken too, and other znodes are left alone', async ({ open, root }) => {
    const client = open();
    await client.create(`${root}/qn-`, 'theirs', { mode: 'persistentSequential' });
    await client.create(`${root}/note`);
    const queue = new DistributedQueue(client, root);
    await queue.offer('ours');
    assert.is(text((await queue.take()).data), 'theirs');
    assert.is(text((await queue.take()).data), 'ours');
    assert.is(await queue.poll(), null);
    assert.is.not(await client.exists(`${root}/note`), null);
  });

  t(
    'an element is offered once, although connections are cut meanwhile',
    async ({ open, openThroughProxy, agree, proxy, root }) => {
      const queue = new DistributedQueue(openThroughProxy(), `${root}/queue`);
      const reader = new DistributedQueue(open(), `${root}/queue`);
      const lostBefore = proxy.lostCount;
      // Of each connection the first answer behind the handshake's.
      proxy.loseAnswers({ every: 2, times: 5 });
      const offers = Array.from({ length: 40 }, (_, index) => queue.offer(String(index)));
      for (const outcome of await Promise.allSettled(offers)) {
        assert.is(outcome.status, 'fulfilled', outcome.status === 'rejected' ? String(codeOf(outcome.reason)) : '');
      }
      assert.is(proxy.lostCount - lostBefore, 5);
      await agree();
      const seen: number[] = [];
      for (let element = await reader.poll(); element !== null; element = await reader.poll()) {
        seen.push(Number(text(element.data)));
      }
      assert.equal(
        seen.sort((a, b) => a - b),
        Array.from({ length: 40 }, (_, index) => index),
      );
    },
  );
}
