/** Where a definition's number would be wrong, it is right instead, or the definition is refused with advice that works. */

import { definePipeline, type From, type Stream } from '../../../plugins/streams/index.ts';
import { type TestTopology, testTopology } from '../../../runtime/app/testing.ts';
import { assert, suite } from '../../support/suite.ts';
import { valuesOf } from './backfill-support.ts';
import { add, at, numbers, START_MS, SUM, TEN_SECONDS, timeAt } from './support.ts';

const t = suite('scenario/streams/wrong-tables');
let topology: TestTopology;

type Build = (from: From) => unknown;

const COUNT = { count: { by: 'count' } } as const;
const HOPPING = { hopping: { sizeMs: 3000, everyMs: 1000 } };
const define = (build: Build, name = 'p') => definePipeline(name, (from) => void build(from));
const counted = (rows: Stream<unknown>) => rows.groupBy(() => 'all').aggregate(COUNT);
const windows = (from: From) => from(numbers).window(TEN_SECONDS, { early: true }).aggregate(SUM);
const hops = (from: From, early = true) => from(numbers).window(HOPPING, { early }).aggregate(SUM);
const timed = (from: From) => from(numbers, { time: (second) => START_MS + 1000 * second });

async function run(build: Build): Promise<void> {
  await topology?.close();
  topology = await testTopology({ handlers: [define(build)] });
}

t.after.each(() => topology?.close());

const ASKS_FILTER = /step filter has to say whether .* deletes: true .* deletes: false/;
const REFUSED: readonly (readonly [what: string, message: RegExp, build: Build])[] = [
  [
    'a filter between an input and groupBy',
    ASKS_FILTER,
    (from) => counted(from('a').filter(Boolean).map(String)).keep(),
  ],
  [
    'a filter between keyBy and groupBy',
    ASKS_FILTER,
    (from) => counted(from('a').keyBy(String).filter(Boolean)).keep(),
  ],
  ['a filter before the rows of a lookup', ASKS_FILTER, (from) => from('a').lookup(from('b').filter(Boolean)).keep()],
  ['a filter between scan and keep', ASKS_FILTER, (from) => from(numbers).scan(add, 0).filter(Boolean).keep()],
  ['a filter of results with new keys', ASKS_FILTER, (from) => windows(from).keyBy(String).filter(Boolean).keep()],
  [
    'a window before groupBy',
    /would replace the one before.* keyBy/,
    (from) => counted(windows(from).map(String)).keep(),
  ],
  ['keep after an early hopping window', /at most 1 s.* sliding: { sizeMs: 3000 }/, (from) => hops(from).keep()],
  [
    'a lookup whose rows alone have no time',
    /from\('prices', { time: \(\) => 0 }\).* time: 'event'/,
    (from) => timed(from).lookup(from('prices').map(String)).keep(),
  ],
];

for (const [what, message, build] of REFUSED)
  t(`${what} is refused`, () => void assert.throws(() => define(build), message));

const ACCEPTED: Readonly<Record<string, Build>> = {
  'a filter before a topic': (from) => from(numbers).scan(add, 0).filter(Boolean).to('out'),
  'a filter before keyBy': (from) => counted(from('a').filter(Boolean).keyBy(String)).keep(),
  'a filter before the values of a lookup': (from) => from('a').filter(Boolean).lookup(from('b')).keep(),
  'a filter after a join': (from) => counted(from('a').join(from('b'), { withinMs: 1 }).filter(Boolean)).keep(),
  'an early hopping window with a history': (from) => hops(from).keep({ historyMs: 1000 }),
  'a hopping window without early results': (from) => hops(from, false).keep(),
  'a lookup whose values have no time': (from) => from('a').lookup(timed(from)).keep(),
};

for (const [what, build] of Object.entries(ACCEPTED)) t(`${what} is accepted`, () => void define(build));

t('with the advised keyBy, groupBy has a row for each window, or for the latest one', async () => {
  const totalWith = async (keyOf: (result: { key: string; start: string }) => string) => {
    const rules = { sum: { by: 'sum', of: ({ sum }: { sum: number }) => sum } } as const;
    await run((from) =>
      windows(from)
        .keyBy(keyOf)
        .groupBy(() => 'all')
        .aggregate(rules)
        .keep(),
    );
    await topology.publish(numbers, [at(0, 'a', 1), at(1, 'a', 2), at(10, 'a', 4)]);
    return await valuesOf(topology, 'p');
  };
  assert.equal(await totalWith(({ key, start }) => `${key} ${start}`), { all: { key: 'all', sum: 7 } });
  assert.equal(await totalWith(({ key }) => key), { all: { key: 'all', sum: 4 } });
});

t('with the advised time, a row has always been valid, or is valid from its event on', async () => {
  const pricesWith = async (time: 'event' | (() => number)) => {
    await run((from) =>
      timed(from)
        .lookup(from('prices', { time }))
        .map(({ right }) => right)
        .to('out'),
    );
    await topology.publish('prices', at(100, 'a', 4));
    await topology.publish(numbers, [at(200, 'a', 1), at(200, 'a', 101)]);
    return topology.events('out').map(({ event }) => event.data);
  };
  assert.equal(await pricesWith(() => 0), [4, 4]);
  assert.equal(await pricesWith('event'), [null, 4]);
});

t('count leaves out false, in a window, a sliding window, groupBy and the rc file', async () => {
  const rules = { count: { by: 'count', of: (value: number) => value > 5 } } as const;
  const definition = define((from) => {
    const values = from(numbers);
    values.window(TEN_SECONDS, { early: true }).aggregate(rules).keep({ name: 'fixed' });
    values
      .window({ sliding: { sizeMs: 10_000 } })
      .aggregate(rules)
      .keep({ name: 'sliding' });
    values
      .keyBy((value) => value)
      .groupBy(() => 'a')
      .aggregate(rules)
      .keep({ name: 'rows' });
  });
  const options = { ...TEN_SECONDS, aggregates: { count: { by: 'count', of: 'data' } } };
  const pipelines = [{ name: 'rc', topic: 'flags', operators: [{ use: 'window', options }], to: 'out' }];
  topology = await testTopology({ handlers: [definition], pipelines });
  await topology.publish(numbers, [at(0, 'a', 1), at(1, 'a', 9), at(2, 'a', 2)]);
  await topology.publish('flags', [at(0, 'a', false), at(1, 'a', true), at(10, 'a', true)]);
  const kept = await Promise.all(['fixed', 'sliding', 'rows'].map((name) => topology.stateOf(`p/${name}`, 'a')));
  const results = [...kept, ...topology.events('out').map(({ event }) => event.data)];
  assert.equal(
    results.map((result) => (result as { count: number }).count),
    [1, 1, 1, 1],
  );
});

const collecting = (rule: { max?: number }) => (from: From) =>
  from('texts')
    .window(TEN_SECONDS)
    .aggregate({ all: { by: 'collect', of: String, ...rule } })
    .map(({ start, all }) => [start, all.length])
    .to('out');

async function collected(count: number, chars: number): Promise<readonly unknown[]> {
  await topology.publish('texts', [...Array(count).fill(at(0, 'a', 'x'.repeat(chars))), at(10, 'a', '')]);
  return topology.events('out').map(({ event }) => event.data);
}

t('collect lists all values', async () => {
  await run(collecting({}));
  assert.equal(await collected(150, 1), [[timeAt(0), 150]]);
});

t('a value that collect has no room for fails its event, and max avoids that', async () => {
  await run(collecting({}));
  assert.equal(await collected(5, 200_000), [[timeAt(0), 4]]);
  assert.match(topology.deadLetters()[0]?.cause.message ?? '', /5 values of collect do not fit .* Set max/);
  await run(collecting({ max: 2 }));
  assert.equal([await collected(5, 200_000), topology.deadLetters()], [[[timeAt(0), 2]], []]);
});

t('two definitions whose ids would be taken for duplicates do not start, until one has other ids', async () => {
  const start = (id?: () => string) => {
    const first = define((from) => from(numbers).to('alerts'), 'first');
    const second = define((from) => from(numbers).to('alerts', { id }), 'second');
    return testTopology({ handlers: [first, second, define((from) => from('alerts').dedupe().to('out'))] });
  };
  await assert.rejects(start(), /same-ids.* first and second derive the same ids.* option id/s);
  topology = await start(() => 'other');
  await topology.publish(numbers, at(0, 'a', 1));
  assert.is(topology.events('out').length, 2);
});

t.run();
