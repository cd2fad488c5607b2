/** The claims about DistributedBarrier and DistributedDoubleBarrier. */

import { DistributedBarrier, DistributedDoubleBarrier } from '../../../runtime/client/index.ts';
import { type AddTest, rejectsWith, type SuiteContext } from '../client-suite/place.ts';
import { eventually } from '../eventually.ts';
import { assert } from '../suite.ts';

export function addBarrierTests(t: AddTest<SuiteContext>): void {
  t('clients wait while a barrier is set, and go on together', async ({ open, agree, root }) => {
    const path = `${root}/gate/main`;
    const keeper = new DistributedBarrier(open(), path);
    const barriers = [open(), open()].map((client) => new DistributedBarrier(client, path));
    await keeper.waitOnBarrier();
    await keeper.setBarrier();
    await keeper.setBarrier();
    let through = 0;
    const client = open();
    await agree();
    const waiting = barriers.map((barrier) =>
      barrier.waitOnBarrier().then(() => {
        through += 1;
      }),
    );
    const controller = new AbortController();
    const given = assert.rejects(keeper.waitOnBarrier({ signal: controller.signal }), /enough/);
    controller.abort(new Error('enough'));
    await given;
    await client.setData(path, 'still set');
    assert.is(through, 0);
    await keeper.removeBarrier();
    await Promise.all(waiting);
    await keeper.removeBarrier();
    assert.is(through, 2);
  });

  t('members of a double barrier begin together and end together, round after round', async ({ open, agree, root }) => {
    const barriers = [open(), open(), open()].map((client) => new DistributedDoubleBarrier(client, `${root}/race`, 3));
    let inside = 0;
    let outside = 0;
    const race = async (barrier: DistributedDoubleBarrier): Promise<void> => {
      for (let round = 1; round <= 3; round++) {
        inside += 1;
        await barrier.enter();
        assert.is(inside, 3 * round, 'nobody begins before all have come');
        outside += 1;
        await barrier.leave();
        assert.is(outside, 3 * round, 'nobody ends before all have');
      }
    };
    await Promise.all(barriers.map(race));
    const observer = open();
    await agree();
    const { children } = await observer.getChildren(`${root}/race`).catch(() => ({ children: [] }));
    assert.equal(children, []);
  });

  t(
    'a member of another library, which opens a double barrier and goes while ours is about to open it, finds no late mark',
    async ({ open, root }) => {
      const path = `${root}/race`;
      const ready = `${path}/ready`;
      // As kazoo's does it: enters, opens, removes the mark, and waits for the last below the barrier to go.
      const other = open();
      await other.create(path);
      await other.create(`${path}/000`, null, { mode: 'ephemeral' });
      const client = open();
      const { create } = client;
      client.create = async (at, ...rest) => {
        if (at === ready) {
          await other.create(ready);
          await other.delete(ready);
        }
        return await create.call(client, at, ...rest);
      };
      const barrier = new DistributedDoubleBarrier(client, path, 2);
      await barrier.enter();
      await other.sync(path);
      assert.is(await other.exists(ready), null);
      const leaving = barrier.leave();
      await eventually(async () => (await other.getChildren(path)).children.length === 1);
      await other.delete(`${path}/000`);
      await leaving;
    },
  );

  t('an aborted member leaves no trace, a removed one fails, and one whose session ends has left', async (place) => {
    const { open, root } = place;
    const path = `${root}/race`;
    const observer = open();
    const members = async () => {
      await observer.sync(path);
      return (await observer.getChildren(path).catch(() => ({ children: [] }))).children;
    };
    const controller = new AbortController();
    const barrier = new DistributedDoubleBarrier(open(), path, 2);
    const given = assert.rejects(barrier.enter({ signal: controller.signal }), /enough/);
    await eventually(async () => (await members()).length === 1);
    controller.abort(new Error('enough'));
    await given;
    await eventually(async () => (await members()).length === 0);
    const removed = rejectsWith(barrier.enter(), 'NO_NODE');
    await eventually(async () => (await members()).length === 1);
    await observer.delete(`${path}/${(await members())[0]}`);
    await removed;
    const dying = open();
    const other = new DistributedDoubleBarrier(dying, path, 2);
    await Promise.all([barrier.enter(), other.enter()]);
    const leaving = barrier.leave();
    await dying.close();
    await leaving;
    assert.equal(await members(), []);
    assert.throws(() => new DistributedDoubleBarrier(observer, path, 0), /memberCount/);
  });
}
