/** The claims about read/write locks, multi-locks and semaphores. */

import {
  InterProcessMultiLock,
  InterProcessMutex,
  InterProcessReadWriteLock,
  InterProcessSemaphoreV2,
} from '../../../runtime/client/index.ts';
import { type AddTest, rejectsWith, type SuiteContext } from '../client-suite/place.ts';
import { eventually } from '../eventually.ts';
import { assert } from '../suite.ts';

export function addSharingTests(t: AddTest<SuiteContext>): void {
  t('readers share a lock, a writer has it alone, and none overtakes', async ({ open, root }) => {
    const path = `${root}/lock`;
    const [a, b, c] = [open(), open(), open()].map((client) => new InterProcessReadWriteLock(client, path));
    assert.ok(a && b && c);
    const readA = await a.readLock.acquire();
    const readB = await b.readLock.acquire();
    const log: string[] = [];
    const writing = c.writeLock.acquire().then((hold) => {
      log.push('write');
      return hold;
    });
    await eventually(async () => (await a.readLock.participants()).length === 3);
    const readingLater = a.readLock.acquire().then((hold) => {
      log.push('read');
      return hold;
    });
    await eventually(async () => (await a.readLock.participants()).length === 4);
    await readA.release();
    assert.is(await c.writeLock.tryAcquire(), null);
    assert.equal(log, []);
    await readB.release();
    const write = await writing;
    assert.equal(log, ['write']);
    await write.release();
    await (await readingLater).release();
    assert.equal(log, ['write', 'read']);
  });

  t('a writer may also read, and go on reading; a reader cannot become a writer', async ({ open, root }) => {
    const lock = new InterProcessReadWriteLock(open(), `${root}/lock`);
    const other = new InterProcessReadWriteLock(open(), `${root}/lock`);
    const reading = await lock.writeLock.run(() => lock.readLock.acquire());
    assert.ok(reading.isHeld);
    assert.is(await other.writeLock.tryAcquire(), null);
    const shared = await other.readLock.tryAcquire();
    assert.ok(shared);
    await shared.release();
    await reading.release();
    await lock.readLock.run(() => rejectsWith(lock.writeLock.acquire(), 'BAD_ARGUMENTS'));
    await lock.close();
    await other.close();
  });

  t('a writer may read at once though others wait, and they wait until it has finished', async ({ open, root }) => {
    const lock = new InterProcessReadWriteLock(open(), `${root}/lock`);
    const other = new InterProcessReadWriteLock(open(), `${root}/lock`);
    let isOtherIn = false;
    const reading = await lock.writeLock.run(async () => {
      void other.writeLock.acquire().then(() => {
        isOtherIn = true;
      });
      await eventually(async () => (await lock.writeLock.participants()).length === 2);
      return await lock.readLock.acquire();
    });
    // The other has looked again when the writer was gone.
    await eventually(async () => (await other.readLock.participants()).length === 2);
    await open().multi([reading.token.check()]);
    assert.not(isOtherIn);
    await reading.release();
    await eventually(() => isOtherIn);
    await other.close();
    await lock.close();
  });

  t('several locks are held together or not at all, in whatever order they are named', async ({ open, root }) => {
    const lockOf = (names: string) => {
      const client = open();
      return new InterProcessMultiLock([...names].map((name) => new InterProcessMutex(client, `${root}/${name}`)));
    };
    const single = new InterProcessMutex(open(), `${root}/b`);
    const held = await single.acquire();
    const both = lockOf('ab');
    assert.is(await both.tryAcquire(), null);
    const other = new InterProcessMutex(open(), `${root}/a`);
    // Nothing of the first is kept.
    await eventually(async () => (await other.participants()).length === 0);
    await held.release();
    let inside = 0;
    const work = async (): Promise<void> => {
      inside += 1;
      assert.is(inside, 1);
      await Promise.resolve();
      inside -= 1;
    };
    const reversed = lockOf('ba');
    await Promise.all([both.run(work), reversed.run(work), both.run(work), reversed.run(work)]);
    const hold = await both.acquire();
    const client = open();
    await client.multi(hold.checks());
    await client.delete(hold.holds[1]?.token.path ?? '');
    await eventually(() => hold.signal.aborted);
    assert.not(hold.isHeld);
    await rejectsWith(client.multi(hold.checks()), 'NO_NODE', hold.holds[1]?.token.path);
    await hold.release();
    await both.close();
    await reversed.close();
    await rejectsWith(
      Promise.resolve().then(() => new InterProcessMultiLock([single, new InterProcessMutex(client, single.path)])),
      'BAD_ARGUMENTS',
    );
  });

  t('a multi-lock that loses one lock while waiting for the next starts over, and gets them all', async (place) => {
    const { open, root } = place;
    const client = open();
    const [a, b] = ['a', 'b'].map((name) => new InterProcessMutex(client, `${root}/${name}`));
    assert.ok(a && b);
    const held = await new InterProcessMutex(open(), b.path).acquire();
    const acquiring = new InterProcessMultiLock([a, b]).acquire();
    await eventually(async () => (await b.participants()).length === 2);
    const [first] = await a.participants();
    await open().delete(first ?? '');
    await eventually(async () => {
      const [again] = await a.participants();
      return again !== undefined && again !== first;
    });
    await held.release();
    const hold = await acquiring;
    assert.ok(hold.isHeld);
    await open().multi(hold.checks());
    await hold.release();
  });

  t(
    'an abort of several locks without a connection is answered at once',
    async ({ open, openThroughProxy, proxy, root }) => {
      const client = openThroughProxy();
      const [a, b] = ['a', 'b'].map((name) => new InterProcessMutex(client, `${root}/${name}`));
      assert.ok(a && b);
      const held = await new InterProcessMutex(open(), b.path).acquire();
      const controller = new AbortController();
      const acquiring = assert.rejects(new InterProcessMultiLock([a, b]).acquire({ signal: controller.signal }));
      await eventually(async () => (await b.participants()).length === 2);
      proxy.refuse();
      await eventually(() => client.state === 'suspended');
      const reason = new Error('enough');
      controller.abort(reason);
      assert.is(await acquiring, reason);
      assert.is(client.state, 'suspended');
      proxy.restore();
      await Promise.all([a.close(), b.close(), held.release()]);
      assert.equal(await a.participants(), []);
    },
  );

  t(
    'a semaphore gives no more leases than it has, and each returned one to the next in line',
    async ({ open, root }) => {
      const [a, b] = [open(), open()].map((client) => new InterProcessSemaphoreV2(client, `${root}/limit`, 2));
      assert.ok(a && b);
      const [first] = await a.acquire();
      const [second] = await b.acquire();
      let isIn = false;
      const third = b.acquire().then(([lease]) => {
        isIn = true;
        return lease;
      });
      await eventually(async () => (await a.participants()).length === 3);
      assert.not(isIn);
      await first.release();
      const lease = await third;
      assert.ok(lease.isHeld && second.isHeld);
      assert.ok(lease.token.zxid > first.token.zxid);
      await rejectsWith(open().multi([first.token.check()]), 'NO_NODE');
      await open().multi([second.token.check(), lease.token.check()]);
      await a.close();
      await b.close();
      // What the other has returned comes to this one's replica a moment later.
      await eventually(async () => (await a.participants()).length === 0);
    },
  );

  t(
    'leases are acquired together: two clients that want all of them do not block each other',
    async ({ open, root }) => {
      const [a, b] = [open(), open()].map((client) => new InterProcessSemaphoreV2(client, `${root}/limit`, 3));
      assert.ok(a && b);
      const turn = async (semaphore: InterProcessSemaphoreV2): Promise<void> => {
        const leases = await semaphore.acquire({ count: 3 });
        assert.is(leases.filter(({ isHeld }) => isHeld).length, 3);
        await Promise.all(leases.map((lease) => lease.release()));
      };
      await Promise.all([turn(a), turn(b), turn(a), turn(b)]);
      await rejectsWith(a.acquire({ count: 4 }), 'BAD_ARGUMENTS');
      assert.is(await a.run((lease) => lease.isHeld), true);
    },
  );

  t('an aborted wait for leases leaves none behind, and lets the next client wait', async ({ open, root }) => {
    const [a, b, c] = [open(), open(), open()].map((client) => new InterProcessSemaphoreV2(client, `${root}/limit`, 1));
    assert.ok(a && b && c);
    const [held] = await a.acquire();
    const controller = new AbortController();
    const waiting = assert.rejects(b.acquire({ signal: controller.signal }));
    await eventually(async () => (await a.participants()).length === 2);
    const next = c.acquire();
    const reason = new Error('enough');
    controller.abort(reason);
    assert.is(await waiting, reason);
    await held.release();
    const [lease] = await next;
    assert.ok(lease.isHeld);
    await b.close();
    await eventually(async () => (await c.participants()).join() === lease.token.path);
  });
}
