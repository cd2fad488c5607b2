// timeout: 600s
/** A `merge` behind a filter that deletes had no state in the last release. Now it notes which branch has written each row. */

import { builtRelease, importEntry, THIS_CHECKOUT } from '../support/releases.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { unchecked } from '../support/unchecked.ts';

const t = suite('release/merged-rows', { timeoutMs: 400_000 });
const directory = makeTemporaryDirectory('merged-rows');
t.after(() => directory.remove());

async function started(root: string) {
  const { start } = await importEntry<typeof import('threadkeeper')>(root, '.');
  const { definePipeline } = await importEntry<typeof import('threadkeeper/streams')>(root, './streams');
  const stream = definePipeline('p', (from) =>
    from('open')
      .filter((value) => value !== 0, { deletes: true })
      .merge(from('other'))
      .keep(),
  );
  const config = { ensemble: { replicas: 1, clientPort: null }, propagator: 'log', pipelines: [stream] };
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

t(
  'its table continues without a mark, and one backfill lets a branch delete the rows that it wrote before',
  async () => {
    {
      await using old = await started(await builtRelease());
      await old.rowsAfter(1, 'open', { a: 1, b: 2 });
      assert.is(await old.rowsAfter(2, 'other', { c: 3 }), 'a=1 b=2 c=3');
    }
    await using upgraded = await started(THIS_CHECKOUT);
    const { app, rowsAfter } = upgraded;
    assert.is(await rowsAfter(3, 'open', { d: 4, e: 5 }), 'a=1 b=2 c=3 d=4 e=5');
    assert.is(await rowsAfter(4, 'open', { a: 0, c: 0, d: 0 }), 'a=1 b=2 c=3 e=5');
    await app.backfill('p');
    assert.is(await rowsAfter(5, 'open', { b: 0 }), 'c=3 e=5');
  },
);

t.run();
