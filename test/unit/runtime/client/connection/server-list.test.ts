import type { ServerAddress } from '../../../../../runtime/client/connection/connect-string.ts';
import { rebalance, ServerList } from '../../../../../runtime/client/connection/server-list.ts';
import { Prng } from '../../../../simulation/prng.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('client/server-list');

function serversOf(count: number, random: () => number = () => 0): ServerList {
  return new ServerList(
    Array.from({ length: count }, (_, index) => ({ host: `s${index}`, port: 1 })),
    { random },
  );
}

t('every server is tried before one is tried again, and only then is there a pause', () => {
  const list = serversOf(3);
  const tried: string[] = [];
  const pausesMs: number[] = [];
  for (let attempt = 0; attempt < 9; attempt++) {
    tried.push(list.current.host);
    pausesMs.push(list.onFailure());
  }
  assert.is(new Set(tried.slice(0, 3)).size, 3);
  assert.equal(tried.slice(3, 6), tried.slice(0, 3));
  assert.equal(pausesMs, [0, 0, 50, 0, 0, 100, 0, 0, 200]);
});

t('it begins with the server that is asked for, and then tries the others', () => {
  const servers = ['a', 'b', 'c'].map((host) => ({ host, port: 1 }));
  for (const first of servers) {
    const list = new ServerList(servers, { random: () => 0 }, { ...first });
    assert.is(list.current, first);
    list.onFailure();
    assert.is.not(list.current, first);
  }
});

t('a single server is tried again at once, then with growing pauses up to two seconds', () => {
  const list = serversOf(1);
  const pausesMs = Array.from({ length: 10 }, () => list.onFailure());
  assert.equal(pausesMs, [0, 100, 200, 400, 800, 1600, 2000, 2000, 2000, 2000]);
});

t('a success resets the count', () => {
  const list = serversOf(2);
  for (let attempt = 0; attempt < 9; attempt++) list.onFailure();
  list.onConnected();
  assert.is(list.onFailure(), 0);
  assert.is(list.onFailure(), 50);
});

t('another list resets the count', () => {
  const list = serversOf(1);
  for (let attempt = 0; attempt < 9; attempt++) list.onFailure();
  list.update([{ host: 'new', port: 1 }], null);
  assert.is(list.current.host, 'new');
  assert.is(list.onFailure(), 0);
});

t('a pause is shortened by chance, by half at most', () => {
  const list = serversOf(2, () => 0.999);
  list.onFailure();
  const pauseMs = list.onFailure();
  assert.ok(pauseMs >= 25 && pauseMs < 26, String(pauseMs));
});

t('clients with other chances begin with other servers', () => {
  let seed = 7;
  const random = (): number => {
    seed = (seed * 1103515245 + 12345) % 2147483648;
    return seed / 2147483648;
  };
  const firsts = new Set(Array.from({ length: 50 }, () => serversOf(3, random).current.host));
  assert.is(firsts.size, 3);
});

const CLIENTS = 24_000;

function addressesOf(names: string): readonly ServerAddress[] {
  return [...names].map((host) => ({ host, port: 2181 }));
}

/** How many of many clients, spread evenly over `before`, each server of `after` holds when all have heard of it. */
function loads(before: string, after: string): ReadonlyMap<string, number> {
  const prng = new Prng(7);
  const chance = (): number => prng.unit();
  const [old, list] = [addressesOf(before), addressesOf(after)];
  const held = new Map<string, number>([...after].map((host) => [host, 0]));
  for (let client = 0; client < CLIENTS; client++) {
    const current = old[client % old.length] ?? { host: '?', port: 0 };
    const shuffled = list.map((server) => ({ server, key: chance() })).sort((a, b) => a.key - b.key);
    const change = { before: old, after: shuffled.map(({ server }) => server), current, chance };
    const { moves, order } = rebalance(change);
    const host = moves ? (order[0]?.host ?? '?') : current.host;
    held.set(host, (held.get(host) ?? 0) + 1);
  }
  return held;
}

for (const [before, after] of [
  ['abc', 'abcde'],
  ['abc', 'abcdef'],
  ['abcde', 'abc'],
  ['abcde', 'abcf'],
  ['abc', 'abd'],
  ['abc', 'def'],
  ['abc', 'defg'],
  ['abc', 'adefg'],
  ['abc', 'abc'],
  ['a', 'ab'],
  ['abcd', 'e'],
] as const) {
  t(`from ${before} to ${after}, every server ends with its share of the clients`, () => {
    const share = CLIENTS / after.length;
    for (const [host, held] of loads(before, after)) {
      assert.ok(Math.abs(held - share) < share * 0.05, `${host} holds ${held} of ${CLIENTS}, its share is ${share}`);
    }
  });
}

t('on a list that has not grown, clients stay at their servers, whatever the chance', () => {
  for (const chance of [0, 0.5, 0.999]) {
    const [current = { host: '?', port: 0 }] = addressesOf('a');
    const change = { before: addressesOf('abc'), after: addressesOf('cab'), current, chance: () => chance };
    assert.equal(rebalance(change), { moves: false, order: addressesOf('cab') });
  }
});

t('who moves goes round all servers of the new list, each once', () => {
  const [current = { host: '?', port: 0 }] = addressesOf('c');
  const prng = new Prng(1);
  const { moves, order } = rebalance({
    before: addressesOf('abcde'),
    after: addressesOf('xbya'),
    current,
    chance: () => prng.unit(),
  });
  assert.ok(moves);
  assert.equal(order.map(({ host }) => host).toSorted(), ['a', 'b', 'x', 'y']);
});

t('another port is another server', () => {
  const current = { host: 'a', port: 1 };
  const { moves } = rebalance({ before: [current], after: [{ host: 'a', port: 2 }], current, chance: () => 0.9 });
  assert.ok(moves);
});

t.run();
