/** No request of the page's API shows what a deleted znode has held, however it was deleted, and the app removes its copy. */

import { type Runtime, start } from '../../runtime/app/index.ts';
import { recordPathOf } from '../../runtime/events/shared/values/kept-texts.ts';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/deleted-secrets');
const directory = makeTemporaryDirectory('secrets');
let app: Runtime;
let address = '';

t.before(async () => {
  app = await start({
    config: { ensemble: { replicas: 1, clientPort: 0, dataDir: directory.path, ui: { port: 0 } } },
    log: () => undefined,
    onReady: ({ page }) => {
      address = page ?? '';
    },
  });
});

t.after(async () => {
  await app.close();
  directory.remove();
});

async function ask(name: string, params: object): Promise<string> {
  const headers = { 'content-type': 'application/json', 'x-requested-with': 'threadkeeper' };
  return await (await fetch(`${address}api/${name}`, { method: 'POST', headers, body: JSON.stringify(params) })).text();
}

/** All that the API says about the znode and the copy of its texts, now and at that moment. */
async function toldOf(path: string, { zxid, at }: Record<'zxid' | 'at', number>): Promise<string> {
  const told: string[] = [];
  for (const one of [path, recordPathOf(path)]) {
    told.push(await ask('znodes.read', { path: one }), await ask('znodes.read', { path: one, at }));
    told.push(await ask('znodes.values', { path: one }), await ask('znodes.values', { path: one, before: zxid + 1 }));
    told.push(await (await fetch(`${address}data?path=${encodeURIComponent(one)}`)).text());
    const { data } = JSON.parse(await ask('runtime.getZnode', { path: one }));
    told.push(String(Buffer.from(data ?? '', 'base64')));
  }
  return told.join('\n');
}

const DELETIONS = {
  'the page': (path: string) => ask('znodes.delete', { path, version: -1 }),
  'another client': (path: string) => app.client().delete(path),
};

for (const [who, remove] of Object.entries(DELETIONS)) {
  t(`the values of a znode that ${who} has deleted are hidden, also once it is created again`, async () => {
    const path = `/${who.replace(' ', '-')}`;
    for (const value of ['"hunter1"', '"hunter2"', '"hunter3"']) await app.set(path, value);
    const { stat } = await app.client().getData(path);
    const then = { zxid: stat.mzxid, at: stat.mtime };
    await eventually(() => Date.now() > then.at);
    assert.match(await toldOf(path, then), /hunter2/);

    await remove(path);
    assert.not.match(await toldOf(path, then), /hunter/);
    await app.set(path, '"public1"');
    assert.not.match(await toldOf(path, then), /hunter/);
    await app.set(path, '"public2"');
    for (const one of [path, recordPathOf(path)])
      assert.match(await ask('znodes.restore', { path: one, version: -1, zxid: then.zxid }), /"error"/);
    const told = await toldOf(path, then);
    assert.not.match(told, /hunter/);
    assert.match(told, /public1/);
  });
}

t('the copies that a plain client leaves behind are removed, at once or at the next start, and no others', async () => {
  const folder = makeTemporaryDirectory('secrets');
  const ensemble = { replicas: 1, clientPort: 0, dataDir: folder.path };
  const open = (pipelines = [{ name: 'notes', topic: 'notes' }]) =>
    start({ config: { ensemble, pipelines }, log() {} });
  const paths = ['/deleted', '/created-again', '/while-away', '/after-a-start', '/kept'];
  let own = await open();
  const untilCopied = (wanted: readonly string[]) => {
    const client = own.client();
    return eventually(async () => {
      const found = await Promise.all(paths.map((path) => client.exists(recordPathOf(path))));
      return String(paths.filter((_, at) => found[at] !== null)) === String(wanted);
    });
  };
  try {
    for (const path of paths) for (const value of ['hunter1', 'hunter2']) await own.set(path, JSON.stringify(value));
    await untilCopied(paths);
    const plain = own.client();
    await plain.delete('/deleted');
    await plain.delete('/created-again');
    await plain.create('/created-again', '"public"');
    await untilCopied(paths.slice(2));
    await own.close();

    // A plain ensemble leaves these znodes alone.
    own = await open([]);
    await own.client().delete('/while-away');
    await own.close();
    own = await open();
    await untilCopied(paths.slice(3));
    await own.client().delete('/after-a-start');
    await untilCopied(['/kept']);
  } finally {
    await own.close();
    folder.remove();
  }
});

t.run();
