/**
 * Clients of an ensemble whose disks are full: new clients can read, and no request waits forever.
 */
import { World } from '../support/server-harness.ts';
import { assert, suite } from '../support/suite.ts';

const full = suite('scenario/full disk');

const EPHEMERAL = 1;
const ALL = [1, 2, 3];

/** No disk of these replicas takes anything more. */
function fill(world: World, ids = ALL): void {
  for (const id of ids) {
    world.machine(id).holdsSync = true;
    world.replica(id).onWritable(false);
  }
  world.settle();
}

function makeRoom(world: World, ids = ALL): void {
  for (const id of ids) {
    world.machine(id).holdsSync = false;
    world.replica(id).onWritable(true);
  }
  world.settle();
}

function begin(): World {
  const world = new World({ voters: 3 });
  const client = world.client(1);
  client.send({ op: 'create', path: '/a', data: 'kept' });
  world.settle();
  return world;
}

full('new clients of every replica connect, read and watch; their sessions are logged once there is room', () => {
  const world = begin();
  fill(world);
  const clients = ALL.map((id) => world.connect(id));
  for (const client of clients) {
    assert.is(client.take(), 'connected 10000');
    client.send({ op: 'exists', path: '/b', watch: true });
    client.send({ op: 'create', path: '/refused' });
    world.settle();
    assert.match(client.take(), /^#1 exists .*NO_NODE\n#2 create .*SYSTEM_ERROR$/);
    assert.not(world.replica(1).tree.sessions.has(client.session));
  }
  makeRoom(world);
  for (const client of clients) assert.ok(world.replica(1).tree.sessions.has(client.session));
  clients[0]?.send({ op: 'create', path: '/b', flags: EPHEMERAL });
  world.settle();
  assert.match(clients[0]?.take() ?? '', /create .* \/b$/);
  assert.match(clients[1]?.take() ?? '', /created.*\/b/i);
});

full('a client that comes as the disk turns out to be full does not wait for its session', () => {
  const world = begin();
  for (const id of ALL) world.machine(id).holdsSync = true;
  const client = world.connect(1);
  assert.is(client.take(), '');
  fill(world);
  assert.is(client.take(), 'connected 10000');
  makeRoom(world);
  assert.ok(world.replica(2).tree.sessions.has(client.session));
  assert.is(client.take(), '');
});

full('a client that comes back reads at once, and writes as soon as there is room', () => {
  const world = begin();
  const before = world.client(2);
  fill(world);
  const client = world.reconnect(before, 3);
  assert.is(client.take(), 'connected 10000');
  client.send({ op: 'getData', path: '/a' });
  world.settle();
  assert.match(client.take(), /getData .*kept/);
  // Longer than its session lasts: it is heard of.
  for (let second = 0; second < 15; second++) {
    client.send({ op: 'ping' });
    world.advance(1000);
  }
  client.take();
  makeRoom(world);
  client.send({ op: 'create', path: '/mine', flags: EPHEMERAL });
  world.settle();
  assert.match(client.take(), /create .* \/mine$/);
});

full('one whose session has ended is told so at once', () => {
  const world = begin();
  const before = world.client(2);
  before.send({ op: 'closeSession' });
  world.settle();
  fill(world);
  world.replica(1).onWritable(false);
  assert.match(world.reconnect(before, 3).take(), /^(expired|refused)/);
});

full('a session that began without room ends with its client', () => {
  const world = begin();
  fill(world);
  const client = world.client(1);
  client.send({ op: 'closeSession' });
  world.settle();
  assert.match(client.take(), /^#1 closeSession .*\nclosed$/);
  makeRoom(world);
  assert.not(world.replica(1).tree.sessions.has(client.session));
});

full('a session that began without room outlives the leader of that time', () => {
  const world = begin();
  fill(world);
  const client = world.client(world.follower);
  world.kill(world.leader);
  for (const id of ALL) world.machine(id).holdsSync = false;
  world.advance(2000);
  const alive = ALL.filter((id) => world.machine(id).replica !== null);
  makeRoom(world, alive);
  client.send({ op: 'create', path: '/after' });
  world.settle();
  assert.match(client.take(), /create .* \/after$/);
});

full('a write under way is answered in time: nobody knows its outcome, and what was asked behind it goes on', () => {
  const world = begin();
  const client = world.client(1, { timeoutMs: 20_000 });
  for (const id of ALL) world.machine(id).holdsSync = true;
  client.send({ op: 'create', path: '/under-way' });
  client.send({ op: 'getData', path: '/a' });
  fill(world);
  world.advance(9000);
  assert.is(client.take(), '');
  world.advance(1500);
  assert.match(client.take(), /^#1 create .*OPERATION_TIMEOUT\n#2 getData .*kept/);
  client.send({ op: 'sync', path: '/' });
  world.advance(10_500);
  assert.match(client.take(), /^#3 sync .*OPERATION_TIMEOUT$/);

  makeRoom(world);
  client.send({ op: 'exists', path: '/under-way' });
  client.send({ op: 'create', path: '/next' });
  world.settle();
  assert.match(client.take(), /^#4 exists .*len.*\n#5 create .* \/next$/);
});

full.run();
