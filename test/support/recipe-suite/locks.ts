/** The claims about InterProcessMutex, and with it about holds and tokens. */

import { type Hold, HoldLostError, InterProcessMutex } from '../../../runtime/client/index.ts';
import { type AddTest, codeOf, rejectsWith, type SuiteContext, text } from '../client-suite/place.ts';
import { eventually } from '../eventually.ts';
import { assert } from '../suite.ts';

export function addLockTests(t: AddTest<SuiteContext>): void {
  t('a mutex is held by one at a time, in the order in which it was asked for', async ({ open, root }) => {
    const path = `${root}/locks/ledger`;
    const mutexes = [open(), open(), open()].map((client) => new InterProcessMutex(client, path));
    const log: string[] = [];
    const [first] = mutexes;
    assert.ok(first);
    const held = await first.acquire();
    const turns: Promise<void>[] = [];
    for (const [index, mutex] of [...mutexes, ...mutexes].entries()) {
      const work = async (): Promise<void> => {
        log.push(`in ${index}`);
        await Promise.resolve();
        log.push(`out ${index}`);
      };
      turns.push(mutex.run(work));
      await eventually(async () => (await first.participants()).length === index + 2);
    }
    assert.equal(log, []);
    await held.release();
    await Promise.all(turns);
    const expected = Array.from({ length: 6 }, (_, index) => [`in ${index}`, `out ${index}`]).flat();
    assert.equal(log, expected);
    await eventually(async () => (await first.participants()).length === 0);
  });

  t('a mutex is re-entrant within run and everything that it awaits, and nowhere else', async ({ open, root }) => {
    const mutex = new InterProcessMutex(open(), `${root}/lock`);
    const paths = await mutex.run(async (outer) => {
      const inner = await mutex.run(async (hold) => hold.token.path);
      const again = await mutex.acquire();
      await again.release();
      assert.ok(outer.isHeld, 'the inner releases leave the outer hold');
      assert.not(again.isHeld);
      assert.is((await mutex.participants()).length, 1);
      return [outer.token.path, inner, again.token.path];
    });
    assert.is(new Set(paths).size, 1);
    const hold = await mutex.acquire();
    assert.is(await mutex.tryAcquire(), null);
    await hold.release();
    await hold.release();
  });

  t('who only tries gets nothing while another holds, and leaves nothing in the line', async (place) => {
    const { open, agree, root } = place;
    const holder = new InterProcessMutex(open(), `${root}/lock`);
    const other = new InterProcessMutex(open(), `${root}/lock`);
    const hold = await holder.tryAcquire();
    assert.ok(hold);
    assert.is(await other.tryAcquire(), null);
    await agree();
    assert.equal(await holder.participants(), [hold.token.path]);
    await hold.release();
    const next = await other.tryAcquire();
    assert.ok(next?.isHeld);
  });

  t('who gives up waiting is told why, and leaves nothing in the line', async ({ open, agree, root }) => {
    const holder = new InterProcessMutex(open(), `${root}/lock`);
    const other = new InterProcessMutex(open(), `${root}/lock`);
    const hold = await holder.acquire();
    const controller = new AbortController();
    const waiting = other.acquire({ signal: controller.signal });
    const reason = new Error('enough');
    const failure = assert.rejects(waiting);
    await eventually(async () => (await holder.participants()).length === 2);
    controller.abort(reason);
    assert.is(await failure, reason);
    await other.close();
    await agree();
    assert.equal(await holder.participants(), [hold.token.path]);
    assert.is(await assert.rejects(other.acquire({ signal: controller.signal })), reason);
  });

  t('a closed mutex has released what it held, and refuses waiting and new callers', async ({ open, root }) => {
    const client = open();
    const mutex = new InterProcessMutex(client, `${root}/lock`);
    const hold = await mutex.acquire();
    const waiting = assert.rejects(mutex.acquire(), /aborted/);
    await mutex.close();
    await waiting;
    assert.not(hold.isHeld);
    assert.equal(await client.getEphemerals(root), []);
    await assert.rejects(mutex.acquire(), /aborted/);
    await mutex.close();
  });

  t('who works under a mutex that is closed is told, before the next begins', async ({ open, root }) => {
    const mutex = new InterProcessMutex(open(), `${root}/lock`);
    const next = new InterProcessMutex(open(), `${root}/lock`);
    const released = await mutex.acquire();
    await released.release();
    let isNextIn = false;
    const work = mutex.run(async (hold) => {
      void next.acquire().then(() => {
        isNextIn = true;
      });
      await new Promise((resolve) => hold.signal.addEventListener('abort', resolve));
      assert.not(isNextIn);
    });
    const failure = assert.rejects(work, HoldLostError);
    await eventually(async () => (await next.participants()).length === 2);
    await mutex.close();
    assert.is((await failure).code, 'CLOSED');
    assert.not(released.signal.aborted, 'a release is no loss');
    await eventually(() => isNextIn);
  });

  t('a mutex that is closed while it is being acquired leaves nothing in the line', async ({ open, root }) => {
    const client = open();
    for (let attempt = 0; attempt < 10; attempt++) {
      const mutex = new InterProcessMutex(client, `${root}/new-${attempt}/lock`);
      const acquiring = assert.rejects(mutex.acquire(), /aborted/);
      for (let turns = 0; turns < attempt; turns++) await Promise.resolve();
      await mutex.close();
      assert.equal(await client.getEphemerals(root), []);
      await acquiring;
    }
  });

  t('a write with the token succeeds while the lock is held, and never after', async ({ open, root }) => {
    const client = open();
    const mutex = new InterProcessMutex(client, `${root}/lock`);
    await client.create(`${root}/ledger`, 'empty');
    const first = await mutex.acquire();
    const write = (hold: Hold, data: string) =>
      client.multi([hold.token.check(), { type: 'setData', path: `${root}/ledger`, data }]);
    await write(first, 'first');
    await first.release();
    await rejectsWith(write(first, 'late'), 'NO_NODE', first.token.path);
    const second = await mutex.acquire();
    assert.ok(second.token.zxid > first.token.zxid);
    await rejectsWith(write(first, 'later'), 'NO_NODE', first.token.path);
    await write(second, 'second');
    assert.is(text((await client.getData(`${root}/ledger`)).data), 'second');
  });

  t(
    'a lock is lost when its znode is removed: its signal aborts, and the work under it fails',
    async ({ open, root }) => {
      const mutex = new InterProcessMutex(open(), `${root}/lock`);
      const other = open();
      const lost = mutex.run(async (hold) => {
        await other.delete(hold.token.path);
        await eventually(() => hold.signal.aborted);
        assert.not(hold.isHeld);
        return 'done';
      });
      const error = await assert.rejects(lost, HoldLostError);
      assert.is(error.code, 'ZNODE_REMOVED');
      assert.is(await mutex.run(() => 'again'), 'again');
    },
  );

  t('a hold survives a change of its znode’s data, but not its removal', async ({ open, root }) => {
    const mutex = new InterProcessMutex(open(), `${root}/lock`, { data: 'me' });
    const other = open();
    const hold = await mutex.acquire();
    const { path } = hold.token;
    for (const data of ['you', 'they']) await other.setData(path, data);
    await other.sync(path);
    assert.ok(hold.isHeld);
    await other.multi([hold.token.check()]);
    // A watch is one-shot: this finds out whether it was set again.
    await eventually(async () => {
      await other.delete(path).catch(() => undefined);
      return hold.signal.aborted;
    });
  });

  t('who closes its client loses what it holds, and the next has it', async ({ open, root }) => {
    const client = open();
    const hold = await new InterProcessMutex(client, `${root}/lock`).acquire();
    const next = new InterProcessMutex(open(), `${root}/lock`).acquire();
    await client.close();
    // By the end of the session, or by the watch on its znode, which the server may tell before.
    assert.instance(hold.signal.reason, HoldLostError);
    assert.not(hold.isHeld);
    await hold.release();
    assert.ok((await next).isHeld);
  });

  t('who holds and who waits is told when the session expires, and nothing more can be asked of it', async (place) => {
    const { open, root, endSession } = place;
    const client = open();
    const mutex = new InterProcessMutex(client, `${root}/lock`);
    const hold = await mutex.acquire();
    const waiting = rejectsWith(mutex.acquire(), 'SESSION_EXPIRED');
    await eventually(async () => (await mutex.participants()).length === 2);
    await endSession(client);
    await waiting;
    assert.is(client.state, 'lost');
    assert.instance(hold.signal.reason, HoldLostError);
    assert.not(hold.isHeld);
    await rejectsWith(mutex.acquire(), 'SESSION_EXPIRED');
    await rejectsWith(open().multi([hold.token.check()]), 'NO_NODE', hold.token.path);
    await hold.release();
    await mutex.close();
  });

  t('a connection that is restored in time costs no lock and no place in the line', async (place) => {
    const { open, openThroughProxy, proxy, root } = place;
    const client = openThroughProxy();
    const mutex = new InterProcessMutex(client, `${root}/lock`);
    const hold = await mutex.acquire();
    const waiting = mutex.acquire();
    await eventually(async () => (await mutex.participants()).length === 2);
    proxy.cut();
    await eventually(() => client.state === 'reconnected');
    assert.ok(hold.isHeld);
    assert.not(hold.signal.aborted);
    await open().multi([hold.token.check()]);
    await hold.release();
    assert.ok((await waiting).isHeld);
  });

  t(
    'a silent connection ends a hold before the session can expire; once restored, it makes room for the next',
    async (place) => {
      const { open, openThroughProxy, proxy, root } = place;
      const client = openThroughProxy();
      const hold = await new InterProcessMutex(client, `${root}/lock`).acquire();
      const next = new InterProcessMutex(open(), `${root}/lock`).acquire();
      proxy.freeze();
      await eventually(() => hold.signal.aborted);
      assert.is(codeOf(hold.signal.reason), 'SESSION_IN_DOUBT');
      assert.not.equal(client.state, 'lost');
      assert.not(hold.isHeld);
      proxy.restore();
      const later = await next;
      assert.ok(later.token.zxid > hold.token.zxid);
      await rejectsWith(open().multi([hold.token.check()]), 'NO_NODE');
    },
  );
}
