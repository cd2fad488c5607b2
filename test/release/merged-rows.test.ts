// timeout: 600s
/**
 * Two steps take rows out of a later table, and had no state in the last release: a `merge` behind a filter that deletes, and the expiry
 * of a `keep` before a `groupBy`. They don't know its rows, so the upgrade backfills that table.
 */

import type { From, Stream } from 'threadkeeper/streams';
import { builtRelease, importEntry, THIS_CHECKOUT } from '../support/releases.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { unchecked } from '../support/unchecked.ts';

const t = suite('release/merged-rows', { timeoutMs: 400_000 });
const directory = makeTemporaryDirectory('merged-rows');
t.after(() => directory.remove());

type Chain = (from: From) => unknown;

async function started(root: string, dataDir: string, chain: Chain) {
  const { start } = await importEntry<typeof import('threadkeeper')>(root, '.');
  const { definePipeline } = await importEntry<typeof import('threadkeeper/streams')>(root, './streams');
  const pipelines = [definePipeline('p', (from) => void chain(from))];
  const config = { ensemble: { replicas: 1, clientPort: null, dataDir }, propagator: 'log', pipelines };
  const app = await start({ config: unchecked(config), cwd: directory.path, env: {}, log() {} });
  /** @returns the table, in which a partial value has a question mark */
  const rowsAfter = async (second: number, topic: string, values: Record<string, number>): Promise<string> => {
    const time = new Date(Date.UTC(2020, 0, 1, 0, 0, second)).toISOString();
    for (const [partitionkey, data] of Object.entries(values))
      await app.publish(topic, { type: 'row', partitionkey, time, data });
    await app.catchUp('p');
    const rows = await Array.fromAsync(app.states('p'));
    return rows.map(({ key, state, partial }) => `${key}=${state}${partial ? '?' : ''}`).join(' ');
  };
  return { app, rowsAfter, [Symbol.asyncDispose]: () => app.close() };
}

/** Writes the rows `a` and `b` in the branch that deletes, and `c` in the other. */
async function upgradedMerge(dataDir: string, other: (from: From) => Stream<unknown>) {
  const chain: Chain = (from) =>
    from('open')
      .filter((value) => value !== 0, { deletes: true })
      .merge(other(from))
      .keep();
  {
    await using old = await started(await builtRelease(), dataDir, chain);
    await old.rowsAfter(1, 'open', { a: 1, b: 2 });
    assert.is(await old.rowsAfter(2, 'other', { c: 3 }), 'a=1 b=2 c=3');
  }
  return await started(THIS_CHECKOUT, dataDir, chain);
}

t('behind merge, a branch deletes the rows that it wrote before the upgrade, and no others', async () => {
  await using upgraded = await upgradedMerge('plain', (from) => from('other'));
  const { rowsAfter } = upgraded;
  assert.is(await rowsAfter(3, 'open', { d: 4, e: 5 }), 'a=1 b=2 c=3 d=4 e=5');
  assert.is(await rowsAfter(4, 'open', { a: 0, c: 0, d: 0 }), 'b=2 c=3 e=5');
});

t('if that backfill has to wait, the earlier rows are partial until you run it', async () => {
  await using upgraded = await upgradedMerge('calls', (from) => from('other').mapAsync(async (value) => Number(value)));
  const { app, rowsAfter } = upgraded;
  assert.is(await rowsAfter(3, 'open', { a: 0, d: 4 }), 'a=1? b=2? c=3? d=4');
  await app.backfill('p');
  assert.is(await rowsAfter(4, 'open', { b: 0 }), 'c=3 d=4');
});

t('a row from before the upgrade leaves its group when its table forgets it', async () => {
  const chain: Chain = (from) =>
    from('open', { outOfOrderMs: 0 })
      .keep({ name: 'rows', ttlMs: 10_000 })
      .groupBy(() => 'all')
      .aggregate({ n: { by: 'count' } })
      .map(({ n }) => n)
      .keep();
  {
    await using old = await started(await builtRelease(), 'expiry', chain);
    assert.is(await old.rowsAfter(1, 'open', { a: 1, b: 2 }), 'all=2');
  }
  await using upgraded = await started(THIS_CHECKOUT, 'expiry', chain);
  assert.is(await upgraded.rowsAfter(30, 'open', { c: 3 }), 'all=1');
});

t.run();
