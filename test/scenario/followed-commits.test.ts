/** Commits that are followed, over real payloads: what is told of them, to whom, in which order, and from how far back. */

import type { Acl } from '../../core/ensemble/jute/acl.ts';
import { FollowMode } from '../../core/ensemble/jute/follow.ts';
import { CreateFlag } from '../../core/ensemble/jute/request.ts';
import { makeZxid } from '../../core/kit/zxid.ts';
import type { Request } from '../support/requests.ts';
import { World } from '../support/server-harness.ts';
import { assert, suite } from '../support/suite.ts';
import type { TestClient } from '../support/test-client.ts';

const t = suite('scenario/followed commits');

const { data, children, tree } = FollowMode;
const HIDDEN: readonly Acl[] = [{ perms: 30, scheme: 'world', id: 'anyone' }];

const create = (path: string, content = '', acl?: readonly Acl[]): Request => {
  return { op: 'create', path, data: content, ...(acl === undefined ? {} : { acl }) };
};
const set = (path: string, content: string): Request => ({ op: 'setData', path, data: content });
const remove = (path: string): Request => ({ op: 'delete', path });
const follow = (id: number, mode: FollowMode, path: string, since = -1): Request => {
  return { op: 'follow', id, mode, path, since };
};

function ask(world: World, client: TestClient, ...requests: readonly Request[]): string[] {
  for (const request of requests) client.send(request);
  return hear(world, client);
}

function hear(world: World, client: TestClient): string[] {
  world.settle();
  const lines = client.take().split('\n');
  return lines.filter((line) => line !== '').map((line) => line.replace(/^#\d+ /, ''));
}

/** One replica with a client that follows and one that writes. Its first txn is 1:3, after the sessions'. */
function start(): { world: World; follower: TestClient; writer: TestClient } {
  const world = new World();
  return { world, follower: world.client(1, { isExtended: true }), writer: world.client(1) };
}

t('each kind of place is told its commits with their data, names without', () => {
  const { world, follower, writer } = start();
  ask(world, follower, follow(1, data, '/a'), follow(2, children, '/a'), follow(3, tree, '/a'));
  ask(world, writer, create('/a', 'x'), create('/a/b', 'y'), set('/a/b', 'z'), set('/a', 'w'), remove('/a/b'));
  assert.equal(hear(world, follower), [
    'commit 1:3 to 1: created /a "x"',
    'commit 1:3 to 2: created /a',
    'commit 1:3 to 3: created /a "x"',
    'commit 1:4 to 2: created /a/b',
    'commit 1:4 to 3: created /a/b "y"',
    'commit 1:5 to 3: changed /a/b "z" v1',
    'commit 1:6 to 1: changed /a "w" v1',
    'commit 1:6 to 3: changed /a "w" v1',
    'commit 1:7 to 2: deleted /a/b',
    'commit 1:7 to 3: deleted /a/b',
  ]);
});

t('what happened since a zxid is told first, then the reply, then what happens', () => {
  const { world, follower, writer } = start();
  ask(world, writer, create('/a', 'x'), set('/a', 'y'), set('/a', 'z'));
  assert.equal(ask(world, follower, follow(1, data, '/a', makeZxid(1, 3))), [
    'commit 1:4 to 1: changed /a "y" v1',
    'commit 1:5 to 1: changed /a "z" v2',
    'follow 1:5 following 1:5',
  ]);
  ask(world, writer, set('/a', 'w'));
  assert.equal(hear(world, follower), ['commit 1:6 to 1: changed /a "w" v3']);
});

t('a commit is told before any reply that shows it, and behind the watch events that it fires', () => {
  const { world, follower } = start();
  ask(world, follower, follow(1, data, '/a'), { op: 'exists', path: '/a', watch: true });
  assert.equal(ask(world, follower, create('/a', 'x'), { op: 'getChildren', path: '/' }), [
    'event created /a 1:3',
    'commit 1:3 to 1: created /a "x"',
    'create 1:3 /a',
    'getChildren 1:3 [a zookeeper]',
  ]);
});

t('a multi is one commit; failed ones, sessions, checks and errors are not reported', () => {
  const { world, follower, writer } = start();
  ask(world, follower, follow(1, tree, '/'), follow(2, children, '/'));
  ask(world, writer, {
    op: 'multi',
    ops: [
      { op: 'create', path: '/a', data: 'x' },
      { op: 'check', path: '/a' },
      { op: 'setData', path: '/a', data: 'y' },
      { op: 'create', path: '/b' },
      { op: 'delete', path: '/b' },
    ],
  });
  ask(world, writer, {
    op: 'multi',
    ops: [
      { op: 'create', path: '/c' },
      { op: 'delete', path: '/none' },
    ],
  });
  ask(world, writer, create('/a'), remove('/none'));
  world.client(1);
  assert.equal(hear(world, follower), [
    'commit 1:3 to 2: created /a, created /b, deleted /b',
    'commit 1:3 to 1: created /a "x", changed /a "y" v1, created /b "", deleted /b',
  ]);
});

t('the end of a session is one commit of all its ephemerals; an ACL change is not reported', () => {
  const { world, follower, writer } = start();
  ask(world, writer, create('/a'));
  ask(world, follower, follow(1, tree, '/a'));
  const ephemeral = (path: string): Request => ({ op: 'create', path, flags: CreateFlag.ephemeral });
  ask(world, writer, ephemeral('/a/e'), ephemeral('/a/f'), { op: 'setACL', path: '/a' }, { op: 'closeSession' });
  const [first, second, end, ...rest] = hear(world, follower);
  assert.equal([first, second, rest], ['commit 1:4 to 1: created /a/e ""', 'commit 1:5 to 1: created /a/f ""', []]);
  assert.match(end ?? '', /^commit 1:7 to 1: deleted \/a\/[ef], deleted \/a\/[ef]$/);
});

t('a container that is removed because it is empty is a commit like any other', () => {
  const { world, follower, writer } = start();
  ask(world, writer, { op: 'createContainer', path: '/c' }, create('/c/x'));
  ask(world, follower, follow(1, children, '/'));
  ask(world, writer, remove('/c/x'));
  for (let second = 0; second < 70; second++) {
    world.advance(1000);
    follower.send({ op: 'ping' });
  }
  const told = hear(world, follower).filter((line) => !line.startsWith('ping'));
  assert.is(told.at(-1)?.replace(/ \S+ to/, ' to'), 'commit to 1: deleted /c');
});

t("what may not be read is not told, then and later; a name is its parent's to show", () => {
  const { world, follower, writer } = start();
  ask(world, follower, follow(1, tree, '/'), follow(2, children, '/'), follow(3, children, '/p'));
  const shown = [
    'commit 1:3 to 2: created /h',
    'commit 1:5 to 2: created /o',
    'commit 1:5 to 1: created /o "open"',
    'commit 1:6 to 2: deleted /h',
    'commit 1:7 to 2: created /p',
    'commit 1:8 to 1: created /p/c "below"',
  ];
  ask(world, writer, create('/h', 'secret', HIDDEN), set('/h', 'still'), create('/o', 'open'), remove('/h'));
  ask(world, writer, create('/p', 'closed', HIDDEN), create('/p/c', 'below'));
  assert.equal(hear(world, follower), shown);
  // Judged by the ACL at the time of the commit: /h is gone, and who asks now is told no more.
  const late = world.client(1, { isExtended: true });
  assert.equal(
    ask(world, late, follow(1, tree, '/', makeZxid(1, 2))).filter((line) => line.startsWith('commit')),
    ['commit 1:5 to 1: created /o "open"', 'commit 1:8 to 1: created /p/c "below"'],
  );
});

t('what lies before the history is compacted, with the oldest zxid that can be had', () => {
  const world = new World({ history: { historyCount: 16 } });
  const follower = world.client(1, { isExtended: true });
  const writer = world.client(1);
  ask(world, writer, create('/a'), ...Array.from({ length: 40 }, (_, n) => set('/a', `${n}`)));
  const { oldest, count } = world.replica(1).tree.history;
  assert.equal(ask(world, follower, follow(1, data, '/a', oldest - 1)), [
    `follow 1:43 compacted 1:${oldest % 2 ** 32}`,
  ]);
  const told = ask(world, follower, follow(1, data, '/a', oldest));
  assert.is(told.length, count + 1);
  assert.is(told.at(-1), 'follow 1:43 following 1:43');
});

t('from far back it is told in portions, between which others are served; requests behind it wait', () => {
  const { world, follower, writer } = start();
  ask(world, writer, create('/a'), ...Array.from({ length: 2500 }, (_, n) => set('/a', `${n}`)));
  follower.send(follow(1, data, '/a', makeZxid(1, 3)));
  follower.send({ op: 'exists', path: '/a' });
  const { connection, replica } = follower;
  assert.ok(connection.isSaturated);
  writer.send({ op: 'exists', path: '/none' });
  follower.collect();
  const firstPortion = follower.take().split('\n');
  assert.is(firstPortion.length, 1000);
  writer.collect();
  assert.match(writer.take(), /NO_NODE/);
  while (replica.hasBackgroundWork) replica.onContinue();
  const rest = hear(world, follower);
  assert.is(rest.length, 1502);
  assert.match(rest.at(-2) ?? '', /^follow 1:2503 following/);
  assert.match(rest.at(-1) ?? '', /^exists 1:2503 /);
});

t('a commit that does not fit into a frame comes in several, of which all but the last say so', () => {
  const { world, follower, writer } = start();
  ask(world, follower, follow(1, tree, '/'));
  const half = 'x'.repeat(400_000);
  const ops = ['/a', '/b', '/c'].map((path) => ({ op: 'create', path, data: half }) as const);
  ask(world, writer, { op: 'multi', ops });
  assert.equal(hear(world, follower), [
    'commit 1:3 to 1: created /a 400000 bytes …',
    'commit 1:3 to 1: created /b 400000 bytes …',
    'commit 1:3 to 1: created /c 400000 bytes',
  ]);
});

t('the same number again follows another place instead, and unfollow ends it', () => {
  const { world, follower, writer } = start();
  ask(world, follower, follow(1, data, '/a'), follow(1, data, '/b'));
  ask(world, writer, create('/a'), create('/b'));
  assert.equal(hear(world, follower), ['commit 1:4 to 1: created /b ""']);
  assert.equal(ask(world, follower, { op: 'unfollow', id: 1 }, { op: 'unfollow', id: 7 }), [
    'unfollow 1:4',
    'unfollow 1:4',
  ]);
  ask(world, writer, remove('/b'));
  assert.equal(hear(world, follower), []);
  assert.is(world.replica(1).tree.commitFollowers.count, 0);
});

t('a connection that ends leaves nothing behind, and one follows a thousand places at most', () => {
  const { world, follower } = start();
  const requests = Array.from({ length: 1001 }, (_, id) => follow(id, data, `/${id}`));
  assert.is(ask(world, follower, ...requests).at(-1), 'follow 1:2 THROTTLED_OP');
  assert.is(world.replica(1).tree.commitFollowers.count, 1000);
  world.replica(1).onDisconnect(follower.connection);
  assert.is(world.replica(1).tree.commitFollowers.count, 0);
});

t('to who has not asked in the handshake, following is an op that nobody knows', () => {
  const world = new World();
  const old = world.client(1);
  assert.equal(ask(world, old, follow(1, data, '/a')), ['follow -1 UNIMPLEMENTED', 'closed']);
});

t('what does not decode is refused, and nothing is followed', () => {
  const { world, follower } = start();
  const raw = (body: Uint8Array): Request => ({ op: 'raw', opCode: 1000, body });
  const bodies = [
    new Uint8Array(0),
    new Uint8Array(8),
    Buffer.from('0000000100000009000000012f0000000000000000', 'hex'),
  ];
  assert.equal(ask(world, follower, ...bodies.map(raw), follow(1, data, '/a', -2)), [
    ...bodies.map(() => 'op1000 1:2 MARSHALLING_ERROR'),
    'follow 1:2 MARSHALLING_ERROR',
  ]);
  assert.is(world.replica(1).tree.commitFollowers.count, 0);
});

t('a client that knows more than its replica is told what comes after that', () => {
  const world = new World({ voters: 3 });
  const follower = world.client(1, { isExtended: true });
  const writer = world.client(2);
  ask(world, follower, follow(1, data, '/a', makeZxid(1, 4)));
  ask(world, writer, create('/a'), set('/a', 'x'), set('/a', 'y'));
  assert.equal(hear(world, follower), ['commit 1:5 to 1: changed /a "y" v2']);
});

t('any replica goes on where another one stopped, under any leader', () => {
  const world = new World({ voters: 3 });
  const { leader } = world;
  const [other = 0, third = 0] = [1, 2, 3].filter((id) => id !== leader);
  const follower = world.client(leader, { isExtended: true });
  const writer = world.client(other);
  ask(world, follower, follow(1, data, '/a'));
  ask(world, writer, create('/a', 'x'));
  const [told] = hear(world, follower);
  assert.match(told ?? '', /created/);
  const seen = world.replica(leader).tree.lastProcessedZxid;
  ask(world, writer, set('/a', 'y'));
  world.kill(leader);
  world.advance(1000);
  ask(world, writer, set('/a', 'z'));
  const next = world.reconnect(follower, third, { isExtended: true });
  hear(world, next);
  const lines = ask(world, next, follow(1, data, '/a', seen)).map((line) => line.replace(/ \S+ to/, ' to'));
  assert.equal(lines.slice(0, 2), ['commit to 1: changed /a "y" v1', 'commit to 1: changed /a "z" v2']);
});

t('a replica that starts again serves what its log still has', () => {
  const world = new World({ voters: 3 });
  const { follower: id } = world;
  const writer = world.client(world.leader);
  ask(world, writer, create('/a', 'x'), set('/a', 'y'));
  const since = world.replica(id).tree.czxid(world.replica(id).tree.find('/a'));
  world.kill(id);
  world.start(id);
  world.advance(1000);
  const client = world.client(id, { isExtended: true });
  const [told] = ask(world, client, follow(1, data, '/a', since));
  assert.match(told ?? '', /changed \/a "y" v1/);
});

t.run();
