/** The claims about ServiceDiscovery and ServiceProvider. */

import { ServiceDiscovery } from '../../../runtime/client/index.ts';
import { type AddTest, type FailoverContext, text } from '../client-suite/place.ts';
import { eventually } from '../eventually.ts';
import { assert } from '../suite.ts';

export function addServiceTests(t: AddTest<FailoverContext>): void {
  t('an instance is written as Curator would, and is found by name', async ({ open, agree, root }) => {
    const client = open();
    const discovery = new ServiceDiscovery(client, root);
    const registration = await discovery.register({
      name: 'search',
      id: 'one',
      address: '10.0.0.5',
      port: 8080,
      payload: { zone: 'b' },
      registrationTimeUTC: 1_325_129_459_728,
    });
    const { data, stat } = await client.getData(`${root}/search/one`);
    assert.is(
      text(data),
      '{"name":"search","id":"one","address":"10.0.0.5","port":8080,"sslPort":null,"payload":{"zone":"b"},' +
        '"registrationTimeUTC":1325129459728,"serviceType":"DYNAMIC","uriSpec":null,"enabled":true}',
    );
    assert.equal(stat.ephemeralOwner, client.sessionId);
    const seeker = new ServiceDiscovery(open(), root);
    await agree();
    assert.equal(await seeker.queryForNames(), ['search']);
    assert.equal(await seeker.queryForInstances('search'), [registration.instance]);
    await registration.update({ port: 9090 });
    await agree();
    assert.is((await seeker.queryForInstances('search'))[0]?.port, 9090);
    await registration.unregister();
    await agree();
    assert.equal([await seeker.queryForInstances('search'), await seeker.queryForInstances('nothing')], [[], []]);
  });

  t(
    'a provider takes turns among the present instances, and skips failed and disabled ones',
    async ({ open, root }) => {
      const discovery = new ServiceDiscovery(open(), root);
      const provider = new ServiceDiscovery(open(), root).provider('search', { failuresMax: 1 });
      await provider.start();
      assert.is(provider.next(), null);
      const made = await Promise.all(
        ['a', 'b', 'c'].map((id) => discovery.register({ name: 'search', id, address: `host-${id}` })),
      );
      await eventually(() => provider.instances.length === 3);
      const round = [provider.next(), provider.next(), provider.next()].map((instance) => instance?.id);
      assert.equal(round.sort(), ['a', 'b', 'c']);
      provider.noteError({ id: 'b' });
      assert.equal(new Set([1, 2, 3, 4].map(() => provider.next()?.id)), new Set(['a', 'c']));
      await made[0]?.update({ enabled: false });
      await eventually(() => provider.instances.length === 2);
      assert.is(provider.next()?.id, 'c');
      await made[2]?.unregister();
      await eventually(() => provider.instances.length === 1);
      assert.is(provider.next()?.id, 'b', 'one that failed is better than none');
      await provider.close();
      await discovery.close();
    },
  );

  t('a sticky provider stays with its instance until that is gone', async ({ open, agree, root }) => {
    const hosts = [open(), open()];
    for (const [index, client] of hosts.entries()) {
      await new ServiceDiscovery(client, root).register({
        name: 'search',
        id: String(index),
        address: `host-${index}`,
      });
    }
    const provider = new ServiceDiscovery(open(), root).provider('search', { strategy: 'sticky' });
    await agree();
    await provider.start();
    const chosen = provider.next()?.id;
    for (let call = 0; call < 5; call++) assert.is(provider.next()?.id, chosen);
    await hosts[Number(chosen)]?.close();
    await eventually(() => provider.instances.length === 1);
    assert.is(provider.next()?.id, chosen === '0' ? '1' : '0');
    await provider.close();
  });

  t(
    'an instance that others remove is registered again, and other znodes do no harm',
    async ({ open, agree, root }) => {
      const client = open();
      const discovery = new ServiceDiscovery(client, root);
      await discovery.register({ name: 'search', id: 'one', address: 'here' });
      await client.create(`${root}/search/rubbish`, '{');
      const other = open();
      await agree();
      const { stat } = await other.getData(`${root}/search/one`);
      await other.delete(`${root}/search/one`);
      await eventually(async () => ((await other.exists(`${root}/search/one`))?.czxid ?? 0) > stat.czxid);
      assert.equal(
        (await discovery.queryForInstances('search')).map(({ id }) => id),
        ['one'],
      );
      await discovery.close();
      await agree();
      assert.is(await other.exists(`${root}/search/one`), null);
    },
  );

  t('an instance that is removed while it is being registered is gone', async ({ open, root }) => {
    const client = open();
    const discovery = new ServiceDiscovery(client, `${root}/services`);
    const registering = discovery.register({ name: 'search', address: 'here' });
    await discovery.close();
    await registering;
    assert.equal(await client.getEphemerals(root), []);
  });
}
