/** `groupBy` and sliding windows on the state of release 0.1.3. */

import type { Runtime } from 'threadkeeper';
import type { From } from 'threadkeeper/streams';
import { builtRelease, importEntry, RELEASES, THIS_CHECKOUT } from '../support/releases.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { unchecked } from '../support/unchecked.ts';

const t = suite('release/table-state', { timeoutMs: 120_000 });
const [OLD, NEW] = [await builtRelease(RELEASES['0.1.3']), THIS_CHECKOUT];
const directory = makeTemporaryDirectory('table-state');
const START_MS = Date.now() - 2 * 3_600_000;

t.after(() => directory.remove());

const same = (value: unknown): number => Number(value);
const at = (second: number, partitionkey: string, data: unknown) => {
  return { type: 'value', time: new Date(START_MS + second * 1000).toISOString(), partitionkey, data };
};

async function life<Result>(
  root: string,
  dataDir: string,
  build: (from: From) => void,
  use: (app: Runtime) => Promise<Result>,
) {
  const { start } = await importEntry<typeof import('threadkeeper')>(root, '.');
  const { definePipeline } = await importEntry<typeof import('threadkeeper/streams')>(root, './streams');
  const ensemble = { dataDir, replicas: 1, clientPort: null };
  const config = {
    ensemble,
    propagator: 'log',
    topics: { in: { partitions: 1 } },
    pipelines: [definePipeline('p', build)],
  };
  const app = await start({ config: unchecked(config), cwd: directory.path, env: {}, log() {} });
  try {
    const result = await use(app);
    assert.equal(await app.deadLetters(), []);
    return result;
  } finally {
    await app.close();
  }
}

/** Gives both steps a value. @returns their results, if those are the same */
function resultAfter(root: string, dataDir: string, rules: object, event: ReturnType<typeof at>) {
  const given = unchecked<Record<'n', { by: 'count' }>>(rules);
  const build = (from: From) => {
    const values = from('in');
    const steps = {
      rows: values.groupBy(() => 'all').aggregate(given),
      hour: values
        .keyBy(() => 'all')
        .window({ sliding: { sizeMs: 3_600_000 } })
        .aggregate(given),
    };
    for (const [name, results] of Object.entries(steps))
      results
        .map((result, { event }) => [
          ...Object.keys(rules).map((field) => result[field as 'n']),
          event.partial ?? false,
        ])
        .keep({ name });
  };
  return life(root, dataDir, build, async (app) => {
    await app.publish('in', event);
    await app.catchUp('p');
    assert.equal(await app.stateOf('p/hour', 'all'), await app.stateOf('p/rows', 'all'));
    return await app.stateOf('p/rows', 'all');
  });
}

const ALL = { n: { by: 'count' } };
const LARGE = { n: { by: 'count', where: (value: number) => value > 1 } };

t('the rules that the release has stored count as unchanged, until a deploy changes them', async () => {
  const others = { top: { by: 'top', of: () => 'a', weight: same }, max: { by: 'max', of: same, take: String } };
  const rules = { ...LARGE, ...others };
  await resultAfter(OLD, 'same', rules, at(1, 'a', 9));
  const top = (total: number) => [{ value: 'a', total }];
  assert.equal(await resultAfter(NEW, 'same', rules, at(2, 'b', 1)), [1, top(10), '9', false]);
  assert.equal(await resultAfter(NEW, 'same', { ...ALL, ...others }, at(3601, 'a', 1)), [1, top(2), '1', true]);
});

t('a change that comes with the upgrade is partial, and values of both rules are taken back', async () => {
  await resultAfter(OLD, 'changed', ALL, at(1, 'a', 1));
  const newer = { ...LARGE, last: { by: 'last', of: same }, top: { by: 'top', of: same, weight: () => -1 } };
  assert.equal(await resultAfter(NEW, 'changed', newer, at(2, 'b', 5)), [2, 5, [{ value: 5, total: -1 }], true]);
  assert.equal(await resultAfter(NEW, 'changed', ALL, at(3601, 'a', 1)), [2, true]);
  assert.equal(await resultAfter(NEW, 'changed', ALL, at(3602, 'b', 1)), [2, false]);
  assert.equal(await resultAfter(NEW, 'changed', { ...ALL, last: newer.last }, at(3603, 'c', 7)), [3, 7, true]);
});

/** Counts the rows of each customer, for a `lookup`, and keeps each count with its time. */
function credit(from: From): void {
  const counts = from('in')
    .groupBy(String)
    .aggregate({ n: { by: 'count' } });
  counts.map(({ n }, { time }) => `${n} at ${(time - START_MS) / 1000}`).keep();
  from('checks').lookup(counts).to('answers');
}

async function countsOf(app: Runtime): Promise<readonly unknown[]> {
  await app.catchUp('p');
  return await Promise.all(['ada', 'bob'].map((key) => app.stateOf('p', key)));
}

t(
  'after a row from the future, no total goes back in time through the upgrade, and a reprocess repairs the times',
  async () => {
    const send = (root: string, ...events: ReturnType<typeof at>[]) =>
      life(root, 'future', credit, (app) => app.publish('in', events).then(() => countsOf(app)));
    assert.equal(await send(OLD, at(20_000, 'odd', 'bob'), at(1, 'a', 'ada')), ['1 at 20000', '1 at 20000']);
    assert.equal(await send(NEW, at(2, 'b', 'ada')), ['2 at 20000', '1 at 20000']);
    const repaired = await life(NEW, 'future', credit, (app) =>
      app.reprocess('p', { from: 'start' }).then(() => countsOf(app)),
    );
    assert.equal(repaired, ['2 at 2', '1 at 20000']);
  },
);

t.run();
