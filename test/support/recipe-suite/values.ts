/** The claims about DistributedAtomicLong, DistributedAtomicValue and SharedCount. */

import { DistributedAtomicLong, DistributedAtomicValue, SharedCount } from '../../../runtime/client/index.ts';
import { type AddTest, rejectsWith, type SuiteContext, text } from '../client-suite/place.ts';
import { eventually } from '../eventually.ts';
import { assert } from '../suite.ts';

export function addValueTests(t: AddTest<SuiteContext>): void {
  t('many count together and none of their increments is lost or made twice', async ({ open, agree, root }) => {
    const counters = [open(), open(), open()].map((client) => new DistributedAtomicLong(client, `${root}/stats/count`));
    const [first] = counters;
    assert.is(await first?.get(), 0n);
    const changes = await Promise.all(
      counters.flatMap((counter) => Array.from({ length: 10 }, () => counter.increment())),
    );
    assert.equal(
      changes.map(({ postValue }) => Number(postValue)).sort((a, b) => a - b),
      [...Array(31).keys()].slice(1),
    );
    assert.ok(changes.every(({ preValue, postValue }) => postValue === preValue + 1n));
    await agree();
    assert.is(await first?.get(), 30n);
    for (const counter of counters) await counter.close();
    const observer = open();
    await agree();
    const { data, stat } = await observer.getData(`${root}/stats/count`);
    assert.is(data?.readBigInt64BE(), 30n);
    assert.is(stat.numChildren, 0, 'no receipt is left');
  });

  t('increments go on over cut connections, each made once', async ({ openThroughProxy, root, proxy }) => {
    const client = openThroughProxy();
    const counter = new DistributedAtomicLong(client, `${root}/count`);
    let isOver = false;
    const cutting = (async () => {
      for (let cuts = 0; cuts < 5; cuts++) {
        await eventually(() => client.state === 'connected' || client.state === 'reconnected');
        await client.sync('/').catch(() => undefined);
        proxy.cut();
      }
      isOver = true;
    })();
    let count = 0n;
    while (!isOver || count < 20n) {
      const { postValue } = await counter.increment();
      count += 1n;
      assert.is(postValue, count);
    }
    await cutting;
    assert.is(await counter.get(), count);
    await counter.close();
  });

  t('who counts goes on when somebody has removed the number with all that is below it', async ({ open, root }) => {
    const counter = new DistributedAtomicLong(open(), `${root}/count`);
    const other = open();
    await counter.add(7n);
    await other.sync(`${root}/count`);
    for (const name of (await other.getChildren(`${root}/count`)).children) await other.delete(`${root}/count/${name}`);
    assert.is((await counter.increment()).postValue, 8n, 'its receipt was removed');
    await other.sync(`${root}/count`);
    for (const name of (await other.getChildren(`${root}/count`)).children) await other.delete(`${root}/count/${name}`);
    await other.delete(`${root}/count`);
    assert.is((await counter.increment()).postValue, 1n, 'the number was, too');
    await counter.close();
  });

  t('a number is compared, set, and kept within 64 bits', async ({ open, root }) => {
    const client = open();
    const counter = new DistributedAtomicLong(client, `${root}/count`);
    assert.is(await counter.compareAndSet(1n, 2n), false);
    assert.is(await counter.compareAndSet(0n, 7n), true);
    assert.is(await counter.compareAndSet(0n, 8n), false);
    assert.equal(await counter.add(-9n), { preValue: 7n, postValue: -2n });
    await counter.set(2n ** 63n - 1n);
    await rejectsWith(counter.increment(), 'BAD_ARGUMENTS');
    assert.equal(await counter.decrement(), { preValue: 2n ** 63n - 1n, postValue: 2n ** 63n - 2n });
    await client.setData(`${root}/count`, 'ten');
    await rejectsWith(counter.get(), 'BAD_ARGUMENTS');
    await rejectsWith(counter.increment(), 'BAD_ARGUMENTS');
    await counter.close();
  });

  t('a value is changed by all without losing a change', async ({ open, agree, root }) => {
    const values = [open(), open()].map((client) => new DistributedAtomicValue(client, `${root}/motd`));
    const [a, b] = values;
    assert.ok(a && b);
    assert.is(await a.get(), null);
    assert.is(await a.compareAndSet('', 'x'), false);
    assert.is(await a.initialize('.'), true);
    assert.is(await b.initialize('!'), false);
    await Promise.all(Array.from({ length: 8 }, (_, index) => values[index % 2]?.update((data) => `${data}${index}`)));
    await agree();
    const held = text(await b.get());
    assert.is([...held].sort().join(''), '.01234567');
    assert.is(await a.compareAndSet('.', 'gone'), false);
    assert.is(await a.compareAndSet(held, 'new'), true);
    const { preValue, postValue } = await b.update(() => 'newer');
    assert.equal([text(preValue), text(postValue)], ['new', 'newer']);
    await assert.rejects(
      b.update(() => {
        throw new Error('no idea');
      }),
      /no idea/,
    );
    await a.close();
    await b.close();
  });

  t('a shared count begins with its seed, and every client sees every change', async ({ open, agree, root }) => {
    const [a, b] = [4, 9].map((seed) => new SharedCount(open(), `${root}/limits/workers`, seed));
    assert.ok(a && b);
    assert.throws(() => a.count, /start/);
    await a.start();
    await b.start();
    assert.equal([a.count, b.count], [4, 4]);
    const seen: number[] = [];
    let isComplete = false;
    b.count$.subscribe({
      next: (count) => seen.push(count),
      complete: () => {
        isComplete = true;
      },
    });
    const before = a.versionedCount;
    await b.setCount(-8);
    await eventually(() => a.count === -8);
    assert.is(await a.trySetCount(before, 5), false);
    assert.is(await a.trySetCount(a.versionedCount, 5), true);
    await eventually(() => b.count === 5);
    assert.is(seen[0], 4);
    assert.is(seen.at(-1), 5);
    await rejectsWith(a.setCount(2 ** 31), 'BAD_ARGUMENTS');
    await a.close();
    await b.close();
    assert.ok(isComplete);
    const observer = open();
    await agree();
    assert.is((await observer.getData(`${root}/limits/workers`)).data?.readInt32BE(), 5);
  });
}
