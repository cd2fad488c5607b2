import { HostAddresses } from '../../../../../runtime/client/connection/host-addresses.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('client/host-addresses');

t('an address is taken as it is, without a question', async () => {
  const asked: string[] = [];
  const addresses = new HostAddresses(async (host) => {
    asked.push(host);
    return [];
  });
  assert.equal(await addresses.next({ host: '10.0.0.1', port: 1 }), ['10.0.0.1']);
  assert.equal(await addresses.next({ host: '::1', port: 1 }), ['::1']);
  assert.equal(asked, []);
});

t('a name is resolved at each attempt, and what it leads to now is tried', async () => {
  const answers = [['10.0.0.1'], ['10.0.0.2']];
  const addresses = new HostAddresses(async () => answers.shift() ?? []);
  const server = { host: 'zk', port: 1 };
  assert.equal(await addresses.next(server), ['10.0.0.1']);
  assert.equal(await addresses.next(server), ['10.0.0.2']);
  await assert.rejects(addresses.next(server), /the name zk has no address/);
});

t('each attempt holds all addresses and begins with the next one, however the resolver orders them', async () => {
  const answers = [
    ['c', 'a', 'b'],
    ['b', 'c', 'a'],
    ['a', 'b', 'c'],
    ['a', 'b', 'c', 'a'],
  ];
  const addresses = new HostAddresses(
    async () => answers.shift() ?? [],
    () => 0,
  );
  const server = { host: 'zk', port: 1 };
  const tried: string[] = [];
  for (let attempt = 0; attempt < 4; attempt++) tried.push((await addresses.next(server)).join(''));
  assert.equal(tried, ['abc', 'bca', 'cab', 'abc']);
});

t(
  'clients with other chances begin with other addresses, and servers of one name do not disturb each other',
  async () => {
    const firsts = new Set<string | undefined>();
    for (const chance of [0, 1 / 65_536, 2 / 65_536]) {
      const addresses = new HostAddresses(
        async () => ['a', 'b', 'c'],
        () => chance,
      );
      const [one] = await addresses.next({ host: 'zk', port: 1 });
      const [other] = await addresses.next({ host: 'zk', port: 2 });
      assert.is(one, other);
      firsts.add(one);
    }
    assert.is(firsts.size, 3);
  },
);

t('names are resolved as the machine resolves them', async () => {
  const found = await new HostAddresses().next({ host: 'localhost', port: 1 });
  assert.ok(found.includes('127.0.0.1') || found.includes('::1'), found.join());
});

t.run();
