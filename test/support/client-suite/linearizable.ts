/** The claims about reads that are at least as new as their call. */

import { assert } from '../suite.ts';
import { type AddTest, rejectsWith, type SuiteContext, text } from './place.ts';

const ROUNDS = 25;

export function addLinearizableTests(t: AddTest<SuiteContext>): void {
  t('a linearizable read on any server shows every write that was answered before it', async (place) => {
    const { open, root, servers } = place;
    const writer = open();
    const readers = servers.connectString.split(',').map((server) => open(server));
    await Promise.all(readers.map((reader) => reader.connected()));
    for (let round = 1; round <= ROUNDS; round++) {
      await writer.setData(root, String(round));
      await writer.create(`${root}/${round}`);
      await Promise.all(
        readers.map(async (reader) => {
          const linearizable = true;
          const [data, children, stat] = await Promise.all([
            reader.getData(root, { linearizable }),
            reader.getChildren(root, { linearizable }),
            reader.exists(`${root}/${round}`, { linearizable }),
          ]);
          assert.is(text(data.data), String(round), reader.server ?? '');
          assert.is(children.children.length, round, reader.server ?? '');
          assert.ok(stat, reader.server ?? '');
        }),
      );
    }
  });

  t('a linearizable read sets its watch, and fails as a plain one does', async ({ open, root }) => {
    const client = open();
    const events: string[] = [];
    const watch = ({ type }: { readonly type: string }): void => void events.push(type);
    await client.getData(root, { linearizable: true, watch });
    assert.is(await client.exists(`${root}/new`, { linearizable: true, watch }), null);
    await client.setData(root, 'x');
    await client.create(`${root}/new`);
    assert.equal(events, ['nodeDataChanged', 'nodeCreated']);
    await rejectsWith(client.getData(`${root}/none`, { linearizable: true }), 'NO_NODE', `${root}/none`);
  });
}
