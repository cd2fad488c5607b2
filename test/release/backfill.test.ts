/** Release 0.1.4 has not recorded what it has read, so its state proves only an input that is still whole (E764). */

import type { Runtime } from 'threadkeeper';
import { eventually } from '../support/eventually.ts';
import { builtRelease, importEntry, RELEASES, THIS_CHECKOUT } from '../support/releases.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { unchecked } from '../support/unchecked.ts';

const t = suite('release/backfill', { timeoutMs: 120_000 });
const OLD = await builtRelease(RELEASES['0.1.4']);
const directory = makeTemporaryDirectory('release-backfill');
const MINUTE_MS = 60_000;
/** Within `aheadMs` of their records, so those say nothing of these times. */
const FIRST_MS = Math.ceil(Date.now() / MINUTE_MS) * MINUTE_MS + 60 * MINUTE_MS;
let app: Runtime | undefined;
let rule = (value: number): readonly number[] => [value];

t.after.each(() => app?.close());
t.after(() => directory.remove());

async function open(root: string, name: string, { topic = 'in', aheadMs = 0 } = {}): Promise<Runtime> {
  await app?.close();
  const { start } = await importEntry<typeof import('threadkeeper')>(root, '.');
  const { definePipeline } = await importEntry<typeof import('threadkeeper/streams')>(root, './streams');
  const definition = definePipeline('p', (from) =>
    from(topic, { aheadMs })
      .flatMap((value) => rule(Number(value)))
      .window({ tumbling: { sizeMs: MINUTE_MS } })
      .aggregate({ sum: { by: 'sum', of: (value) => value } })
      .map(({ sum }) => sum)
      .keep({ historyMs: 1e10 }),
  );
  const ensemble = { replicas: 1, clientPort: null, dataDir: `${directory.path}/${name}`, forceSync: false };
  const config = { ensemble, propagator: 'log', topics: { [topic]: { partitions: 1 } }, pipelines: [definition] };
  app = await start({ config: unchecked(config), cwd: directory.path, env: {}, log() {} });
  return app;
}

/** One event in each of five minutes, of which four are final. */
async function writeOldData(name: string, firstMs: number, aheadMs = 0): Promise<void> {
  rule = (value) => [value];
  const old = await open(OLD, name, { aheadMs });
  const timeOf = (minute: number) => new Date(firstMs + minute * MINUTE_MS).toISOString();
  const events = [1, 2, 4, 8, 0].map((data, at) => ({ type: 'n', partitionkey: 'a', time: timeOf(at), data }));
  await old.publish('in', events);
  await old.catchUp('p');
  await old.status();
  const client = await old.client();
  await eventually(async () => (await client.exists('/threadkeeper/pipelines/p/first-inputs')) !== null);
  rule = (value) => (value === 4 ? [] : [10 * value]);
}

t('an input that begins at offset 0 is whole', async () => {
  await writeOldData('whole', Date.UTC(2024, 0, 1));
  const now = await open(THIS_CHECKOUT, 'whole');
  assert.equal([(await now.backfill('p')).warnings, await now.historyOf('p', 'a')], [[], [10, 20, 80]]);
});

t('after a change of the input, it needs from, and deletes nothing', async () => {
  const firstMs = Date.UTC(2024, 0, 1);
  await writeOldData('changed', firstMs);
  const now = await open(THIS_CHECKOUT, 'changed', { topic: 'other' });
  await assert.rejects(now.backfill('p'), /it no longer reads topic in, .* Set from/);
  await now.publish('other', [
    { type: 'n', partitionkey: 'a', time: new Date(firstMs + MINUTE_MS).toISOString(), data: 4 },
  ]);
  await now.backfill('p', { from: { timeMs: firstMs + MINUTE_MS } });
  assert.equal((await now.historyOf('p', 'a')).slice(2), [4, 8]);
});

t('after retention, no from replaces a window whose events may be gone', async () => {
  await writeOldData('cut', FIRST_MS, 1e8);
  const now = await open(THIS_CHECKOUT, 'cut', { aheadMs: 1e8 });
  await (await (await now.eventLog()).openTopic('in')).partition(0).removeBefore(1);
  await assert.rejects(now.backfill('p', { from: { timeMs: 0 } }), /still holds events that are gone/);
  await now.advanceTime('p', FIRST_MS + 10 * MINUTE_MS);
  const before = await now.historyOf('p', 'a');
  await now.backfill('p');
  assert.equal(await now.historyOf('p', 'a'), before);
});

t('an added table waits for the command if it could bring back a key that 0.1.4 has erased', async () => {
  const deploy = async (root: string, tables: readonly string[]): Promise<Runtime> => {
    await app?.close();
    const { start } = await importEntry<typeof import('threadkeeper')>(root, '.');
    const { definePipeline } = await importEntry<typeof import('threadkeeper/streams')>(root, './streams');
    const definition = definePipeline('p', (from) => {
      for (const name of tables) (name === 'orders' ? from('in') : from('in').keyBy(String)).keep({ name });
    });
    const ensemble = { replicas: 1, clientPort: null, dataDir: `${directory.path}/erased`, forceSync: false };
    const config = { ensemble, propagator: 'log', pipelines: [definition] };
    app = await start({ config: unchecked(config), cwd: directory.path, env: {}, log() {} });
    await app.catchUp('p');
    return app;
  };
  const old = await deploy(OLD, ['users']);
  await old.publish('in', { type: 'order', partitionkey: 'order-1', data: 'ann' });
  await old.catchUp('p');
  await old.erase(['ann']);
  const now = await deploy(THIS_CHECKOUT, ['users', 'orders', 'buyers']);
  assert.equal([await now.stateOf('p/orders', 'order-1'), await now.stateOf('p/buyers', 'ann')], ['ann', undefined]);
  assert.match(JSON.stringify((await now.status()).findings), /p\/buyers.* may have erased before the upgrade/);
});

t('a changed step waits for the command, because 0.1.4 has not noted its imports', async () => {
  const deploy = async (root: string, sizeMs: number): Promise<Runtime> => {
    await app?.close();
    const { start } = await importEntry<typeof import('threadkeeper')>(root, '.');
    const { definePipeline } = await importEntry<typeof import('threadkeeper/streams')>(root, './streams');
    const definition = definePipeline('p', (from) =>
      from('in')
        .window({ tumbling: { sizeMs } }, { early: true })
        .aggregate({ n: { by: 'count' } })
        .keep(),
    );
    const ensemble = { replicas: 1, clientPort: null, dataDir: `${directory.path}/imported`, forceSync: false };
    const config = { ensemble, propagator: 'log', pipelines: [definition] };
    app = await start({ config: unchecked(config), cwd: directory.path, env: {}, log() {} });
    await app.publish('in', { type: 'hit', partitionkey: 'a' });
    await app.catchUp('p');
    return app;
  };
  const old = await deploy(OLD, MINUTE_MS);
  await eventually(async () => (await old.stateOf('p', 'a')) !== undefined);
  for await (const { state } of old.states('p', { raw: true, prefix: 'a' }))
    await old.setState('p', 'imported', { state }, { raw: true });
  await deploy(THIS_CHECKOUT, MINUTE_MS);
  const now = await deploy(THIS_CHECKOUT, 2 * MINUTE_MS);
  assert.is.not(await now.stateOf('p', 'imported'), undefined);
  assert.match(JSON.stringify((await now.status()).findings), 'may have imported values before the upgrade');
});

t.run();
