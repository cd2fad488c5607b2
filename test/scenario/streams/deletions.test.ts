/** A row that leaves one table leaves the next, whatever steps lie in between. Otherwise the stream is refused. */

import { defineTable } from '../../../core/hooks/index.ts';
import { propertiesOf } from '../../../core/kit/properties.ts';
import { definePipeline, type From, type Stream } from '../../../plugins/streams/index.ts';
import { defineApp } from '../../../runtime/app/index.ts';
import { type TestTopology, testTopology } from '../../../runtime/app/testing.ts';
import { assert, suite } from '../../support/suite.ts';
import { unchecked } from '../../support/unchecked.ts';
import { Site, valuesOf } from './backfill-support.ts';
import { at, SUM, TEN_SECONDS, timeAt, topicOf } from './support.ts';

const t = suite('scenario/streams/deletions', { timeoutMs: 60_000 });
const site = new Site();
let kit: TestTopology;

type Build = (from: From) => unknown;
type Numbers = Stream<number>;
type Events = readonly ReturnType<typeof at<number | null>>[];

const DELETES = { deletes: true };
const TOMBSTONES = { tombstones: true };
const COUNT = { count: { by: 'count' } } as const;
const isSmall = (value: number): boolean => value < 5;
const define = (build: Build) => definePipeline('p', (from) => void build(from));
const rowsIn = (from: From, topic = 'rows', options = {}): Numbers => unchecked(from(topic, options));
const counted = <Kept>(rows: Stream<unknown, Kept>) =>
  rows
    .groupBy(() => 'all', { name: 'all' })
    .aggregate(COUNT)
    .map(({ count }) => count);
const written = (topic = 'out') => kit.events(topic).map(({ event }) => [event.partitionkey, event.data]);

async function run(build: Build, events: Events = []): Promise<void> {
  await kit?.close();
  kit = await testTopology({ handlers: [define(build)], topics: { rows: { partitions: 1 }, out: { partitions: 1 } } });
  await kit.publish('rows', events);
}

async function tableOf(name = 'p'): Promise<object> {
  assert.equal(kit.deadLetters(), []);
  return await valuesOf(kit, name);
}

t.after.each(async () => {
  await kit?.close();
  await site.close();
});
t.after(() => site.directory.remove());

/** Each gives the numbers that it gets, and would make one of a null. */
const BETWEEN: Readonly<Record<string, (rows: Numbers, from: From) => Numbers>> = {
  map: (rows) => rows.map((value) => value ?? 0),
  mapAsync: (rows) => rows.mapAsync(async (value) => value ?? 0),
  'two mapAsync': (rows) => rows.mapAsync(async (value) => [value]).mapAsync(async ([value]) => value ?? 0),
  tap: (rows) => rows.tap(() => {}),
  dedupe: (rows) => rows.dedupe(),
  'dedupe with by': (rows) => rows.dedupe({ by: (value) => value === null }).map(Number),
  merge: (rows, from) => rows.merge(rowsIn(from, 'others')),
  lookup: (rows, from) => rows.lookup(from('others')).map(({ left }) => left ?? 0),
  combineLatest: (rows, from) => rows.combineLatest(from('others')).map(({ left }) => left ?? 0),
};

for (const [name, between] of Object.entries(BETWEEN))
  for (const [how, last] of [
    ['a filter drops', 9],
    ['null deletes', null],
  ] as const)
    for (const isShared of [false, true])
      t(
        `a row that ${how} leaves each table behind ${name}${isShared ? ', which a topic reads too' : ''}`,
        async () => {
          const build = (from: From) => {
            const rows = between(last === null ? rowsIn(from) : rowsIn(from).filter(isSmall, DELETES), from);
            counted(rows.keep().to('out', TOMBSTONES)).keep({ name: 'count' });
            if (isShared) rows.to('events');
          };
          await run(build, [at(0, 'a', 1), at(1, 'b', 2), at(2, 'a', last)]);
          assert.equal([await tableOf(), await tableOf('p/count')], [{ b: 2 }, { all: 1 }]);
          assert.equal(written(), [
            ['a', 1],
            ['b', 2],
            ['a', undefined],
          ]);
          // A step that takes events gets a null as it always has, and no dropped value.
          const hasThird = last === null || name === 'combineLatest';
          if (isShared) assert.is(written('events').length, hasThird ? 3 : 2);
        },
      );

t('a deletion waits among the values of a lookup, also through a restart', async () => {
  const definition = define((from) =>
    rowsIn(from, 'numbers', { outOfOrderMs: 60_000 })
      .filter(isSmall, DELETES)
      .lookup(from('others'))
      .map(({ left }) => left)
      .to('out', TOMBSTONES),
  );
  const before = await site.deploy(definition);
  await before.publish('numbers', [at(1, 'a', 9), at(0, 'a', 1), at(3, 'a', null), at(2, 'a', 2)]);
  await before.catchUp('p');
  const app = await site.deploy(definition);
  await app.advanceTime('p', timeAt(10));
  await app.catchUp('p');
  const events = await Array.fromAsync(app.read('out'));
  assert.equal(
    events.map(({ data }) => data),
    [1, undefined, 2, undefined],
  );
});

t('a deletion passes mapAsync in a reprocess that puts its events in order', async () => {
  const build = (from: From) =>
    counted(
      rowsIn(from, 'numbers')
        .filter(isSmall, DELETES)
        .mapAsync(async (value) => value),
    ).keep();
  const app = await site.deploy(define(build));
  await app.publish('numbers', [at(0, 'a', 1), at(1, 'b', 2), at(2, 'c', 3), at(3, 'a', 9), at(4, 'b', null)]);
  await app.catchUp('p');
  await app.reprocess('p', { countLate: true });
  await app.catchUp('p');
  assert.equal(await valuesOf(app, 'p'), { all: 1 });
});

for (const isReprocessed of [false, true])
  t(`a null from mapAsync is like one from map${isReprocessed ? ', in a reprocess' : ''}`, async () => {
    const build = (from: From) => {
      const found = rowsIn(from, 'numbers').mapAsync(async (value) => (isSmall(value) ? value : null));
      found.filter((value) => value !== null, { deletes: false }).keep({ name: 'ignored' });
      found.map((value, _) => value ?? 0).keep({ name: 'deleted' });
      // Only with state does a reprocess put the events in order.
      found.dedupe().keep();
    };
    const app = await site.deploy(define(build));
    await app.publish('numbers', [at(0, 'a', 1), at(1, 'b', 2), at(2, 'a', 9)]);
    await app.catchUp('p');
    if (isReprocessed) await app.reprocess('p', { countLate: true });
    await app.catchUp('p');
    assert.equal([await valuesOf(app, 'p/ignored'), await valuesOf(app, 'p/deleted')], [{ a: 1, b: 2 }, { b: 2 }]);
  });

t('a row that leaves shows as a deletion while it waits in lookup', async () => {
  const build = (from: From) => {
    const pairs = rowsIn(from, 'numbers', { outOfOrderMs: 60_000 }).filter(isSmall, DELETES).lookup(from('others'));
    pairs.keep().to('out');
  };
  await using app = defineApp({ handlers: [define(build)], cwd: site.directory.path, config: {}, log() {} });
  await app.publish('numbers', [at(0, 'a', 1), at(1, 'a', 9), at(2, 'a', null)]);
  await app.catchUp('p');
  const headers = { origin: 'http://app', 'content-type': 'application/json' };
  const body = JSON.stringify({ pipeline: 'p', key: 'a' });
  const page = app.page({ base: '/', authorize: () => true });
  const held = await (await page(new Request('http://app/api/keys.held', { method: 'POST', headers, body }))).text();
  assert.not.match(held, 'leaves');
  assert.equal(held.match(/waiting \w+/g), ['waiting value', 'waiting deletion', 'waiting deletion']);
});

t('the dead letter of a row that leaves has its last value, and the redrive removes the row', async () => {
  let isBroken = true;
  const build = (from: From) => {
    const pairs = rowsIn(from).lookup(from('others')).keep();
    pairs.map(({ left }) => (left === null && isBroken ? assert.unreachable('broken') : left)).to('out');
  };
  await run(build, [at(0, 'a', 1), at(1, 'b', 2), at(2, 'a', null)]);
  assert.equal(
    kit.deadLetters().map(({ event }) => propertiesOf(event).data),
    [null],
  );
  isBroken = false;
  await kit.redrive('p');
  assert.equal(await valuesOf(kit, 'p'), { b: { left: 2, right: null } });
});

t('a row that leaves, and is older than the history of a lookup, is discarded with its last value', async () => {
  const build = (from: From) =>
    rowsIn(from, 'rows', { discarded: 'late' })
      .lookup(from('others', { discarded: 'late' }), { historyMs: 1000 })
      .keep()
      .to('out');
  await run(build);
  await kit.publish('others', [at(10, 'a', 1), at(20, 'a', 2), at(30, 'a', 3)]);
  await kit.publish('rows', [at(40, 'a', 1), at(11, 'a', null)]);
  assert.equal(written('late'), [['a', null]]);
});

t('an event without data is still a value for a function that takes its context, and for a window', async () => {
  await run((from) => {
    const pings = from('rows');
    pings.map((_, { time }) => time % 10_000).keep();
    pings
      .map((value) => [value])
      .window(TEN_SECONDS, { early: true })
      .aggregate(COUNT)
      .map(({ count }) => count)
      .keep({ name: 'count' });
  });
  await kit.publish('rows', [{ type: 'ping', partitionkey: 'a', time: timeAt(1) }, at(2, 'b', 1), at(3, 'b', null)]);
  assert.equal([await tableOf(), await tableOf('p/count')], [{ a: 1000 }, { a: 1, b: 2 }]);
});

t('a filter that does not delete can still ignore a null', async () => {
  const build = (from: From) =>
    from('rows')
      .filter((value) => value !== null, { deletes: false })
      .keep();
  await run(build, [at(0, 'a', 1), at(1, 'a', null)]);
  assert.equal(await tableOf(), { a: 1 });
});

t('a tombstone passes a schema that rejects it, if no function gets it', async () => {
  const typed = topicOf<number>('rows', (value) => typeof value === 'number');
  await run((from) => counted(from(typed).filter(isSmall, DELETES).map(String)).keep(), [at(0, 'a', 1)]);
  await kit.publish('rows', { type: 'value', partitionkey: 'a', time: timeAt(1) });
  assert.equal(await tableOf(), { all: 0 });
});

t('a dropped value that comes twice does not delete a newer row behind dedupe', async () => {
  await run((from) => rowsIn(from).filter(isSmall, DELETES).dedupe().keep());
  await kit.publish('rows', [{ ...at(0, 'a', 9), id: 'one' }, at(1, 'a', 1), { ...at(2, 'a', 9), id: 'one' }]);
  assert.equal(await tableOf(), { a: 1 });
});

t('behind merge, a row moves from one branch to the other, and leaves if neither takes it', async () => {
  const build = (from: From) => {
    const rows = rowsIn(from);
    const medium = rows.filter((value) => value >= 5 && value < 10, DELETES).map((value) => -value);
    rows.filter(isSmall, DELETES).merge(medium).keep();
  };
  await run(build, [at(0, 'a', 1), at(1, 'b', 6), at(2, 'c', 1), at(3, 'a', 7), at(4, 'b', 2), at(5, 'c', 20)]);
  assert.equal(await tableOf(), { a: -7, b: 2 });
});

function ordersOf<Item>(items: readonly Item[]): readonly Item[][] {
  if (items.length === 0) return [[]];
  return items.flatMap((first, at) => ordersOf(items.toSpliced(at, 1)).map((rest) => [first, ...rest]));
}

t('behind merge, a filter removes only the row of its own branch, in any order of arrival', async () => {
  await run((from) => rowsIn(from).filter(isSmall, DELETES).merge(from('others')).keep());
  const expected: Record<string, number> = {};
  // The other branch writes before the row, between the row and its deletion, or after both.
  for (const second of [0, 2, 4]) {
    const steps = [
      ['rows', 1, 1],
      ['rows', 3, 9],
      ['others', second, 7],
    ] as const;
    for (const [index, order] of ordersOf(steps).entries()) {
      for (const [topic, time, value] of order) await kit.publish(topic, at(time, `${second}-${index}`, value));
      if (second > 0) expected[`${second}-${index}`] = 7;
    }
  }
  assert.equal(await tableOf(), expected);
});

t('combineLatest clears the side of a dropped value, and emits nothing for a key that has never passed', async () => {
  await run((from) => rowsIn(from).filter(isSmall, DELETES).combineLatest(from('others')).to('out').keep());
  await kit.publish('others', at(0, 'a', 'note'));
  await kit.publish('rows', [at(1, 'a', 1), at(2, 'a', 9), at(3, 'b', 9)]);
  assert.equal([await tableOf(), written().length], [{ a: { left: null, right: 'note' } }, 3]);
});

const TOTALS = {
  group: (rows: Numbers) => rows.groupBy((value) => value).aggregate(COUNT),
  'sliding window': (rows: Numbers) =>
    rows
      .keyBy((value) => value)
      .window({ sliding: { sizeMs: 1500 } })
      .aggregate(COUNT),
};

for (const [name, totals] of Object.entries(TOTALS))
  t(`an emptied ${name} is no row of a later group, but keep and to get its zero`, async () => {
    const build = (from: From) => {
      const counts = totals(rowsIn(from)).map(({ count }) => count);
      counted(counts.keep().to('out', TOMBSTONES)).keep({ name: 'count' });
      const renamed = counts.lookup(from('others')).keyBy((_, { key }) => `group ${key}`);
      renamed
        .groupBy(() => 'all')
        .aggregate(COUNT)
        .keep({ name: 'renamed' });
    };
    await run(build, [at(0, 'a', 1), at(2, 'a', 2)]);
    await kit.advanceTime('p', timeAt(3));
    assert.equal([await tableOf(), await tableOf('p/count')], [{ 1: 0, 2: 1 }, { all: 1 }]);
    assert.equal([await tableOf('p/renamed'), written()[1]], [{ all: { key: 'all', count: 1 } }, ['1', 0]]);
  });

t('a row that keep forgets leaves the groups and topics chained to it, and no other table', async () => {
  const build = (from: From) => {
    const rows = rowsIn(from);
    const recent = rows.keep({ ttlMs: 10_000 });
    counted(recent.to('out', TOMBSTONES).map(String)).keep({ name: 'count' });
    recent.keep({ name: 'ever' });
    rows
      .groupBy(() => 'all')
      .aggregate(SUM)
      .keep({ name: 'sum' });
  };
  await run(build, [at(0, 'a', 1), at(1, 'b', 2), at(8, 'b', 3), at(12, 'c', 4)]);
  assert.equal(
    [await tableOf(), await tableOf('p/count'), written().at(-1)],
    [{ b: 3, c: 4 }, { all: 2 }, ['a', undefined]],
  );
  assert.equal(
    [await tableOf('p/ever'), await tableOf('p/sum')],
    [{ a: 1, b: 3, c: 4 }, { all: { key: 'all', sum: 8 } }],
  );
  await kit.publish('rows', at(5, 'a', 1));
  assert.equal([await tableOf(), await tableOf('p/count')], [{ a: 1, b: 3, c: 4 }, { all: 3 }]);
});

t("a window's dropped result is no tombstone, and behind a lookup, its key gets the window before", async () => {
  const build = (from: From) =>
    rowsIn(from)
      .window(TEN_SECONDS, { early: true })
      .aggregate(SUM)
      .map(({ sum }) => sum)
      .filter(isSmall)
      .to('out', TOMBSTONES)
      .lookup(from('others'))
      .map(({ left }) => left)
      .keep();
  await run(build, [at(0, 'a', 1), at(10, 'a', 2), at(11, 'a', 9), at(12, 'b', 2), at(13, 'b', 9)]);
  await kit.advanceTime('p', timeAt(30));
  assert.equal([await tableOf(), written().filter(([, value]) => value === undefined)], [{ a: 1 }, []]);
});

const small = (from: From) => rowsIn(from).filter(isSmall, DELETES);
const ASKS = /step filter has to say whether/;
const REFUSED: Readonly<Record<string, readonly [RegExp, Build]>> = {
  'keyBy behind a filter that deletes': [
    /stay in step keep, because step keyBy/,
    (from) => small(from).keyBy(String).keep(),
  ],
  'flatMap behind it': [
    /stay in step to, because step flatMap.* Move the filter/,
    (from) =>
      small(from)
        .flatMap((value) => [value])
        .to('out', TOMBSTONES),
  ],
  'keyBy behind a keep that forgets': [
    /keep forgets .* stay in step all, because step keyBy/,
    (from) => counted(from('rows').keep({ name: 'recent', ttlMs: 1 }).keyBy(String)).keep(),
  ],
  'an undecided filter before lookup and groupBy': [
    ASKS,
    (from) => counted(from('a').filter(Boolean).lookup(from('b'))).keep(),
  ],
  'an undecided filter before tombstones': [ASKS, (from) => from('a').filter(Boolean).to('out', TOMBSTONES)],
};

for (const [what, [message, build]] of Object.entries(REFUSED))
  t(`${what} is refused`, () => void assert.throws(() => define(build), message));

t('a deletion ends at a window, and that of a default at keyBy', () => {
  define((from) => small(from).keyBy(String).window(TEN_SECONDS).aggregate(SUM).keep());
  define((from) => counted(rowsIn(from)).filter(isSmall).keyBy(String).keep());
});

const FOR_SQL: Readonly<Record<string, Build>> = {
  'a median of groups': (from) =>
    rowsIn(from, 'my-rows')
      .groupBy(String)
      .aggregate(unchecked<typeof COUNT>({ median: { by: 'percentile', of: Number, p: 50 } })),
  'a list of groups': (from) =>
    rowsIn(from)
      .groupBy(String)
      .aggregate(unchecked<typeof COUNT>({ all: { by: 'collect', of: Number } })),
  'a reduce of groups': (from) => unchecked<{ reduce(): void }>(rowsIn(from).groupBy(String)).reduce(),
  'rows by another key': (from) => small(from).keyBy(String).keep(),
  'a join that follows both sides': (from) => small(from).keyBy(String).combineLatest(from('owners')).keep(),
};

for (const [what, build] of Object.entries(FOR_SQL))
  t(`the refusal of ${what} shows tables and a query that work`, async () => {
    const message = await Promise.try(() => define(build)).then(String, String);
    const tables = Array.from(message.matchAll(/defineTable\('.*? \} \}\)/g), ([code]) =>
      new Function('defineTable', `return ${code}`)(defineTable),
    );
    const [, sql = ''] = /app\.query\('(.*)'\)$/.exec(message) ?? [];
    kit = await testTopology({ tables });
    for (const [, topic = ''] of message.matchAll(/'([\w-]+)', (?:\{ )?rows:/g))
      await kit.publish(topic, at(0, 'a', { team: 'a', amount: 1, owner: 'a', status: 'a', name: 'a' }));
    assert.is((await kit.query(sql, sql.includes('?') ? ['a'] : [])).length, 1);
  });

t.run();
