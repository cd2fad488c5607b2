/** The claims about PersistentNode and GroupMember. */

import {
  GroupMember,
  type GroupMembers,
  type ObservableClient,
  PersistentNode,
} from '../../../runtime/client/index.ts';
import { type AddTest, type SuiteContext, text } from '../client-suite/place.ts';
import { eventually } from '../eventually.ts';
import { assert } from '../suite.ts';

export function addNodeTests(t: AddTest<SuiteContext>): void {
  t('a persistent node is created again after its removal by others, with its latest data', async ({ open, root }) => {
    const observer = open();
    const path = `${root}/services/mail`;
    const node = new PersistentNode(open(), path, { data: 'one' });
    node.start();
    assert.is(await node.untilCreated(), path);
    await node.setData('two');
    await observer.sync(path);
    assert.is(text((await observer.getData(path)).data), 'two');
    const { czxid } = (await observer.getData(path)).stat;
    await observer.delete(path);
    const again = await eventually(() => observer.exists(path));
    assert.ok(again !== null && again.czxid > czxid);
    assert.is(text((await observer.getData(path)).data), 'two');
    await node.close();
    await observer.sync(path);
    assert.is(await observer.exists(path), null);
    await node.close();
  });

  t('a persistent node goes on in the next session, and removes what the last one left behind', async (place) => {
    const { open, root, endSession } = place;
    const clients: ObservableClient[] = [];
    const path = `${root}/mail`;
    const connect = (): ObservableClient => {
      const client = open();
      clients.push(client);
      return client;
    };
    const node = new PersistentNode(connect, path, { data: 'here' });
    node.start();
    await node.untilCreated();
    const [first] = clients;
    assert.ok(first);
    await endSession(first);
    await eventually(() => clients.length === 2);
    assert.is(first.state, 'lost');
    await node.untilCreated();
    const observer = open();
    await observer.sync(path);
    const stat = await observer.exists(path);
    assert.equal(stat?.ephemeralOwner, clients[1]?.sessionId);
    await node.close();
    assert.is(clients[1]?.state, 'closed');
  });

  t('a persistent node waits for another client’s znode, and does not remove it', async ({ open, root }) => {
    const other = open();
    const path = `${root}/mail`;
    await other.create(path, 'other', { mode: 'ephemeral' });
    const node = new PersistentNode(open(), path, { data: 'mine' });
    node.start();
    await other.setData(path, 'still other');
    assert.is(node.path, null);
    await other.close();
    await node.untilCreated();
    const observer = open();
    await observer.sync(path);
    assert.is(text((await observer.getData(path)).data), 'mine');
    await node.close();
  });

  t(
    'a sequential node has a new number each time, a persistent one outlives its client',
    async ({ open, agree, root }) => {
      const client = open();
      const sequential = new PersistentNode(client, `${root}/n-`, { mode: 'ephemeralSequential' });
      const paths: string[] = [];
      sequential.created$.subscribe((path) => paths.push(path));
      sequential.start();
      await client.delete(await sequential.untilCreated());
      await eventually(() => paths.length === 2);
      assert.ok(paths.every((path) => path.startsWith(`${root}/_c_`) && /-n-\d{10}$/.test(path)));
      await sequential.close();
      const lasting = new PersistentNode(client, `${root}/lasting`, { mode: 'persistent' });
      lasting.start();
      await lasting.untilCreated();
      await client.close();
      const observer = open();
      await agree();
      assert.ok(await observer.exists(`${root}/lasting`));
      await lasting.close();
    },
  );

  t('members of a group see others join, change and leave', async ({ open, root }) => {
    const path = `${root}/workers`;
    const client = open();
    const a = new GroupMember(open(), path, 'a', { data: 'one' });
    const b = new GroupMember(client, path, 'b', { data: 'two' });
    let seen = '';
    let isComplete = false;
    a.members$.subscribe({
      next: (members) => {
        seen = show(members);
      },
      complete: () => {
        isComplete = true;
      },
    });
    a.start();
    await a.untilJoined();
    await eventually(() => seen === 'a=one');
    b.start();
    await eventually(() => seen === 'a=one b=two');
    assert.is(show(await b.currentMembers()), 'a=one b=two');
    await b.setThisData('three');
    await eventually(() => seen === 'a=one b=three');
    await client.close();
    await eventually(() => seen === 'a=one');
    await a.close();
    assert.ok(isComplete);
    await b.close();
    const observer = open();
    await observer.sync(path);
    assert.is((await observer.exists(path))?.numChildren ?? 0, 0);
  });
}

function show(members: GroupMembers): string {
  return [...members].map(([id, data]) => `${id}=${text(data)}`).join(' ');
}
