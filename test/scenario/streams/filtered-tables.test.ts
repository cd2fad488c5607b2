/** A row that stops matching a `filter` leaves its tables, as with WHERE and HAVING in SQL. */

import { writeFileSync } from 'node:fs';
import { definePipeline, type From, type PipelineDefinition } from '../../../plugins/streams/index.ts';
import { startTestEnsemble, type TestTopology, testTopology } from '../../../runtime/app/testing.ts';
import { moduleUrl } from '../../../runtime/kit/own-files.ts';
import { assert, suite } from '../../support/suite.ts';
import { afterCall, Site, valuesOf } from './backfill-support.ts';
import { add, at, numbers, SUM, TEN_SECONDS, timeAt } from './support.ts';

const t = suite('scenario/streams/filtered-tables', { timeoutMs: 60_000 });
const site = new Site();
let topology: TestTopology | undefined;

const DELETES = { deletes: true };
const HISTORY = { historyMs: 1_000_000 };
const isSmall = (value: number): boolean => value < 5;
const hasSmallSum = ({ sum }: { sum: number }): boolean => sum < 5;
const sumIn = ({ sum }: { sum: number }): number => sum;

type Events = readonly ReturnType<typeof at<number>>[];

async function run(build: (from: From) => unknown): Promise<TestTopology> {
  await topology?.close();
  const definition = definePipeline('p', (from) => void build(from));
  topology = await testTopology({ handlers: [definition], topics: { numbers: { partitions: 1 } } });
  return topology;
}

/** One commit for each event has to give the same as one for all. */
async function expectTable(build: (from: From) => unknown, events: Events, expected: object, history?: unknown[]) {
  for (const batches of [events.map((event) => [event]), [events]]) {
    const kit = await run(build);
    for (const batch of batches) await kit.publish(numbers, batch);
    assert.equal([await valuesOf(kit, 'p'), kit.deadLetters()], [expected, []]);
    if (history !== undefined) assert.equal(await kit.historyOf('p', 'a'), history);
  }
}

t.after.each(async () => {
  await topology?.close();
  await site.close();
});
t.after(() => site.directory.remove());

const CHANGES = [at(0, 'a', 1), at(1, 'b', 2), at(2, 'a', 9)];

t('with deletes, a dropped value leaves keep, and an older one does not bring its key back', async () => {
  const events = [...CHANGES, at(1, 'a', 3), at(0, 'b', 9), { type: 'value', data: 9 }];
  await expectTable((from) => from(numbers).filter(isSmall, DELETES).keep(), events, { b: 2 });
});

t('without deletes, keep holds the last matching value of a topic that is not compacted', async () => {
  await expectTable((from) => from(numbers).filter(isSmall).keep(), CHANGES, { a: 1, b: 2 });
});

t('a dropped row leaves its group, and no function and no topic gets it on the way', async () => {
  const seen = new Set<unknown>();
  const build = (from: From) =>
    from(numbers)
      .filter(isSmall, DELETES)
      .map((value) => value.toFixed())
      .tap((value) => seen.add(value))
      .to('out')
      .filter((value) => value.length > 0, { deletes: false })
      .groupBy(() => 'all')
      .aggregate({ sum: { by: 'sum', of: Number } })
      .map(sumIn)
      .keep();
  await expectTable(build, CHANGES, { all: 2 });
  assert.equal([[...seen], topology?.events('out').length], [['1', '2'], 2]);
});

t('a dropped row leaves a lookup from its time on, and a dropped value of the other side deletes none', async () => {
  const kit = await run((from) =>
    from('asks')
      .filter((ask) => ask !== 'no', DELETES)
      .lookup(from(numbers).filter(isSmall, DELETES))
      .map(({ right }) => right)
      .to('out'),
  );
  await kit.publish(numbers, [at(0, 'a', 1), at(10, 'a', 9)]);
  await kit.publish('asks', [at(1, 'a', 'no'), at(2, 'a', 'yes'), at(11, 'a', 'yes')]);
  assert.equal(
    kit.events('out').map(({ event }) => event.data),
    [1, null],
  );
});

const TOTALS = {
  groupBy: (from: From) =>
    from(numbers)
      .groupBy((_, { key }) => key)
      .aggregate(SUM),
  combineLatest: (from: From) =>
    from(numbers)
      .combineLatest(from('other'))
      .map(({ left }) => ({ sum: left ?? 0 })),
  'a sliding window': (from: From) =>
    from(numbers)
      .window({ sliding: { sizeMs: 10_000 } })
      .aggregate(SUM),
  'a fixed window': (from: From) => from(numbers).window(TEN_SECONDS, { early: true }).aggregate(SUM),
  'a session': (from: From) =>
    from(numbers)
      .window({ session: { gapMs: 5000 } }, { early: true })
      .aggregate(SUM),
};

for (const [name, totals] of Object.entries(TOTALS)) {
  t(`after ${name}, a filter deletes unless you say otherwise`, async () => {
    const table = (options?: { deletes: false }) => (from: From) =>
      totals(from)
        .map(({ sum }) => sum)
        .filter(isSmall, options)
        .keep();
    await expectTable(table(), CHANGES, { b: 2 });
    await expectTable(table({ deletes: false }), CHANGES, { a: 1, b: 2 });
  });
}

for (const name of ['a fixed window', 'a session'] as const) {
  t(`a dropped result of ${name} removes no other window's result`, async () => {
    const small = (from: From) => TOTALS[name](from).map(sumIn).filter(isSmall).keep(HISTORY);
    await expectTable(small, [at(0, 'a', 1), at(1, 'a', 9), at(20, 'a', 2), at(40, 'a', 9)], { a: 2 }, [2]);
    const final = (from: From) =>
      TOTALS[name](from)
        .filter(({ final }) => final)
        .map(sumIn)
        .keep();
    await expectTable(final, [at(0, 'a', 1), at(20, 'a', 2), at(21, 'a', 3)], { a: 1 });
  });
}

for (const name of ['a fixed window', 'a session'] as const)
  t(`if ${name} stops matching, the key gets the result of its last window that matches`, async () => {
    const small = (from: From) => TOTALS[name](from).map(sumIn).filter(isSmall).keep();
    const events = [at(0, 'a', 1), at(20, 'a', 2), at(40, 'a', 3), at(41, 'a', 9), at(60, 'a', 4), at(61, 'a', 9)];
    await expectTable(small, events, { a: 2 });
  });

t('late values take a filtered table back from window to window, and forth again', async () => {
  const small = (options: object) => (from: From) =>
    from(numbers).window(TEN_SECONDS).aggregate(SUM).map(sumIn).filter(isSmall).keep(options);
  const closed = [at(0, 'a', 1), at(10, 'a', 2), at(20, 'a', 3), at(30, 'a', 4), at(90, 'clock', 0)];
  await expectTable(small({}), [...closed, at(31, 'a', 9)], { a: 3 });
  await expectTable(small({}), [...closed, at(31, 'a', 9), at(32, 'a', -13)], { a: 0 });
  await expectTable(small(HISTORY), [...closed, at(21, 'a', 9), at(31, 'a', 9), at(11, 'a', 9)], { a: 1 }, [1]);
  await expectTable(small(HISTORY), [at(30, 'a', 4), at(90, 'clock', 0), at(31, 'a', 9), at(0, 'a', 1)], { a: 1 }, [1]);
  await expectTable(small({ ttlMs: 55_000 }), [...closed, at(31, 'a', 9)], {});
});

t('a result that comes back after a deploy has changed its window is partial', async () => {
  const table = (rules: typeof SUM) =>
    definePipeline('p', (from) =>
      afterCall(from(numbers)).window(TEN_SECONDS, { early: true }).aggregate(rules).map(sumIn).filter(isSmall).keep(),
    );
  const before = await site.deploy(table(SUM));
  await before.publish(numbers, [at(0, 'a', 1), at(10, 'a', 9)]);
  await before.catchUp('p');
  const withCount = { ...SUM, count: { by: 'count' } } as const;
  const app = await site.deploy(table(withCount));
  await app.publish(numbers, [at(30, 'a', 2), at(31, 'a', 9)]);
  await app.catchUp('p');
  assert.equal([await valuesOf(app, 'p'), await app.countStates('p', { by: 'partial' })], [{ a: 1 }, { true: 1 }]);
});

t('a filtered table remembers two settled results of a key, and none of an expired one', async () => {
  const events = [...Array.from({ length: 50 }, (_, window) => at(10 * window, 'a', 1)), at(900, 'clock', 9)];
  const entriesWith = async (options: object) => {
    const kit = await run((from) => from(numbers).window(TEN_SECONDS).aggregate(SUM).filter(hasSmallSum).keep(options));
    await kit.publish(numbers, events);
    const entries = new Map(kit.events('p.state').map(({ event }) => [event.partitionkey, event.data]));
    return [...entries].filter(([name, value]) => name?.includes('keep:') && value != null).length;
  };
  assert.equal([await entriesWith({}), await entriesWith({ ttlMs: 100_000 })], [2, 0]);
});

t("as a lookup's row, a window's result is removed only by a result of the same window", async () => {
  const kit = await run((from) =>
    from('asks')
      .lookup(TOTALS['a fixed window'](from).filter(hasSmallSum))
      .map(({ right }) => right?.sum ?? null)
      .to('out'),
  );
  await kit.publish(numbers, [at(0, 'a', 1), at(1, 'b', 2), at(2, 'b', 9), at(10, 'a', 9)]);
  await kit.publish('asks', [at(11, 'a', ''), at(12, 'b', '')]);
  assert.equal(
    kit.events('out').map(({ event }) => event.data),
    [1, null],
  );
});

t('a backfill removes the rows that a filter without deletes has left', async () => {
  const table = (deletes: boolean): PipelineDefinition =>
    definePipeline('p', (from) => from(numbers).scan(add, 0).filter(isSmall, { deletes }).keep());
  const before = await site.deploy(table(false));
  await before.publish(numbers, CHANGES);
  await before.catchUp('p');
  assert.equal(await valuesOf(before, 'p'), { a: 1, b: 2 });
  const after = await site.deploy(table(true));
  await after.backfill('p');
  assert.equal(await valuesOf(after, 'p'), { b: 2 });
});

t('on a thread, a dropped result removes its own window, and no other', async () => {
  const file = `${site.directory.path}/small.mjs`;
  writeFileSync(
    file,
    `import { definePipeline } from ${JSON.stringify(moduleUrl('../../../plugins/streams/index.ts', import.meta.url))};
    export default definePipeline('p', (from) => from('numbers').window({ tumbling: { sizeMs: 10_000 } }, { early: true })
      .aggregate({ sum: { by: 'sum', of: Number } }).filter(({ sum }) => sum < 5).map(({ start }) => start).keep(), { threads: 1, file: import.meta.url });`,
  );
  const app = await site.deploy((await import(file)).default);
  for (const event of [at(0, 'a', 1), at(1, 'b', 2), at(2, 'b', 9), at(10, 'a', 9)]) {
    await app.publish(numbers, event);
    await app.catchUp('p');
  }
  assert.equal(await valuesOf(app, 'p'), { a: timeAt(0) });
});

t('before keep, a filter on a compacted topic has to say whether it deletes', async () => {
  const table = (options?: typeof DELETES) =>
    definePipeline('p', (from) => from(numbers).filter(isSmall, options).keep());
  const topics = { numbers: { cleanup: 'compact' } };
  await assert.rejects(site.deploy(table(), { topics }), /compacted topic numbers, so step filter .* deletes: true/);
  await site.deploy(table(DELETES), { topics });
});

t('so it has if only Kafka knows that the topic is compacted, and it then deletes there too', async () => {
  const table = (options?: typeof DELETES) =>
    definePipeline('p', (from) => from(numbers).filter(isSmall, options).keep());
  const broker = await startTestEnsemble({
    replicas: 1,
    topics: { numbers: { configs: { 'cleanup.policy': 'compact' } } },
  });
  const onKafka = { propagator: { use: 'kafka', options: { brokers: broker.kafka.bootstrapServers } }, topics: {} };
  try {
    await assert.rejects(site.deploy(table(), onKafka), /compacted topic numbers, so step filter/);
    const app = await site.deploy(table(DELETES), onKafka);
    await app.publish(numbers, CHANGES);
    await app.catchUp('p');
    assert.equal(await valuesOf(app, 'p'), { b: 2 });
  } finally {
    await site.close();
    await broker.close();
  }
});

t.run();
