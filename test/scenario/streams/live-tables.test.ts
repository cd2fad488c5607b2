/** What against-sql.test.ts cannot say of `tap`, `top`, sliding windows, `groupBy`, `lookup` by a function, and sessions by their start. */

import { definePipeline, type PipelineDefinition, type Stream } from '../../../plugins/streams/index.ts';
import { type App, defineApp } from '../../../runtime/app/index.ts';
import { type TestTopology, testTopology } from '../../../runtime/app/testing.ts';
import { eventually } from '../../support/eventually.ts';
import { assert, suite } from '../../support/suite.ts';
import { makeTemporaryDirectory } from '../../support/temporary-directory.ts';
import { unchecked } from '../../support/unchecked.ts';
import { afterCall } from './backfill-support.ts';
import { at, START_MS, SUM, TEN_SECONDS, timeAt, topicOf } from './support.ts';

const t = suite('scenario/streams/live-tables', { timeoutMs: 120_000 });
let topology: TestTopology;

interface Order {
  readonly shop: string | null;
  readonly cents: number;
}

const [values, orders] = [topicOf<number>('values'), topicOf<Order | null>('orders')];
const ONE_PARTITION = { values: { partitions: 1 }, orders: { partitions: 1 } };
const SLIDING = { sliding: { sizeMs: 10_000 } };
const SESSION = { session: { gapMs: 5000 } };
const COUNT = { count: { by: 'count' } } as const;
const CENTS = { cents: { by: 'sum', of: (order: Order) => order.cents } } as const;
const DAY_MS = 86_400_000;

const same = (value: number): number => value;
const order = (second: number, key: string, shop: string | null, cents: number) => at(second, key, { shop, cents });
const byShop = (stream: Stream<Order | null>) => stream.groupBy(({ shop }) => shop);

async function run(definition: PipelineDefinition): Promise<void> {
  topology = await testTopology({ handlers: [definition], topics: ONE_PARTITION });
}

const runOnValues = (chain: (stream: Stream<number>) => Stream<unknown>) =>
  run(definePipeline('p', (from) => chain(from(values)).to('out')));
const runOnOrders = (chain: (stream: Stream<Order | null>) => Stream<unknown>) =>
  run(definePipeline('p', (from) => chain(from(orders)).to('out')));

/** Each new output as `<second> <key> <value>`. */
function written(): readonly string[] {
  const lines = topology.events('out').map(({ event: { time = '', partitionkey, data } }) => {
    return `${(Date.parse(time) - START_MS) / 1000} ${partitionkey} ${JSON.stringify(data)}`;
  });
  topology.forget();
  return lines;
}

const failures = () => topology.deadLetters().map(({ cause }) => cause.message.replace(/^.*?: /, ''));
const stepOf = (name: string) => topology.status().pipelines[0]?.steps?.find((step) => step.name === name);

t.after.each(() => topology?.close());

t('tap sees each value with its key, and passes it on whatever it returns', async () => {
  const seen: string[] = [];
  await runOnValues((stream) => stream.tap((value, { key }) => seen.push(`${key}${value}`)));
  await topology.publish(values, [at(1, 'a', 7), at(2, 'b', 8)]);
  assert.equal(
    [seen, written()],
    [
      ['a7', 'b8'],
      ['1 a 7', '2 b 8'],
    ],
  );
});

for (const [title, kind] of Object.entries({ tumbling: TEN_SECONDS, sliding: SLIDING })) {
  t(`in a ${title} window, top sorts ties by value, and refuses a huge value`, async () => {
    const top = {
      by: 'top',
      of: ([value]: [unknown, number]) => value,
      weight: ([, weight]: [unknown, number]) => weight,
    } as const;
    await run(
      definePipeline('p', (from) =>
        from(topicOf<[unknown, number]>('values'))
          .window(kind as typeof TEN_SECONDS)
          .aggregate({ top })
          .map(({ top }) => top.map(({ value }) => value))
          .to('out'),
      ),
    );
    const tied = [-2, 9, 10, '', '10', 'a', 'a\0', 'b', { id: 1 }];
    const others = [
      [null, 5],
      ['none', null],
      ['x'.repeat(30_000), 1],
    ];
    await topology.publish(
      'values',
      [...tied.toReversed().map((value) => [value, 1]), ...others].map((one) => at(1, 'a', one)),
    );
    await topology.advanceTime('p', timeAt(10));
    assert.equal(topology.events('out').at(-1)?.event.data, tied);
    assert.match(failures().join('\n'), /^[^\n]*top.of has more than 20000 characters[^\n]*$/);
  });
}

t(
  'a sliding window counts a late value while it is inside, returns to zero, and then stores nothing of its key',
  async () => {
    await runOnValues((stream) =>
      stream
        .window(SLIDING)
        .aggregate(SUM)
        .map(({ sum }) => sum),
    );
    await topology.publish(values, [at(0, 'a', 0.1), at(0, 'a', 1e16), at(10, 'a', 0.2), at(3, 'a', 4), at(0, 'a', 8)]);
    assert.equal(written(), ['0 a 0.1', '0 a 10000000000000000', '10 a 0', '10 a 0.2', '10 a 4.2']);
    assert.equal(stepOf('sliding')?.discarded, { late: 1 });
    await topology.advanceTime('p', timeAt(30));
    assert.equal(written(), ['13 a 0.2', '20 a 0']);
    // Its options, its time and its last number.
    assert.is(stepOf('sliding')?.state?.entries, 3);
  },
);

t('a sliding window falls while no events come, if it has idleMs', async () => {
  const recent = definePipeline('p', (from) =>
    from(values, { idleMs: 1000 })
      .window(SLIDING)
      .aggregate({ ...COUNT, max: { by: 'max', of: same } })
      .keep(),
  );
  await run(recent);
  await topology.publish(values, at(0, 'a', 5));
  assert.equal(await topology.stateOf(recent, 'a'), { key: 'a', start: timeAt(-10), end: timeAt(0), count: 1, max: 5 });
  await topology.advance(12_000);
  assert.equal(await topology.stateOf(recent, 'a'), {
    key: 'a',
    start: timeAt(0),
    end: timeAt(10),
    count: 0,
    max: null,
  });
});

t('more values than a transaction holds leave a sliding window at one instant, with one result', async () => {
  await runOnValues((stream) =>
    stream
      .window(SLIDING)
      .aggregate({ all: { by: 'distinct', of: same } })
      .filter(({ all }) => all % 2500 === 0)
      .map(({ all }) => all),
  );
  await topology.publish(
    values,
    Array.from({ length: 2500 }, (_, value) => at(0, 'a', value)),
  );
  await topology.publish(values, at(10, 'a', 1));
  assert.equal([written(), stepOf('sliding')?.out], [['0 a 2500', '10 a 0'], 2502]);
});

t('a result that fails leaves its value in the window, and its redrive does not count that again', async () => {
  let isBroken = true;
  await runOnValues((stream) =>
    stream
      .window(SLIDING)
      .aggregate(SUM)
      .map(({ sum }) => (isBroken && sum === 1 ? Number.NaN : sum)),
  );
  await topology.publish(values, [at(0, 'a', 1), at(1, 'a', 2)]);
  isBroken = false;
  await topology.redrive('p');
  await topology.publish(values, at(2, 'a', 4));
  assert.equal(written(), ['1 a 3', '0 a 1', '2 a 7']);
});

t('groupBy emits once for each group that a change touches, the old one first, and ignores an older row', async () => {
  await runOnOrders((stream) =>
    byShop(stream)
      .aggregate(CENTS)
      .map(({ cents }) => cents),
  );
  await topology.publish(orders, [
    order(1, 'x', 'a', 5),
    order(4, 'y', 'a', 1),
    order(2, 'x', 'a', 7),
    order(1, 'x', 'a', 9),
  ]);
  assert.equal(written(), ['1 a 5', '4 a 6', '4 a 8']);
  await topology.publish(orders, [order(5, 'x', 'b', 7), order(6, 'y', null, 1), order(5, 'y', 'a', 1)]);
  assert.equal(written(), ['5 a 1', '5 b 7', '6 a 0']);
  await topology.publish(orders, [
    at(7, 'x', null),
    at(7, 'unknown', null),
    order(6, 'x', 'b', 3),
    { type: 'value', data: null },
  ]);
  assert.equal([written(), Object.values(stepOf('groupBy')?.discarded ?? {})], [['7 b 0'], [1]]);
});

t('an empty group has zeros, empty lists and nulls, and a day later nothing is left of its rows', async () => {
  const of = ({ cents }: Order) => cents;
  await runOnOrders((stream) =>
    byShop(stream).aggregate({
      ...COUNT,
      ...CENTS,
      mean: { by: 'mean', of },
      min: { by: 'min', of },
      all: { by: 'distinct', of },
      top: { by: 'top', of },
    }),
  );
  await topology.publish(orders, [
    order(1, 'x', 'a', 0.1),
    order(1, 'y', 'a', 0.2),
    at(2, 'x', null),
    at(2, 'y', null),
  ]);
  assert.is(written().at(-1), '2 a {"key":"a","count":0,"cents":0,"mean":null,"min":null,"all":0,"top":[]}');
  await topology.advance(DAY_MS + 2000);
  assert.is(stepOf('groupBy')?.state?.entries, 3);
});

t(
  'in groupBy, a tombstone that the schema rejects deletes its row, and bytes that nothing decodes delete none',
  async () => {
    const strict = topicOf<Order>('orders', (value) => value != null);
    await run(
      definePipeline('p', (from) =>
        [from(strict), from(topicOf<Order>('raw'))].map((rows) =>
          rows
            .groupBy(({ shop }) => shop)
            .aggregate(CENTS)
            .map(({ cents }) => cents)
            .to('out'),
        ),
      ),
    );
    await topology.publish('raw', [order(1, 'x', 'b', 7), { ...at(1, 'x', undefined), data_base64: 'AAEC' }]);
    await topology.publish('orders', [order(2, 'x', 'a', 5), at(3, 'x', undefined)]);
    assert.match(failures().join('\n'), /^[^\n]*bytes that nothing decodes[^\n]*$/);
    assert.equal(written(), ['1 b 7', '2 a 5', '3 a 0']);
  },
);

t('groupBy adds up the latest totals of a sliding window', async () => {
  await runOnValues((stream) =>
    stream
      .window(SLIDING)
      .aggregate(SUM)
      .groupBy(() => 'all')
      .aggregate({ sum: { by: 'sum', of: ({ sum }) => sum } })
      .map(({ sum }) => sum),
  );
  await topology.publish(values, [at(0, 'a', 1), at(1, 'b', 2), at(2, 'a', 4), at(11, 'c', 8)]);
  assert.equal(written(), ['0 all 1', '1 all 3', '2 all 7', '10 all 6', '11 all 4', '11 all 12']);
});

t('lookup finds a row by a function also in one topic, and a result that is no key fails its value', async () => {
  const parents = definePipeline('p', (from) => {
    const rows = from(topicOf<{ parent: string | null }>('rows'));
    rows
      .lookup(rows, { by: ({ parent }) => parent })
      .map(({ right }) => right)
      .to('out');
  });
  topology = await testTopology({ handlers: [parents], topics: { rows: { partitions: 4 } } });
  const chain = [
    at(0, 'a', { parent: null }),
    at(1, 'b', { parent: 'a' }),
    at(2, 'c', { parent: 'b' }),
    at(3, 'd', { parent: {} }),
  ];
  await topology.publish('rows', chain);
  assert.equal(failures(), ['step lookup: expected a string or a number as the result of by, found an object']);
  assert.equal(written(), ['0 a null', '1 b {"parent":null}', '2 c {"parent":"a"}']);
});

t('a later window waits for the start of an open session, and a value behind the time is late', async () => {
  await runOnValues((stream) =>
    stream
      .window(SESSION, { time: 'start' })
      .aggregate(SUM)
      .window(TEN_SECONDS)
      .aggregate({ sums: { by: 'collect', of: ({ sum }) => sum } })
      .map(({ sums }) => sums),
  );
  await topology.publish(values, [at(8, 'a', 1), at(12, 'a', 2), at(16, 'a', 4), at(15, 'b', 8), at(20, 'b', 0)]);
  assert.equal([written(), stepOf('window')?.discarded], [[], { late: 1 }]);
  await topology.publish(values, at(21, 'b', 0));
  assert.equal(written(), ['9.999 a [7]']);
});

t('a notice names the key whose session has been open for a day, until that ends', async () => {
  await runOnValues((stream) => stream.window({ session: { gapMs: DAY_MS } }, { time: 'start' }).aggregate(COUNT));
  const notices = () => topology.status().notices?.map(({ code, detail }) => `${code}: ${detail}`) ?? [];
  await topology.publish(values, [at(-90_000, 'robot', 1), at(-10_000, 'robot', 1)]);
  await topology.advance(2000);
  assert.equal(notices(), []);
  await topology.publish(values, at(0, 'robot', 1));
  await topology.advance(600_000);
  assert.match(
    notices().join(),
    `long-session: step window: the session of key "robot" has been open since ${timeAt(-90_000)}`,
  );
  await topology.advanceTime('p', timeAt(86_400));
  assert.equal(notices(), []);
});

const REFUSED: readonly (readonly [RegExp, (stream: Stream<number>) => Stream<unknown>])[] = [
  [/tap: .* async/, (s) => s.tap(unchecked<never>(async () => {}))],
  [/window: .*top.max/, (s) => s.window(TEN_SECONDS).aggregate({ top: { by: 'top', of: same, max: 0 } })],
  [/a function as top.of/, (s) => s.window(TEN_SECONDS).aggregate(unchecked<never>({ top: { by: 'top' } }))],
  [
    /a larger everyMs/,
    (s) => s.window({ hopping: { sizeMs: 2000, everyMs: 1 } }).aggregate({ top: { by: 'top', of: same } }),
  ],
  [
    /remove time: 'start', which is only for sessions/,
    (s) => s.window(TEN_SECONDS, unchecked<never>({ time: 'start' })).aggregate(SUM),
  ],
  [/sliding: .*sizeMs/, (s) => s.window({ sliding: { sizeMs: 0 } }).aggregate(SUM)],
  [
    /sliding: remove early: it emits after each value/,
    (s) => s.window(SLIDING, unchecked<never>({ early: true })).aggregate(SUM),
  ],
  [
    /sliding: reduce cannot take a value back. Use aggregate/,
    (s) => s.window(unchecked<typeof TEN_SECONDS>(SLIDING)).reduce(same, 0),
  ],
  [
    /a: collect cannot take a value back. Use \{ by: 'top'/,
    (s) => s.window(SLIDING).aggregate(unchecked<never>({ a: { by: 'collect', of: same } })),
  ],
  [
    /groupBy: a.by: expected one of count, .* top, found avg/,
    (s) => s.groupBy(same).aggregate(unchecked<never>({ a: { by: 'avg' } })),
  ],
  [
    /groupBy: every result has the field key/,
    (s) => s.groupBy(same).aggregate(unchecked<never>({ key: { by: 'count' } })),
  ],
  [
    /step window would count each total of step sliding.* groupBy/,
    (s) => s.window(SLIDING).aggregate(SUM).window(TEN_SECONDS).aggregate(COUNT),
  ],
  [
    /step sliding would count each total of step groupBy/,
    (s) => s.groupBy(same).aggregate(SUM).map(String).window(SLIDING).aggregate(COUNT),
  ],
  [
    /step sliding would count the early/,
    (s) => s.window(TEN_SECONDS, { early: true }).aggregate(SUM).window(SLIDING).aggregate(COUNT),
  ],
  [
    /step window would count each total of step groupBy/,
    (s) => s.groupBy(same).aggregate(SUM).lookup(s).window(TEN_SECONDS).aggregate(COUNT),
  ],
  [/lookup: expected a function as by/, (s) => s.lookup(s, unchecked<never>({ by: 'id' }))],
];

t('a chain that cannot work is refused, with what to write instead', () => {
  for (const [message, chain] of REFUSED)
    assert.throws(() => definePipeline('p', (from) => chain(from(values)).to('out')), message);
});

const RUNNING_SUMS: Record<string, (stream: Stream<number>) => Stream<{ readonly sum: number }>> = {
  groupBy: (stream) =>
    stream
      .keyBy(same)
      .groupBy(() => 'a')
      .aggregate(SUM),
  'a sliding window': (stream) => stream.window({ sliding: { sizeMs: 60_000 } }).aggregate(SUM),
  'an early window': (stream) => stream.window({ days: {} }, { early: true }).aggregate(SUM),
};

for (const [name, sumsOf] of Object.entries(RUNNING_SUMS)) {
  t(`a window counts each value once that has looked up a total of ${name}`, async () => {
    await run(
      definePipeline('p', (from) =>
        from(orders)
          .lookup(sumsOf(from(values)))
          .window(TEN_SECONDS)
          .aggregate({ ...COUNT, seen: { by: 'collect', of: ({ right }) => right?.sum } })
          .map(({ count, seen }) => [count, seen])
          .to('out'),
      ),
    );
    await topology.publish(values, [at(1, 'a', 1), at(2, 'a', 2)]);
    await topology.publish(orders, order(3, 'a', 'york', 5));
    await topology.publish(values, at(4, 'a', 4));
    await topology.publish(orders, order(5, 'a', 'york', 5));
    await topology.advanceTime('p', timeAt(10));
    assert.equal([written(), failures()], [['9.999 a [2,[3,7]]'], []]);
  });
}

t('an erase takes a row out of its group, and the rows of an erased group take nothing from the next one', async () => {
  const totals = definePipeline('p', (from) =>
    byShop(from(orders))
      .aggregate(CENTS)
      .map(({ cents }) => cents)
      .keep(),
  );
  await run(totals);
  await topology.publish(orders, [
    order(1, 'x', 'a', 1),
    order(1, 'y', 'a', 2),
    order(1, 'z', 'b', 4),
    order(1, 'w', 'b', 8),
  ]);
  await topology.erase('x', { topics: [] });
  await topology.erase('b', { topics: [] });
  await topology.advance(2000);
  assert.equal([await topology.stateOf(totals, 'a'), await topology.stateOf(totals, 'b')], [2, undefined]);
  await topology.publish(orders, [
    order(2, 'v', 'b', 16),
    at(2, 'z', null),
    order(2, 'w', 'b', 32),
    order(2, 'x', 'a', 64),
  ]);
  assert.equal([await topology.stateOf(totals, 'a'), await topology.stateOf(totals, 'b')], [66, 48]);
});

const directory = makeTemporaryDirectory('live-tables');
const lines: string[] = [];
let app: App | undefined;

t.after(async () => {
  await app?.stop();
  directory.remove();
});

/** It keeps the results of each step under `<step> <key>`. The new version has other rules, and a larger sliding window. */
function tables(isNew: boolean) {
  const of = ({ cents }: Order) => cents;
  const rules = isNew
    ? { ...COUNT, top: { by: 'top', of, max: 2 } as const }
    : { ...CENTS, top: { by: 'top', of, max: 1 } as const };
  return definePipeline('tables', (from) => {
    const all = afterCall(from(orders)).filter((one) => one !== null, { deletes: false });
    const branches: Readonly<Record<string, Stream<object>>> = {
      early: all.window({ days: {} }, { name: 'early', early: true }).aggregate(rules),
      recent: all.window({ sliding: { sizeMs: isNew ? 200_000 : 100_000 } }, { name: 'recent' }).aggregate(rules),
      shops: all.groupBy(({ shop }) => shop, { name: 'shops' }).aggregate(rules),
      visits: all
        .window({ session: { gapMs: 100_000 } }, { name: 'visits', time: 'start', early: true })
        .aggregate(rules),
    };
    const [first, ...others] = Object.entries(branches).map(([name, results]) =>
      results
        .keyBy((_, { key }) => `${name} ${key}`)
        .map((result, { event }) => {
          const { count, top } = result as { count?: number; top: { value: number }[] };
          return `${count} ${top.map(({ value }) => value)}${event.partial ? ' partial' : ''}`;
        }),
    );
    return (first as Stream<string>).merge(...others).keep();
  });
}

async function deploy(isNew: boolean): Promise<App> {
  await app?.stop();
  const config = { topics: { orders: { partitions: 1 } } };
  app = defineApp({ handlers: [tables(isNew)], cwd: directory.path, config, log: (_, text) => void lines.push(text) });
  await app.start();
  return app;
}

async function keptOf(running: App, key: string): Promise<readonly unknown[]> {
  await running.catchUp('tables');
  return await Promise.all(
    [`early ${key}`, `recent ${key}`, 'shops a', `visits ${key}`].map((one) => running.stateOf('tables', one)),
  );
}

async function heldFor(running: App, key: string): Promise<readonly string[]> {
  const headers = { origin: 'http://app', 'content-type': 'application/json' };
  const body = JSON.stringify({ pipeline: 'tables', key });
  const page = running.page({ base: '/', authorize: () => true });
  const held = await (await page(new Request('http://app/api/keys.held', { method: 'POST', headers, body }))).text();
  return held.match(/(?<="kind":")\w+: [^"]+/g) ?? [];
}

t(
  'the steps continue through a deploy, say what is partial, and are whole after a reprocess or gone after an erase',
  async () => {
    const before = await deploy(false);
    await before.publish(orders, [
      order(0, 'bob', 'a', 0),
      ...Array.from({ length: 20 }, (_, n) => order(n, 'ada', 'a', n + 1)),
    ]);
    assert.equal(await keptOf(before, 'ada'), ['undefined 1', 'undefined 1', 'undefined 0', 'undefined 1']);

    const after = await deploy(true);
    await after.publish(orders, order(30, 'ada', 'a', 7));
    assert.equal(await keptOf(after, 'ada'), ['1 7,1 partial', '1 7,1 partial', '1 0,7 partial', '1 7,1 partial']);
    assert.match(lines.join('\n'), /step recent: its options have changed \(sizeMs, aggregates.* reprocess/);
    assert.match(
      lines.join('\n'),
      /step shops: its options have changed \(aggregates.* only the values that come from now on/,
    );
    // The three values of bob are from the old options too.
    assert.equal(await after.countStates('tables', { by: 'partial' }), { true: 7 });
    await after.reprocess('tables', { from: 'start' });
    assert.equal(await keptOf(after, 'ada'), ['21 7,1', '21 7,1', '2 0,7', '21 7,1']);

    const held = ['early: open window', 'recent: window', 'shops: row', 'visits: open window'];
    assert.equal([await heldFor(after, 'ada'), await heldFor(after, 'a')], [held, ['shops: group']]);
    await after.erase('ada', { topics: [] });
    assert.equal([await heldFor(after, 'ada'), await heldFor(after, 'bob')], [[], held]);
    await eventually(async () => (await after.stateOf('tables', 'shops a')) === '1 0');
    await after.publish(orders, order(31, 'ada', 'a', 9));
    assert.equal(await keptOf(after, 'ada'), ['1 9', '1 9', '2 0,9', '1 9']);
  },
);

t(
  'with by, a value that waits in lookup belongs to its own key, through a restart, an erase and a reprocess',
  async () => {
    const priced = definePipeline('tables', (from) =>
      from(topicOf<string>('sales'), { outOfOrderMs: 60_000 })
        .lookup(from('prices'), { by: (product) => product })
        .map(({ right }) => right ?? 'no price')
        .keep(),
    );
    const restart = async () => {
      await app?.stop();
      app = defineApp({ handlers: [priced], cwd: `${directory.path}/lookup`, config: {}, log() {} });
      return app;
    };
    const before = await restart();
    await before.publish('prices', [at(0, 'tea', 4), at(0, 'cups', 9)]);
    await before.publish('sales', [at(1, 'ada', 'tea'), at(1, 'bob', 'tea'), at(1, 'eve', 'cups')]);
    await before.catchUp('tables');
    assert.equal(
      [await heldFor(before, 'ada'), await heldFor(before, 'tea')],
      [['lookup: waiting value'], ['lookup: row']],
    );

    const after = await restart();
    const prices = async () => {
      await after.advanceTime('tables', timeAt(2));
      return await Promise.all(['ada', 'bob', 'eve'].map((key) => after.stateOf(priced, key)));
    };
    for (const key of ['ada', 'cups']) await after.erase(key, { topics: [] });
    assert.equal(await prices(), [undefined, 4, 'no price']);
    await after.reprocess('tables', { from: 'start' });
    assert.equal(await prices(), [undefined, 4, 'no price']);
  },
);

t.run();
