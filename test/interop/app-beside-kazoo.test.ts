/** `app.lock` and kazoo's lock in one line, on the app's own ensemble and on Apache ZooKeeper. */

import { type App, defineApp } from '../../runtime/app/index.ts';
import { startApacheZooKeeper } from '../support/apache-zookeeper.ts';
import { startKazooClaim } from '../support/kazoo-claim.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const ROUNDS = 25;

const t = suite('interop/app beside kazoo');

async function takeTurns(app: App, connectString: string): Promise<void> {
  const kazoo = startKazooClaim({ script: 'kazoo_beside_ours.py', name: 'lock', connectString });
  await kazoo.said('working');
  const client = await app.client();
  const turn = () =>
    app.lock('/mixed/lock', async ({ token }) => {
      // NODE_EXISTS where kazoo is inside as well.
      await client.create('/mixed/inside', 'ours');
      await client.multi([token.check(), { type: 'delete', path: '/mixed/inside' }]);
    });
  let finishing: Promise<unknown> | undefined;
  await app.lock('/mixed/lock', async () => {
    finishing = kazoo.finish();
    finishing.catch(() => undefined);
    // kazoo stands in the line, and waits.
    while ((await client.getChildren('/mixed/lock', { linearizable: true })).children.length < 2);
    assert.is(await app.get('/mixed/inside'), null);
  });
  for (let round = 0; round < ROUNDS; round++) await Promise.all([turn(), turn()]);
  await finishing;
  assert.equal((await client.getChildren('/mixed/lock', { linearizable: true })).children, []);
}

t('kazoo shares a lock with an app that has a client port', async () => {
  let connectString = '';
  const onReady = (ready: { readonly connectString: string }): void => {
    connectString = ready.connectString;
  };
  const app = defineApp({ config: { ensemble: { inMemory: true, clientPort: 0 } }, onReady, log() {} });
  try {
    await app.start();
    await takeTurns(app, connectString);
  } finally {
    await app.stop();
  }
});

t('kazoo shares a lock with an app on Apache ZooKeeper', async () => {
  const apache = await startApacheZooKeeper({});
  const directory = makeTemporaryDirectory('beside-kazoo');
  const app = defineApp({ config: { ensemble: { connect: apache.connectString } }, cwd: directory.path, log() {} });
  try {
    await takeTurns(app, apache.connectString);
  } finally {
    await app.stop();
    await apache.stop();
    directory.remove();
  }
});

t.run();
