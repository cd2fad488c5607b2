/** The claims about ConfigMap and its nodes. */

import { type ConfigEntries, ConfigMap, type StandardSchema } from '../../../runtime/client/index.ts';
import { type AddTest, codeOf, type FailoverContext, rejectsWith, text } from '../client-suite/place.ts';
import { eventually } from '../eventually.ts';
import { assert } from '../suite.ts';

const COUNT: StandardSchema<unknown, number> = {
  '~standard': {
    version: 1,
    vendor: 'test',
    validate: (value) =>
      typeof value === 'number' && value >= 0 ? { value } : { issues: [{ message: 'expected a number from 0 on' }] },
  },
};
/** One that takes its time, as those that look things up do. */
const NAME: StandardSchema<unknown, string> = {
  '~standard': {
    version: 1,
    vendor: 'test',
    validate: async (value) =>
      typeof value === 'string' ? { value } : { issues: [{ message: 'expected a text', path: ['name'] }] },
  },
};

export function addConfigTests(t: AddTest<FailoverContext>): void {
  t('values are typed, written as JSON and followed; other keys are left alone', async ({ open, root }) => {
    const client = open();
    await client.create(`${root}/stranger`, 'not ours');
    const config = new ConfigMap(client, root);
    const size = config.node('poolSize', COUNT);
    const name = config.node('name', NAME);
    const states: ConfigEntries[] = [];
    await config.start();
    config.config$.subscribe((entries) => states.push(entries));
    assert.equal([size.value, size.entry.version, name.value], [undefined, -1, undefined]);
    assert.is(await size.set(5), 0);
    assert.is(await name.set('blue', { version: -1 }), 0);
    await eventually(() => size.value === 5 && name.value === 'blue');
    assert.is(text((await client.getData(`${root}/poolSize`)).data), '5');
    assert.equal([...(states.at(-1)?.keys() ?? [])], ['poolSize', 'name']);
    await size.delete();
    await eventually(() => size.entry.version === -1 && size.value === undefined);
    await config.close();
  });

  t(
    'a write with a version is refused when another client was faster, and update tries again',
    async ({ open, root }) => {
      const one = new ConfigMap(open(), root).node('count', COUNT);
      const two = new ConfigMap(open(), root).node('count', COUNT);
      await rejectsWith(one.set(1, { version: 3 }), 'NO_NODE');
      assert.is(await one.set(1, { version: -1 }), 0);
      await rejectsWith(two.set(1, { version: -1 }), 'NODE_EXISTS');
      assert.is(await two.set(2, { version: 0 }), 1);
      await rejectsWith(one.set(3, { version: 0 }), 'BAD_VERSION');
      const rounds = Array.from({ length: 10 }, () => [one, two].map((node) => node.update((value = 0) => value + 1)));
      await Promise.all(rounds.flat());
      assert.is(await one.update((value = 0) => value), 22);
    },
  );

  t(
    'values that the schema refuses are not written; wrong ones of others are reported, and the last good value stays',
    async ({ open, root }) => {
      const client = open();
      const config = new ConfigMap(client, root);
      const size = config.node('size', COUNT);
      const name = config.node('name', NAME);
      await config.start();
      await rejectsWith(size.set(-1), 'BAD_ARGUMENTS');
      await size.set(7);
      await eventually(() => size.value === 7);
      await client.setData(`${root}/size`, '"seven"');
      await eventually(() => size.entry.problem !== null);
      assert.equal(size.entry, { value: 7, version: 1, problem: 'expected a number from 0 on' });
      await client.setData(`${root}/size`, '{');
      await eventually(() => size.entry.version === 2);
      assert.match(size.entry.problem ?? '', /^it is not JSON: /);
      await client.create(`${root}/name`, '1');
      await eventually(() => name.entry.problem === 'name: expected a text');
      await size.set(8);
      await eventually(() => size.entry.problem === null && size.value === 8);
      await config.close();
    },
  );

  t('a key with an invalid name, a second node or too late a call is refused', async ({ open, root }) => {
    const config = new ConfigMap(open(), root);
    config.node('a', COUNT);
    for (const key of ['', 'a/b', 'a'])
      assert.is(codeOf(assert.throws(() => config.node(key, COUNT))), 'BAD_ARGUMENTS');
    await config.start();
    assert.is(codeOf(assert.throws(() => config.node('b', COUNT))), 'BAD_ARGUMENTS');
    await config.close();
  });

  t('the history of a key is available where the servers keep one, newest first', async ({ open, root }) => {
    const client = open();
    const node = new ConfigMap(client, root).node('size', COUNT);
    assert.equal(await node.history(), []);
    for (const value of [1, 2, 3]) await node.set(value);
    await client.setData(`${root}/size`, 'rubbish');
    await node.set(4);
    if (!client.supports('history')) return rejectsWith(node.history(), 'UNIMPLEMENTED');
    const past = await node.history();
    assert.equal(
      past.map(({ value, version }) => [value, version]),
      [
        [4, 4],
        [3, 2],
        [2, 1],
        [1, 0],
      ],
    );
    assert.equal((await node.history({ limit: 1 })).length, 1);
  });

  t('a write whose answer was lost is made once', async ({ openThroughProxy, proxy, root }) => {
    const node = new ConfigMap(openThroughProxy(), root).node('count', COUNT);
    await node.set(0, { version: -1 });
    const lostBefore = proxy.lostCount;
    proxy.loseAnswers({ every: 7 });
    for (let step = 0; step < 60; step++) assert.is(await node.set(step, { version: step }), step + 1);
    assert.ok(proxy.lostCount - lostBefore >= 8);
  });

  t(
    'updates of several clients that lose answers are each made once, and leave nothing below the key',
    async (place) => {
      const { open, openThroughProxy, proxy, root } = place;
      const client = open();
      const nodes = [client, openThroughProxy(), openThroughProxy()].map((each) =>
        new ConfigMap(each, root).node('count', COUNT),
      );
      proxy.loseAnswers({ every: 7 });
      const add = async (node: (typeof nodes)[number]): Promise<void> => {
        for (let step = 0; step < 30; step++) await node.update((value = 0) => value + 1);
      };
      await Promise.all(nodes.map(add));
      proxy.restore();
      await client.sync(root);
      assert.is(text((await client.getData(`${root}/count`)).data), '90');
      await eventually(async () => (await client.getChildren(`${root}/count`)).children.length === 0);
    },
  );

  t('a key is deleted although another client has left a receipt below it', async ({ open, root }) => {
    const client = open();
    const node = new ConfigMap(client, root).node('count', COUNT);
    await node.set(1);
    await client.create(`${root}/count/_receipt_of-somebody`);
    await node.delete({ version: 0 });
    assert.is(await client.exists(`${root}/count`), null);
    await node.set(1);
    await client.create(`${root}/count/more`);
    await rejectsWith(node.delete(), 'NOT_EMPTY');
  });
}
