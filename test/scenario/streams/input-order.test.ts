/** In which order a definition gets its stored inputs: a bad event holds up no other, and a table's rows come before the values. */

import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { defineHandler, type EventInit } from '../../../core/hooks/index.ts';
import { definePipeline, type From, type Stream } from '../../../plugins/streams/index.ts';
import { type App, type AppConfiguration, defineApp } from '../../../runtime/app/index.ts';
import { eventually } from '../../support/eventually.ts';
import { assert, suite } from '../../support/suite.ts';
import { makeTemporaryDirectory } from '../../support/temporary-directory.ts';
import { add, at, numbers, START_MS, TEN_SECONDS, timeAt, topicOf } from './support.ts';

const t = suite('scenario/streams/input order', { timeoutMs: 60_000 });
const directory = makeTemporaryDirectory('input-order');
const prices = topicOf<number | null>('prices');
let app: App;
let folders = 0;
let warnings: string[];

type Handlers = NonNullable<NonNullable<Parameters<typeof defineApp>[0]>['handlers']>;

/** Starts an app whose pipelines are paused, so that all events form a backlog. */
async function startPaused(handlers: Handlers, names: readonly string[], config: AppConfiguration = {}): Promise<void> {
  const cwd = join(directory.path, String(++folders));
  mkdirSync(cwd);
  warnings = [];
  app = defineApp({ handlers, cwd, config, log: (level, text) => void (level === 'warn' && warnings.push(text)) });
  await app.start();
  for (const name of names) await app.pause(name);
}

async function resume(...names: readonly string[]): Promise<void> {
  for (const name of names) {
    await app.resume(name);
    await app.catchUp(name);
  }
}

t.after.each(async () => void (await app?.stop()));
t.after(() => directory.remove());

const inOrder = Array.from({ length: 200 }, (_, second) => at(second, `k${second % 20}`, second));
const timeIn = (second: unknown): number => (typeof second === 'number' ? START_MS + second * 1000 : Number.NaN);
const UNREADABLE: Readonly<Record<string, (from: From) => Stream<unknown>>> = {
  'function time': (from) => from('numbers', { time: timeIn }),
  schema: (from) => from(numbers),
};

for (const [what, read] of Object.entries(UNREADABLE))
  t(`an event on which the ${what} throws is one dead letter, and makes no event behind it late`, async () => {
    const counts = definePipeline('counts', (from) =>
      read(from)
        .keyBy(() => 'all')
        .window(TEN_SECONDS)
        .aggregate({ count: { by: 'count' } })
        .map(({ count }) => count)
        .scan(add, 0)
        .keep(),
    );
    await startPaused([counts], ['counts'], { topics: { numbers: { partitions: 4 } } });
    // They get the present time, which is years after the others.
    const bad: EventInit = { type: 'value', partitionkey: 'k0', data: 'none' };
    await app.publish('numbers', [...inOrder.slice(0, 5), bad, bad, ...inOrder.slice(5)]);
    await resume('counts');
    await app.advanceTime('counts', timeAt(1000));
    await eventually(async () => (await app.deadLetters()).length === 2);
    await app.catchUp('counts');
    assert.is(await app.stateOf(counts, 'all'), inOrder.length);
  });

/** Keeps each key's prices, as its sales have found them. */
function salesOf(rows: (from: From) => Stream<number | null>, options: { readonly ttlMs?: number } = {}) {
  return definePipeline('sales', (from) =>
    from(numbers)
      .lookup(rows(from), options)
      .scan((found, { right }) => [...found, right], [] as (number | null)[])
      .keep(),
  );
}

const byProduct = [at(0, 'tea', 4), at(500, 'tea', 5), at(700, 'tea', null), at(0, 'cups', 7), at(300, 'cups', 8)];
const sold = [at(1, 'cups', 1), at(2, 'tea', 1), at(300, 'cups', 1), at(600, 'tea', 1), at(800, 'tea', 1)];

async function pricesFound(sales: ReturnType<typeof salesOf>): Promise<unknown> {
  await startPaused([sales], ['sales']);
  await app.publish(prices, byProduct);
  await app.publish(numbers, sold);
  await resume('sales');
  return [await app.stateOf(sales, 'cups'), await app.stateOf(sales, 'tea')];
}

t('each value gets the row of its time, in whatever order the keys of the table were loaded', async () => {
  const doubled = salesOf((from) => from(prices).map((price) => price && 2 * price));
  assert.equal(await pricesFound(doubled), [
    [14, 16],
    [8, 10, null],
  ]);
});

const ROWS = 6000;
const LOADS: Readonly<Record<string, (rows: readonly EventInit[]) => readonly EventInit[]>> = {
  'in the order of its times': (rows) => rows,
  'whose first row comes last': (rows) => [...rows.slice(1), ...rows.slice(0, 1)],
  'that is loaded key by key': (rows) =>
    rows.toSorted((a, b) => String(a.partitionkey).localeCompare(String(b.partitionkey))),
};

for (const [load, arrange] of Object.entries(LOADS))
  t(`a table's long backlog ${load} gives each value its row, and fills no more state than it must`, async () => {
    // The event at the end of a full batch runs twice.
    const [stored, found] = [new Set<unknown>(), new Map<number, number | null>()];
    let storedAtFirst = 0;
    const sales = definePipeline('sales', (from) =>
      from(numbers)
        .lookup(
          from(prices).tap((price) => stored.add(price)),
          { historyMs: 60_000 },
        )
        .tap(({ left, right }) => {
          storedAtFirst ||= stored.size;
          found.set(left, right);
        })
        .to('out'),
    );
    await startPaused([sales], ['sales'], { topics: { prices: { partitions: 1 } } });
    const rows = arrange(Array.from({ length: ROWS }, (_, second) => at(second, `k${second % 3}`, second)));
    for (let first = 0; first < ROWS; first += 1000) await app.publish('prices', rows.slice(first, first + 1000));
    const seconds = Array.from({ length: 50 }, (_, index) => 100 * index);
    await app.publish(
      numbers,
      seconds.map((second) => at(second + 0.5, `k${second % 3}`, second)),
    );
    await resume('sales');
    assert.equal(
      [...found],
      seconds.map((second) => [second, second]),
    );
    assert.is(stored.size, ROWS);
    if (load === 'in the order of its times') assert.ok(storedAtFirst < 300, `${storedAtFirst} rows came first`);
  });

t('a row that is read ahead expires at its own time', async () => {
  assert.equal(await pricesFound(salesOf((from) => from(prices), { ttlMs: 50_000 })), [
    [7, 8],
    [4, null, null],
  ]);
});

t('a table that is also written to a topic keeps its place among the values', async () => {
  const seen: unknown[] = [];
  const note = (value: unknown) => seen.push(value) > 0;
  const both = definePipeline('both', (from) =>
    from(numbers)
      .filter(note)
      .lookup(from(prices).filter(note, { deletes: false }).to('copies'))
      .to('out'),
  );
  await startPaused([both], ['both']);
  await app.publish(prices, [at(0, 'tea', 4), at(20, 'tea', 5)]);
  await app.publish(numbers, [at(10, 'tea', 100), at(30, 'tea', 200)]);
  await resume('both');
  assert.equal(seen, [4, 100, 5, 200]);
});

t("a value waits for a table's feeder only if no stored row is later than the value", async () => {
  const feeder = defineHandler({
    name: 'feeder',
    flow: () => ({ outputs: [{ topic: 'prices', option: 'to', gets: 'some' }] }),
    create: () => ({
      handle: ({ type, partitionkey, time, data }) => ({
        events: [{ topic: 'prices', event: { type, partitionkey, time, data } as EventInit }],
      }),
    }),
  });
  const seen = new Set<number>();
  const sales = definePipeline('sales', (from) =>
    from(numbers)
      .filter((value) => seen.add(value).size > 0)
      .lookup(from(prices))
      .scan((found, { right }) => [...found, right], [] as (number | null)[])
      .keep(),
  );
  await startPaused([feeder, sales], ['feeder', 'sales']);
  await app.publish(prices, [at(0, 'tea', 4), at(100, 'tea', 5)]);
  await app.publish('feeder', at(150, 'tea', 6));
  await app.publish(numbers, [at(50, 'tea', 1), at(200, 'tea', 2)]);
  await app.resume('sales');
  await eventually(() => seen.size > 0);
  assert.equal([...seen], [1]);
  await resume('feeder', 'sales');
  assert.equal(await app.stateOf(sales, 'tea'), [4, 6]);
});

t('a reprocess from an offset fills a table from its start, and one from the end says that it empties it', async () => {
  const sales = salesOf((from) => from(prices));
  await pricesFound(sales);
  const { reads } = await app.reprocess('sales', { from: { offset: 3 } });
  await app.catchUp('sales');
  assert.equal(reads, [
    { topic: 'prices', offsets: 5 },
    { topic: 'numbers', offsets: 2 },
  ]);
  assert.equal([await app.stateOf(sales, 'cups'), await app.stateOf(sales, 'tea')], [undefined, [5, null]]);
  const emptied = await app.reprocess('sales', { from: 'end' });
  assert.match(emptied.warnings.join(), 'it empties the table of topic prices');
});

for (const [partitions, codes] of [
  [4, ['out-of-order']],
  [1, []],
] as const)
  t(
    `a scan behind a new key for ${partitions} partitions has ${codes[0] ?? 'no notice'} for an older value`,
    async () => {
      const first = definePipeline('first', (from) =>
        from(numbers)
          .keyBy(() => 'all')
          .to('keyed'),
      );
      const second = definePipeline('second', (from) => from(topicOf<number>('keyed')).scan(add, 0).keep());
      await startPaused([first, second], [], { topics: { numbers: { partitions } } });
      const notices = async () => (await app.status()).notices?.map(({ code }) => code) ?? [];
      for (const second of [10, 10, 20, 5]) {
        assert.equal(await notices(), []);
        await app.publish(numbers, at(second, `k${second}`, 1));
        await resume('first', 'second');
      }
      assert.equal(await notices(), codes);
      const logged = warnings.filter((text) => /step scan: .* out of the order .* pipeline first/.test(text));
      assert.is(logged.length, codes.length);
    },
  );

t.run();
