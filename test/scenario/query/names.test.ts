/** The names that `threadkeeper query` knows, and what it says without an app. */

import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { defineHandler } from '../../../core/hooks/index.ts';
import { definePipeline } from '../../../plugins/streams/index.ts';
import { defineJob } from '../../../plugins/workflow/index.ts';
import type { Runtime } from '../../../runtime/app/index.ts';
import { findFreePorts } from '../../support/free-ports.ts';
import { start } from '../../support/start-runtime.ts';
import { assert, suite } from '../../support/suite.ts';
import { makeTemporaryDirectory } from '../../support/temporary-directory.ts';
import { runThreadkeeper } from '../../support/threadkeeper-process.ts';
import { unchecked } from '../../support/unchecked.ts';
import { commandsFor } from './support.ts';

const t = suite('scenario/query/names', { timeoutMs: 120_000 });
const directory = makeTemporaryDirectory('query-names');
let [app, clientPort]: [Runtime, number] = [null as never, 0];
const { rows, refusal } = commandsFor(() => ['--client-port', `${clientPort}`]);

const last = defineHandler({ name: 'last', state: true, create: () => ({ handle: ({ data }) => ({ state: data }) }) });
const mail = defineJob({ name: 'mail', run: () => 'sent' });

/** Each name may have its former one. */
async function deploy([stream, oldStream]: readonly string[], [handler, oldHandler]: readonly string[]) {
  const days = definePipeline(stream ?? '', (from) =>
    from('carts')
      .window({ days: {} }, { early: true })
      .aggregate({ items: { by: 'count' } })
      .keep({ name: 'days', historyMs: 4e10 }),
  );
  const pipelines = [
    days,
    { name: stream, ...(oldStream && { formerly: oldStream }) },
    { name: handler, topic: 'carts', handler: { use: last, threads: 0 }, ...(oldHandler && { formerly: oldHandler }) },
    { name: 'mail', topic: 'mail', handler: { use: mail, threads: 0 } },
  ].map((one) => unchecked<never>(one));
  [clientPort = 0] = await findFreePorts(1);
  const ensemble = { clientPort, replicas: 1, dataDir: join(directory.path, 'data'), forceSync: false };
  app = await start({ config: { ensemble, pipelines }, log() {} });
}

t.before(async () => {
  await deploy(['shop'], ['carts']);
  await app.publish('carts', { type: 'item', partitionkey: 'ada', data: 7 });
  for (const name of ['shop', 'carts']) await app.catchUp(name);
  await app.close();
  await deploy(['store', 'shop'], ['baskets', 'carts']);
});

t.after(async () => {
  await app.close();
  directory.remove();
});

t('it lists the current names, without the state of jobs', async () => {
  const names = (await rows()).map(([name]) => name);
  assert.equal(names.sort(), ['baskets', 'carts', 'mail', 'store/days', 'store/days/history']);
  assert.match(await refusal('select * from "mail:state"'), 'there is no topic or table');
});

t('statements from before a rename still work, also beside the new names', async () => {
  assert.equal(await rows('select key, value from "carts:state"'), [['ada', 7]]);
  assert.equal(await rows('select key, data from "carts:topic"'), [['ada', 7]]);
  assert.equal(await rows('select items from "shop/days/history"'), [[1]]);
  assert.equal(await rows('select a.items, b.items n from "shop/days" a join "store/days" b using (key)'), [[1, 1]]);
});

t('in a folder where no app has started, it names that folder, as status does', async () => {
  const cwd = join(directory.path, 'new');
  mkdirSync(cwd);
  // Another folder of sockets hides whatever runs on the default port.
  const env = { TMPDIR: cwd };
  for (const command of ['query', 'status']) {
    const { exitCode, stderr } = await runThreadkeeper([command], { cwd, env });
    assert.is(exitCode, 3, stderr);
    assert.match(stderr, /you have no threadkeeper running as an app in .*query-names.*, or on the default port/);
  }
});

t.run();
