/** The claims about LeaderLatch and LeaderSelector. */

import {
  GroupMember,
  type Hold,
  LeaderLatch,
  LeaderSelector,
  type ObservableClient,
  PersistentNode,
  SharedCount,
} from '../../../runtime/client/index.ts';
import { type AddTest, codeOf, rejectsWith, type SuiteContext } from '../client-suite/place.ts';
import { eventually } from '../eventually.ts';
import { assert } from '../suite.ts';

export function addLeaderTests(t: AddTest<SuiteContext>): void {
  t('one of the latches leads; when it closes, the next one does', async ({ open, agree, root }) => {
    const latches = ['a', 'b', 'c'].map((id) => new LeaderLatch(open(), `${root}/election`, { id }));
    const [a, b, c] = latches;
    assert.ok(a && b && c);
    a.start();
    const first = await a.untilLeader();
    b.start();
    await eventually(async () => (await a.participants()).length === 2);
    c.start();
    await eventually(async () => (await a.participants()).length === 3);
    await agree();
    assert.equal(
      (await c.participants()).map(({ id, isLeader }) => `${id} ${isLeader}`),
      ['a true', 'b false', 'c false'],
    );
    assert.equal(
      latches.map(({ hasLeadership }) => hasLeadership),
      [true, false, false],
    );
    await a.close();
    const second = await b.untilLeader();
    assert.ok(second.token.zxid > first.token.zxid);
    await agree();
    assert.is((await c.leader())?.id, 'b');
    assert.not(a.hasLeadership);
    await rejectsWith(a.untilLeader(), 'SESSION_EXPIRED');
    await Promise.all([b.close(), c.close()]);
    await agree();
    assert.is(await c.leader(), null);
  });

  t('leadership is emitted as it comes and goes, and ends with the latch', async ({ open, root }) => {
    const latch = new LeaderLatch(open(), `${root}/election`);
    const log: string[] = [];
    latch.leadership$.subscribe({
      next: (leadership) => log.push(leadership === null ? 'follows' : 'leads'),
      complete: () => log.push('complete'),
    });
    latch.start();
    const leadership = await latch.untilLeader();
    await open().delete(leadership.token.path);
    await eventually(() => log.length === 4);
    assert.equal(log, ['follows', 'leads', 'follows', 'leads']);
    assert.ok(leadership.signal.aborted);
    await latch.close();
    assert.equal(log.slice(4), ['follows', 'complete']);
  });

  t('a latch whose session is lost fails, and another leads', async ({ open, root, endSession }) => {
    const client = open();
    const latch = new LeaderLatch(client, `${root}/election`);
    const next = new LeaderLatch(open(), `${root}/election`);
    const codes: unknown[] = [];
    latch.leadership$.subscribe({ error: (error) => codes.push(error.code) });
    latch.start();
    const leadership = await latch.untilLeader();
    next.start();
    await endSession(client);
    await next.untilLeader();
    await eventually(() => codes.length === 1);
    assert.equal(codes, ['SESSION_EXPIRED']);
    assert.ok(leadership.signal.aborted);
    await latch.close();
    await next.close();
  });

  t('what follows a recipe ends with its client, and closing that is no error', async ({ open, root }) => {
    const client = open();
    const latch = new LeaderLatch(client, `${root}/election`);
    const node = new PersistentNode(client, `${root}/node`);
    const member = new GroupMember(client, `${root}/group`, 'a');
    const count = new SharedCount(client, `${root}/count`, 1);
    const recipes = [latch, node, member, count];
    for (const recipe of recipes) void recipe.start();
    await Promise.all([latch.untilLeader(), node.untilCreated(), member.untilJoined(), count.start()]);
    const ends = [latch.leadership$, node.created$, member.members$, count.count$].map((values$) => ended(values$));
    await client.close();
    assert.equal(await Promise.all(ends), ['complete', 'complete', 'complete', 'complete']);
    await rejectsWith(latch.untilLeader(), 'SESSION_EXPIRED');
    await Promise.all(recipes.map((recipe) => recipe.close()));
  });

  t('selectors lead in turn, each for as long as its work lasts', async ({ open, agree, root }) => {
    const log: string[] = [];
    let leading = 0;
    const selectors = ['a', 'b'].map((id) => {
      const work = async (leadership: Hold): Promise<void> => {
        leading += 1;
        assert.is(leading, 1);
        log.push(id);
        await open().multi([leadership.token.check()]);
        leading -= 1;
      };
      return new LeaderSelector(open(), `${root}/rounds`, work, { id, autoRequeue: true });
    });
    for (const selector of selectors) selector.start();
    await eventually(() => log.length >= 6);
    await Promise.all(selectors.map((selector) => selector.close()));
    assert.ok(log.includes('a') && log.includes('b'), log.join(' '));
    await agree();
    assert.equal(await selectors[0]?.participants(), []);
  });

  t(
    'a selector ends without an error when its client is closed, and with one when its session is lost',
    async (place) => {
      const { open, root, endSession } = place;
      const errors: unknown[] = [];
      const onError = (error: unknown): void => void errors.push(codeOf(error));
      const untilTold = (_leadership: Hold, signal: AbortSignal) =>
        new Promise<void>((resolve) => signal.addEventListener('abort', () => resolve()));
      const start = (client: ObservableClient): LeaderSelector => {
        const selector = new LeaderSelector(client, `${root}/rounds`, untilTold, { autoRequeue: true, onError });
        selector.start();
        return selector;
      };
      const closing = open();
      const closed = start(closing);
      await eventually(() => closed.hasLeadership);
      const losing = open();
      const lost = start(losing);
      await closing.close();
      await eventually(() => lost.hasLeadership);
      assert.equal(errors, []);
      await endSession(losing);
      await eventually(() => errors.length > 0);
      assert.equal(errors, ['SESSION_EXPIRED']);
      await Promise.all([closed.close(), lost.close()]);
    },
  );

  t(
    'a selector without requeue leads once, and again when asked; its work can be interrupted and may fail',
    async (place) => {
      const { open, root } = place;
      const errors: unknown[] = [];
      let turns = 0;
      const selector = new LeaderSelector(
        open(),
        `${root}/rounds`,
        async (_leadership, signal) => {
          turns += 1;
          if (turns === 2) throw new Error('no luck');
          await new Promise((_resolve, reject) => signal.addEventListener('abort', () => reject(signal.reason)));
        },
        { onError: (error) => errors.push(error) },
      );
      selector.start();
      await eventually(() => selector.hasLeadership);
      selector.interruptLeadership();
      await eventually(() => !selector.hasLeadership);
      assert.is(turns, 1);
      assert.equal(errors, []);
      assert.ok(selector.requeue());
      await eventually(() => errors.length === 1);
      assert.match(String(errors[0]), 'no luck');
      assert.ok(selector.requeue());
      await eventually(() => turns === 3);
      await selector.close();
      assert.is(errors.length, 1);
    },
  );

  t('the work of a selector may close it', async ({ open, root }) => {
    const client = open();
    const selector: LeaderSelector = new LeaderSelector(client, `${root}/rounds`, () => selector.close());
    selector.start();
    await eventually(async () => (await client.getChildren(`${root}/rounds`).catch(() => null))?.children.length === 0);
    await selector.close();
  });
}

/** What any observable ends with: its error, or `complete`. */
function ended(values$: {
  subscribe(observer: { readonly error: (error: unknown) => void; readonly complete: () => void }): unknown;
}): Promise<unknown> {
  return new Promise((resolve) => {
    values$.subscribe({ error: resolve, complete: () => resolve('complete') });
  });
}
