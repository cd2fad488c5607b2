/** The claims about SetPartitioner. */

import { type ObservableClient, SetPartitioner, type SetPartitionerOptions } from '../../../runtime/client/index.ts';
import { type AddTest, codeOf, FAILOVER_SESSION_MS, type FailoverContext, victimsOf } from '../client-suite/place.ts';
import { eventually } from '../eventually.ts';
import { assert } from '../suite.ts';

const KEYS = Array.from({ length: 12 }, (_, index) => `shard/${index}`);
const SOON = { everyMs: 20 };

export function addPartitionTests(t: AddTest<FailoverContext>): void {
  t('every key finds one holder, and new ones as members come and go', async ({ open, root }) => {
    const path = `${root}/shards`;
    const first = await joined(open(), path);
    await eventually(() => first.held.size === KEYS.length, SOON);
    const released: string[] = [];
    const second = await joined(open(), path);
    const third = await joined(open(), path, { onRelease: (keys) => void released.push(...keys) });
    const all = [first, second, third];
    await eventually(() => isWhole(all) && all.every(({ held }) => held.size > 0), SOON);
    const own = [...third.held.keys()];
    await third.close();
    assert.equal(released.sort(), own.sort(), 'what is given up is told first');
    await eventually(() => isWhole([first, second]), SOON);
    await second.close();
    await eventually(() => first.held.size === KEYS.length, SOON);
    await first.close();
    assert.is(first.held.size, 0);
  });

  t('a key moves on only when its holder has ended its work on it', async ({ open, root }) => {
    const path = `${root}/shards`;
    let endWork: () => void = () => undefined;
    const work = new Promise<void>((resolve) => {
      endWork = resolve;
    });
    const slow = await joined(open(), path, { onRelease: () => work });
    await eventually(() => slow.held.size === KEYS.length, SOON);
    const eager = await joined(open(), path);
    const leaving = slow.close();
    await open().sync(path);
    assert.is(eager.held.size, 0, 'nothing is taken from under the work');
    assert.is(slow.held.size, KEYS.length);
    endWork();
    await leaving;
    await eventually(() => eager.held.size === KEYS.length, SOON);
    await eager.close();
  });

  t(
    'a member that is closed while it joins leaves nothing behind, and does not remove another one of its name',
    async (place) => {
      const { open, root } = place;
      const client = open();
      const early = new SetPartitioner(client, `${root}/new/shards`, KEYS);
      const starting = assert.rejects(early.start());
      await early.close();
      await starting;
      assert.equal(await client.getEphemerals(root), []);
      const path = `${root}/shards`;
      const first = await joined(client, path, { id: 'a' });
      const before = await client.exists(`${path}/members/a`);
      const second = new SetPartitioner(open(), path, KEYS, { id: 'a' });
      const waiting = assert.rejects(second.start());
      await open().sync(path);
      await second.close();
      await waiting;
      await client.sync(path);
      assert.is((await client.exists(`${path}/members/a`))?.czxid, before?.czxid);
      await first.close();
    },
  );

  t('the keys of a member whose session ends go to the others, and its tokens are refused', async ({ open, root }) => {
    const path = `${root}/shards`;
    const dying = open();
    const lost = await joined(dying, path);
    const left = await joined(open(), path);
    await eventually(() => isWhole([lost, left]) && lost.held.size > 0, SOON);
    const [hold] = lost.held.values();
    const writer = open();
    await writer.create(`${root}/result`);
    const write = () =>
      writer.multi([
        ...(hold === undefined ? [] : [hold.token.check()]),
        { type: 'setData', path: `${root}/result`, data: 'x' },
      ]);
    await write();
    const ended = assert.rejects(firstError(lost));
    await dying.close();
    await eventually(() => left.held.size === KEYS.length, SOON);
    assert.is(hold?.isHeld, false);
    assert.is(codeOf(await assert.rejects(write())), 'NO_NODE');
    await ended;
    await left.close();
  });

  t('while servers die, no key has two holders, and in the end each has one', async ({ open, root, servers }) => {
    const path = `${root}/shards`;
    const client = (): ObservableClient => open(undefined, { sessionTimeoutMs: FAILOVER_SESSION_MS });
    const members = await Promise.all([1, 2, 3].map(() => joined(client(), path)));
    const overlaps: string[] = [];
    for (const member of members) {
      member.held$.subscribe({
        next: (held) => {
          for (const [key, hold] of held) {
            const others = members.filter((other) => other !== member && other.held.get(key)?.isHeld === true);
            if (hold.isHeld && others.length > 0) overlaps.push(key);
          }
        },
        error: () => undefined,
      });
    }
    for (const index of await victimsOf(servers)) {
      await servers.kill(index);
      await servers.restart(index);
    }
    await eventually(() => isWhole(members), SOON);
    assert.equal(overlaps, []);
    await Promise.all(members.map((member) => member.close()));
  });
}

async function joined(
  client: ObservableClient,
  path: string,
  options: SetPartitionerOptions = {},
): Promise<SetPartitioner> {
  const partitioner = new SetPartitioner(client, path, KEYS, options);
  await partitioner.start();
  return partitioner;
}

function isWhole(members: readonly SetPartitioner[]): boolean {
  const held = members.flatMap(({ held: own }) => [...own.keys()]);
  return held.length === KEYS.length && new Set(held).size === KEYS.length;
}

/** Rejects when the member can hold nothing more: with the error, or when it completes. */
function firstError(partitioner: SetPartitioner): Promise<never> {
  return new Promise((_, reject) => {
    partitioner.held$.subscribe({ error: reject, complete: () => reject(new Error('completed')) });
  });
}
