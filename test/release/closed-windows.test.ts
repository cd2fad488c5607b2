/** The tables of release 0.1.4 open whole. It has kept no state of closed windows, so a late value must not replace their results (E841). */

import { builtRelease, importEntry, RELEASES, THIS_CHECKOUT } from '../support/releases.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { unchecked } from '../support/unchecked.ts';

const t = suite('release/closed windows', { timeoutMs: 200_000 });
const OLD = await builtRelease(RELEASES['0.1.4']);
const directory = makeTemporaryDirectory('closed-windows');
const HOUR_MS = 3_600_000;
const START_MS = Date.UTC(2024, 2, 1);
const TABLES = ['hours', 'latest', 'hops'];
t.after(() => directory.remove());

type Hit = readonly [hour: number, site: string, user: number];

async function open(root: string) {
  const { start } = await importEntry<typeof import('threadkeeper')>(root, '.');
  const { definePipeline } = await importEntry<typeof import('threadkeeper/streams')>(root, './streams');
  const site = definePipeline('site', (from) => {
    const [hits, historyMs, tumbling] = [from('hits'), 100 * HOUR_MS, { sizeMs: HOUR_MS }];
    const rules = { hits: { by: 'count' }, users: { by: 'distinct', of: Number } } as const;
    hits.window({ tumbling }, { name: 'early', early: true }).aggregate(rules).keep({ name: 'hours', historyMs });
    hits.window({ tumbling }, { name: 'final' }).aggregate(rules).keep({ name: 'latest' });
    const hopping = { sizeMs: 2 * HOUR_MS, everyMs: HOUR_MS };
    hits.window({ hopping }, { name: 'hop' }).aggregate({ hits: rules.hits }).keep({ name: 'hops', historyMs });
  });
  const ensemble = { replicas: 1, clientPort: null, dataDir: `${directory.path}/data`, forceSync: false };
  const app = await start({
    cwd: directory.path,
    config: { ensemble, propagator: 'log', pipelines: [unchecked(site)] },
    log() {},
  });
  const send = async (hits: readonly Hit[]): Promise<void> => {
    const timeOf = (hour: number) => new Date(START_MS + hour * HOUR_MS).toISOString();
    await app.publish(
      'hits',
      hits.map(([hour, partitionkey, data]) => ({ type: 'hit', time: timeOf(hour), partitionkey, data })),
    );
    await app.catchUp('site');
  };
  const tablesOf = async (key: string) => ({
    latest: await Promise.all(TABLES.map((table) => app.stateOf(`site/${table}`, key))),
    hours: await app.historyOf('site/hours', key),
    hops: await app.historyOf('site/hops', key),
  });
  return { app, send, tablesOf };
}

const marked = (result: unknown) => ({ ...(result as object), partial: true });
const countsIn = (results: readonly unknown[]) => results.map((result) => (result as { hits: number }).hits);

t('its results stay, a late value marks them, and the windows that close later take late values', async () => {
  const old = await open(OLD);
  const crowd = (hour: number, site: string) => Array.from({ length: 20 }, (_, user): Hit => [hour, site, user]);
  await old.send([...crowd(0.5, 'a'), ...crowd(0.5, 'b'), ...crowd(5.5, 'b')]);
  const [a, b] = [await old.tablesOf('a'), await old.tablesOf('b')];
  await old.app.close();
  assert.equal(
    [countsIn(a.latest), countsIn(b.hours)],
    [
      [20, 20, 20],
      [20, 20],
    ],
  );

  const { app, send, tablesOf } = await open(THIS_CHECKOUT);
  try {
    await send([[0.6, 'a', 99]]);
    assert.equal(await tablesOf('a'), {
      latest: a.latest.map(marked),
      hours: a.hours.map(marked),
      hops: a.hops.map(marked),
    });
    assert.equal([await tablesOf('b'), (await app.deadLetters('site')).length], [b, 1]);

    await send([
      [9, 'c', 1],
      [5.6, 'b', 19],
      [5.6, 'b', 99],
    ]);
    const { hours, hops } = await tablesOf('b');
    assert.equal(hours, [b.hours[0], { ...(b.hours[1] as object), hits: 22, users: 21, final: true }]);
    assert.equal([countsIn(hops), (await app.deadLetters('site')).length], [[20, 20, 22, 22], 1]);

    for (const table of TABLES) await app.backfill(`site/${table}`);
    await send([[0.7, 'a', 99]]);
    assert.equal((await tablesOf('a')).hours, [{ ...(a.hours[0] as object), hits: 22, users: 21 }]);
  } finally {
    await app.close();
  }
});

t.run();
