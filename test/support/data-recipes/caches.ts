/** The claims about NodeCache, ChildrenCache and TreeCache. */

import {
  type CachedZnode,
  type CacheEvent,
  ChildrenCache,
  NodeCache,
  type ObservableClient,
  TreeCache,
} from '../../../runtime/client/index.ts';
import {
  type AddTest,
  codeOf,
  FAILOVER_SESSION_MS,
  type FailoverContext,
  text,
  untilApplied,
  victimsOf,
} from '../client-suite/place.ts';
import { eventually } from '../eventually.ts';
import { assert } from '../suite.ts';

function line(event: CacheEvent): string {
  return event.type === 'initialized' ? 'initialized' : `${event.type} ${event.znode.path} ${text(event.znode.data)}`;
}

export function addCacheTests(t: AddTest<FailoverContext>): void {
  t('NodeCache shows a znode through changes, deletion and creation', async ({ open, root }) => {
    const client = open();
    const path = `${root}/a`;
    const cache = new NodeCache(client, path);
    const seen: (CachedZnode | null)[] = [];
    let isComplete = false;
    cache.znode$.subscribe({ next: (znode) => seen.push(znode), complete: () => (isComplete = true) });
    await cache.start();
    assert.equal([seen, cache.current], [[null], undefined]);
    for (const step of ['one', 'two', null, 'three'] as const) {
      if (step === null) await client.delete(path);
      else if (step === 'two') await client.setData(path, step);
      else await client.create(path, step);
      await eventually(() => (cache.current === undefined ? null : text(cache.current.data)) === step);
    }
    assert.equal(
      seen.map((znode) => (znode === null ? null : text(znode.data))),
      [null, 'one', 'two', null, 'three'],
    );
    const late: (string | null)[] = [];
    cache.znode$.subscribe((znode) => late.push(znode === null ? null : text(znode.data)));
    assert.equal(late, ['three'], 'who comes late is told the present state');
    await cache.close();
    assert.is(isComplete, true);
    await client.setData(path, 'four');
    assert.is(text(cache.current?.data ?? null), 'three', 'a closed cache follows nothing');
  });

  t('ChildrenCache first reports each child that is there, and then each difference', async ({ open, root }) => {
    const client = open();
    await client.create(`${root}/a`, '1');
    await client.create(`${root}/b`, '2');
    const cache = new ChildrenCache(client, root);
    const events: string[] = [];
    cache.events$.subscribe((event) => events.push(line(event)));
    await cache.start();
    assert.equal(events.slice(0, 2).sort(), [`added ${root}/a 1`, `added ${root}/b 2`]);
    assert.equal(events.slice(2), ['initialized']);
    await client.setData(`${root}/a`, '3');
    await eventually(() => events.length === 4);
    await client.delete(`${root}/b`);
    await eventually(() => events.length === 5);
    await client.create(`${root}/c`, '4');
    await client.create(`${root}/c/below`, 'not a child');
    await eventually(() => events.length === 6);
    assert.equal(events.slice(3), [`updated ${root}/a 3`, `removed ${root}/b 2`, `added ${root}/c 4`]);
    assert.equal([...cache.current.keys()].sort(), ['a', 'c']);
    assert.is(text(cache.get('c')?.data ?? null), '4');
    const late: string[] = [];
    cache.events$.subscribe((event) => late.push(line(event)));
    assert.equal(late.sort(), [`added ${root}/a 3`, `added ${root}/c 4`, 'initialized']);
    await cache.close();
  });

  t(
    'TreeCache holds everything below a znode, to a depth, and forgets a deleted subtree from below',
    async ({ open, root }) => {
      const client = open();
      for (const path of ['/a', '/a/b', '/a/b/c', '/a/b/c/d']) await client.create(root + path, path);
      const whole = new TreeCache(client, root);
      const shallow = new TreeCache(client, root, { depthMax: 2 });
      const events: string[] = [];
      whole.events$.subscribe((event) => events.push(line(event)));
      await Promise.all([whole.start(), shallow.start()]);
      assert.is(text(whole.get(`${root}/a/b/c/d`)?.data ?? null), '/a/b/c/d');
      assert.equal([whole.childNames(`${root}/a`), whole.childNames(`${root}/nope`)], [['b'], undefined]);
      assert.equal(
        [...shallow.znodes()].map(({ path }) => path.slice(root.length)),
        ['', '/a', '/a/b'],
      );
      events.length = 0;
      await client.multi([
        { type: 'delete', path: `${root}/a/b/c/d` },
        { type: 'delete', path: `${root}/a/b/c` },
        { type: 'delete', path: `${root}/a/b` },
      ]);
      await eventually(() => whole.get(`${root}/a/b`) === undefined && events.length === 3);
      assert.equal(
        events.map((event) => event.split(' ')[0]),
        ['removed', 'removed', 'removed'],
      );
      await Promise.all([whole.close(), shallow.close()]);
    },
  );

  t('a cache of a znode that is not there yet waits for it', async ({ open, root }) => {
    const client = open();
    const cache = new ChildrenCache(client, `${root}/later`);
    await cache.start();
    assert.is(cache.current.size, 0);
    await client.create(`${root}/later`);
    await client.create(`${root}/later/x`);
    await eventually(() => cache.get('x') !== undefined);
    await cache.close();
  });

  t('a cache beyond its bound ends with an error that says so, and not as half a copy', async ({ open, root }) => {
    const client = open();
    for (const name of ['a', 'b', 'c']) await client.create(`${root}/${name}`);
    const cache = new ChildrenCache(client, root, { znodesMax: 3 });
    const failure = await cache.start().then(
      () => null,
      (error: unknown) => error,
    );
    assert.match(String(failure), 'there are more than 3 znodes: cache a smaller part, or raise znodesMax');
    let told: unknown;
    cache.events$.subscribe({ error: (error: unknown) => (told = error) });
    assert.is(codeOf(told), 'BAD_ARGUMENTS');
  });

  t('a cache completes when its client is closed, and fails to start afterwards', async ({ open, root }) => {
    const client = open();
    const cache = new TreeCache(client, root);
    await cache.start();
    let isComplete = false;
    cache.events$.subscribe({ complete: () => (isComplete = true) });
    await client.close();
    await eventually(() => isComplete);
    assert.is(
      codeOf(await cache.close().then(() => new NodeCache(client, root).start().catch((error: unknown) => error))),
      'SESSION_EXPIRED',
    );
  });

  t('the caches catch up after a lost connection', async ({ open, openThroughProxy, proxy, root }) => {
    const writer = open();
    const client = openThroughProxy();
    await writer.create(`${root}/kept`, '1');
    await writer.create(`${root}/gone`, '1');
    const node = new NodeCache(client, `${root}/kept`);
    const tree = new TreeCache(client, root);
    await Promise.all([node.start(), tree.start()]);
    proxy.refuse();
    await eventually(() => client.state === 'suspended');
    await writer.setData(`${root}/kept`, '2');
    await writer.delete(`${root}/gone`);
    await writer.create(`${root}/new`, '1');
    await writer.create(`${root}/new/below`, '1');
    proxy.restore();
    await eventually(() => text(node.current?.data ?? null) === '2' && tree.get(`${root}/new/below`) !== undefined);
    await eventually(() => tree.get(`${root}/gone`) === undefined);
    assert.is(text(tree.get(`${root}/kept`)?.data ?? null), '2');
    await Promise.all([node.close(), tree.close()]);
  });

  t('while servers die under writers, a cache ends up with exactly what is there', async ({ open, root, servers }) => {
    const client = (): ObservableClient => open(undefined, { sessionTimeoutMs: FAILOVER_SESSION_MS });
    const writers = [client(), client()];
    const tree = new TreeCache(client(), root);
    await tree.start();
    let isOver = false;
    const writing = writers.map((writer, index) => writeUntil(writer, `${root}/w${index}`, () => isOver));
    const kills = (async () => {
      for (const index of await victimsOf(servers)) {
        await servers.kill(index);
        await servers.restart(index);
      }
      isOver = true;
    })();
    await Promise.all([kills, ...writing]);
    const checker = open();
    await checker.sync(root);
    const wanted = await contentOf(checker, root);
    await eventually(() => {
      const cached = [...tree.znodes()].map(({ path, stat }) => `${path} ${stat.czxid} ${stat.mzxid}`).sort();
      assert.equal(cached, wanted);
      return true;
    });
    await tree.close();
  });
}

/** Creates, changes and deletes znodes below a path, over lost connections. */
async function writeUntil(client: ObservableClient, path: string, isOver: () => boolean): Promise<void> {
  await untilApplied(() => client.create(path));
  for (let step = 0; !isOver(); step++) {
    const child = `${path}/n${step % 7}`;
    try {
      const stat = await client.exists(child);
      if (stat === null) await client.create(child, String(step));
      else if (step % 3 === 0) await client.delete(child);
      else await client.setData(child, String(step));
    } catch (error) {
      // The next step looks again at what has become of it.
      if (!['CONNECTION_LOSS', 'NO_NODE', 'NODE_EXISTS'].includes(String(codeOf(error)))) throw error;
    }
  }
}

async function contentOf(client: ObservableClient, path: string): Promise<string[]> {
  const { children, stat } = await client.getChildren(path);
  const below = await Promise.all(children.map((name) => contentOf(client, `${path}/${name}`)));
  return [`${path} ${stat.czxid} ${stat.mzxid}`, ...below.flat()].sort();
}
