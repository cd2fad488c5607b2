/** A window whose results go only to tables takes a late value for as long as one of them keeps that window. */

import { readStateEvent } from '../../../core/events/operators/state-log.ts';
import { StateTable } from '../../../core/events/operators/state-table.ts';
import { definePipeline, type From, type PipelineDefinition } from '../../../plugins/streams/index.ts';
import { type TestTopology, testTopology } from '../../../runtime/app/testing.ts';
import { Prng } from '../../simulation/prng.ts';
import { countCalls } from '../../support/count-calls.ts';
import { assert, suite } from '../../support/suite.ts';
import { at, numbers, START_MS, SUM, TEN_SECONDS } from './support.ts';

const t = suite('scenario/streams/late-values');
let topology: TestTopology;

interface Sum {
  readonly start: string;
  readonly sum: number;
  readonly partial?: true;
}

async function run(...handlers: readonly PipelineDefinition[]): Promise<void> {
  await topology?.close();
  topology = await testTopology({ handlers });
}

/** Each by itself, so that time moves between them. */
async function send(...values: readonly (readonly [second: number, key: string, value: number])[]): Promise<void> {
  for (const [second, key, value] of values) await topology.publish(numbers, at(second, key, value));
}

const lineOf = ({ start, sum, partial }: Sum): string =>
  `${(Date.parse(start) - START_MS) / 1000}: ${sum}${partial ? ' partial' : ''}`;
const history = async (key: string) => (await topology.historyOf<Sum>('sums', key)).map(lineOf);
const latest = async (key: string) => lineOf((await topology.stateOf('sums', key)) as Sum);
const stepOf = (name: string) => topology.status().pipelines[0]?.steps?.find((step) => step.name === name);
const lateCount = (): number => topology.events('late').length;
const input = (from: From) => from(numbers, { discarded: 'late' });
const sums = (from: From, options = {}) => input(from).window(TEN_SECONDS, options).aggregate(SUM);

t.after.each(() => topology?.close());

t('a value that is 30 ms out of order counts, and its result looks like any other', async () => {
  await run(definePipeline('sums', (from) => sums(from).keep()));
  await send([5, 'a', 1], [10.02, 'b', 1]);
  const before = (await topology.stateOf('sums', 'a')) as Sum;
  await send([9.99, 'a', 2]);
  assert.equal([await topology.stateOf('sums', 'a'), lateCount()], [{ ...before, sum: 3 }, 0]);
});

t("without a history, a key's latest window takes values for ever, and earlier ones raise nothing", async () => {
  await run(definePipeline('sums', (from) => sums(from).keep()));
  await send([5, 'a', 1], [15, 'a', 2], [9000, 'b', 1], [16, 'a', 4], [6, 'a', 8]);
  assert.is(await latest('a'), '10: 6');
  await send([25, 'a', 16], [17, 'a', 32], [3, 'c', 64]);
  assert.equal([await latest('a'), await latest('c'), lateCount()], ['20: 16', '0: 64', 0]);
});

t("a history takes values for historyMs, and then only for a key's latest window", async () => {
  await run(definePipeline('sums', (from) => sums(from).keep({ historyMs: 60_000 })));
  await send([5, 'a', 1], [5, 'b', 1], [35, 'a', 2], [50, 'c', 1], [6, 'a', 4], [15, 'a', 8]);
  assert.equal(await history('a'), ['0: 5', '10: 8', '30: 2']);
  await send([85, 'c', 1], [7, 'a', 16], [36, 'a', 32], [7, 'b', 64]);
  assert.equal([await history('a'), await latest('a')], [['30: 34'], '30: 34']);
  assert.equal([await history('b'), await latest('b'), lateCount()], [[], '0: 65', 0]);
});

t('with ttlMs, the state of a window ends with its value', async () => {
  await run(definePipeline('sums', (from) => sums(from).keep({ ttlMs: 60_000 })));
  await send([5, 'b', 1], [100, 'b', 1], [110, 'b', 1]);
  const entries = stepOf('window')?.state?.entries;
  await send([111, 'a', 1], [150, 'b', 1], [112, 'a', 2]);
  assert.is(await latest('a'), '110: 3');
  await send([200, 'b', 1], [210, 'b', 1], [113, 'a', 4]);
  assert.equal([await topology.stateOf('sums', 'a'), lateCount()], [undefined, 0]);
  assert.type(entries, 'number');
  assert.is(stepOf('window')?.state?.entries, entries);
});

t('an explicit lateMs wins, and a window that also writes to a topic takes no late value', async () => {
  const both = (from: From, results = sums(from)) => [results.keep(), results.to('out')];
  for (const steps of [(from: From) => [sums(from, { lateMs: 0 }).keep()], (from: From) => both(from)]) {
    await run(definePipeline('sums', steps));
    await send([5, 'a', 1], [15, 'a', 2], [6, 'a', 4]);
    assert.equal([await latest('a'), lateCount()], ['0: 1', 1]);
  }
});

t('behind a filter, a table may hold an earlier window, whose late value is set aside and marks it', async () => {
  const large = (from: From) => sums(from).filter(({ sum }) => sum > 5);
  await run(definePipeline('sums', (from) => large(from).keep()));
  await send([5, 'a', 9], [15, 'a', 1], [25, 'b', 1], [6, 'a', 4]);
  assert.equal([await latest('a'), lateCount()], ['0: 9 partial', 1]);
  await send([16, 'a', 8]);
  assert.equal([await latest('a'), lateCount()], ['10: 9', 1]);
});

t('a value outside a sliding window raises nothing if only a table gets the results', async () => {
  const recent = (from: From) =>
    input(from)
      .window({ sliding: { sizeMs: 10_000 } })
      .aggregate(SUM);
  const counts = [];
  const filtered = (deletes: boolean) => (from: From) =>
    recent(from)
      .filter(() => true, { deletes })
      .keep();
  const [kept, emitted] = [(from: From) => recent(from).keep(), (from: From) => recent(from).to('out')];
  for (const steps of [kept, filtered(true), filtered(false), emitted]) {
    await run(definePipeline('sums', steps));
    await send([30, 'a', 1], [5, 'a', 2]);
    counts.push(lateCount());
  }
  assert.equal(counts, [0, 0, 1, 1]);
});

t('a value for more closed windows than a commit holds is late, and still counts in other branches', async () => {
  const both = (from: From, values = input(from)) => [
    values.window(TEN_SECONDS).aggregate(SUM).keep(),
    values
      .window({ hopping: { sizeMs: 5_000_000, everyMs: 1000 } })
      .aggregate(SUM)
      .keep({ name: 'hops', historyMs: 1e8 }),
  ];
  await run(definePipeline('sums', (from) => both(from)));
  await send([9000, 'b', 1], [5, 'a', 2], [8990, 'c', 4]);
  assert.equal([await latest('a'), await topology.historyOf('sums/hops', 'a'), lateCount()], ['0: 2', [], 1]);
  assert.is((await topology.historyOf('sums/hops', 'c')).length, 10);
});

const DAY_MS = 86_400_000;
const USERS = { ...SUM, users: { by: 'distinct', of: (value: number) => `user-${value}` } } as const;
const MANY = Array.from({ length: 40 }, (_, value) => at(5, 'a', value));

for (const options of [{}, { historyMs: DAY_MS }])
  t(
    `members last as long as their input's events, and then a late value marks the result: ${Object.keys(options)}`,
    async () => {
      const windows = (from: From) => from(numbers).window(TEN_SECONDS).aggregate(USERS).keep(options);
      await topology?.close();
      const topics = { numbers: { retentionMs: 7 * DAY_MS } };
      topology = await testTopology({ handlers: [definePipeline('sums', windows)], topics });
      await topology.publish(numbers, [...MANY, at(15, 'b', 1)]);
      await topology.advance(6 * DAY_MS);
      await send([6, 'a', 39], [6, 'a', 40]);
      assert.equal(
        [await latest('a'), ((await topology.stateOf('sums', 'a')) as { users: number }).users],
        ['0: 859', 41],
      );
      assert.ok((stepOf('window')?.state?.entries ?? 0) > 41);
      await topology.advance(DAY_MS + 2000);
      assert.ok((stepOf('window')?.state?.entries ?? Infinity) < 10);
      await send([6, 'a', 41], [6, 'c', 1]);
      assert.equal([await latest('a'), await latest('c')], ['0: 859 partial', '0: 1']);
      assert.match(JSON.stringify(await topology.deadLetters('sums')), /the state of its closed window is gone/);
    },
  );

for (const [settings, afterMs] of [
  [{ cleanup: 'compact' }, DAY_MS],
  [{ retentionBytes: 8192 }, 600_000],
] as const)
  t(
    `members also leave an input with ${Object.values(settings)[0] === 'compact' ? 'compaction' : 'retentionBytes'}`,
    async () => {
      const windows = (from: From) => from(numbers).window(TEN_SECONDS).aggregate(USERS).keep();
      await topology?.close();
      const topics = { numbers: { ...settings, partitions: 1 } };
      const propagator = { use: 'log', options: { segmentBytes: 4096 } };
      topology = await testTopology({ handlers: [definePipeline('sums', windows)], topics, propagator });
      await topology.publish(numbers, [...MANY, at(15, 'b', 1)]);
      await topology.advance(5000);
      assert.ok((stepOf('window')?.state?.entries ?? 0) > 40);
      await topology.publish(numbers, Array(300).fill(at(15, 'b', 1)));
      await topology.advance(afterMs);
      assert.ok((stepOf('window')?.state?.entries ?? Infinity) < 10);
      await send([6, 'a', 41]);
      assert.equal(await latest('a'), '0: 780 partial');
    },
  );

t('a late value reads and writes as much with a history of 500 windows as with one of five', async () => {
  const costs = [];
  for (const windows of [5, 500]) {
    await run(
      definePipeline('sums', (from) => input(from).window(TEN_SECONDS).aggregate(USERS).keep({ historyMs: DAY_MS })),
    );
    await topology.publish(
      numbers,
      Array.from({ length: windows }, (_, index) => at(10 * index, 'a', 1)),
    );
    costs.push(await countCalls(StateTable.prototype, ['get', 'range', 'put', 'change'], () => send([15, 'a', 2])));
    assert.is((await history('a'))[1], '10: 3');
  }
  assert.equal(costs[1], costs[0]);
  // The window, the version of its result in the history, and the record of the times that the input has had.
  assert.equal([costs[0]?.change, costs[0]?.range], [3, 0]);
});

const RULES = {
  ...SUM,
  values: { by: 'distinct', of: (value: number) => value },
  top: { by: 'top', of: (value: number) => value, max: 3 },
  median: { by: 'percentile', of: (value: number) => value, p: 50 },
} as const;
const HOPPING = { hopping: { sizeMs: 100_000, everyMs: 30_000 } };
const TUMBLING = { tumbling: { sizeMs: 100_000 } };

function allTables(from: From) {
  const values = input(from);
  return [{}, { historyMs: 300_000 }].flatMap((options, index) => [
    values
      .window(TUMBLING)
      .aggregate(RULES)
      .keep({ ...options, name: `closed${index}` }),
    values
      .window(TUMBLING, { early: true })
      .aggregate(RULES)
      .keep({ ...options, name: `early${index}` }),
    values
      .window(HOPPING)
      .aggregate(SUM)
      .keep({ ...options, name: `panes${index}` }),
    values
      .window(HOPPING)
      .aggregate(RULES)
      .map(({ top }) => top)
      .keep({ ...options, name: `hops${index}` }),
  ]);
}

t('shuffled values give the tables and histories that sorted ones give', async () => {
  const random = new Prng(7);
  // Key k ends after k * 200 seconds, so the latest window of some has left the history.
  const values = Array.from({ length: 900 }, (_, index) => {
    const key = 1 + (index % 4);
    return at(random.below(key * 200), String(key), random.below(40));
  });
  const tablesAfter = async (events: typeof values) => {
    await run(definePipeline('sums', allTables));
    for (let from = 0; from < events.length; from += 100)
      await topology.publish(numbers, events.slice(from, from + 100));
    const found: unknown[] = [];
    for (const name of ['closed', 'early', 'panes', 'hops'])
      for (const key of ['1', '2', '3', '4'])
        found.push(
          await topology.stateOf(`sums/${name}0`, key),
          await topology.stateOf(`sums/${name}1`, key),
          await topology.historyOf(`sums/${name}1`, key),
        );
    assert.is(lateCount(), 0);
    return found;
  };
  const sorted = await tablesAfter(values.toSorted((a, b) => String(a.time).localeCompare(String(b.time))));
  assert.not(sorted.includes(undefined));
  assert.equal(await tablesAfter(values), sorted);
});

t('a thousand windows that close amid events reach their history, and none is stored as waiting', async () => {
  await run(definePipeline('sums', (from) => sums(from).keep({ historyMs: 60_000 })));
  const round = (second: number) => Array.from({ length: 1000 }, (_, key) => at(second, `key ${key}`, 1));
  await topology.publish(numbers, [...round(5), ...round(15), ...round(25)]);
  const names = topology.events('sums.state').flatMap(({ event }) => readStateEvent(event)?.key.split('\0')[1] ?? []);
  assert.equal([await history('key 999'), names.filter((name) => name.startsWith('w')).length], [['0: 1', '10: 1'], 0]);
});

t.run();
