/** What a definition makes of unusual seeds, of copies of an event, and of events without a value. */

import { definePipeline, type From, type PipelineDefinition, type Stream } from '../../../plugins/streams/index.ts';
import { type TestTopology, testTopology } from '../../../runtime/app/testing.ts';
import { assert, suite } from '../../support/suite.ts';
import { at, numbers, TEN_SECONDS, timeAt } from './support.ts';

const t = suite('scenario/streams/rules');
let topology: TestTopology;

async function run(definition: PipelineDefinition, pipelines: readonly unknown[] = []): Promise<void> {
  await topology?.close();
  topology = await testTopology({ handlers: [definition], pipelines });
}

const eventsIn = (topic: string) => topology.events(topic).map(({ event }) => event);
const valuesIn = (topic: string): readonly unknown[] => eventsIn(topic).map(({ data }) => data);
const failures = (): readonly string[] => topology.deadLetters().map(({ cause }) => cause.message);
const tombstone = (second: number, partitionkey: string) => ({ type: 'gone', time: timeAt(second), partitionkey });
const bytes = (second: number, key: string) => ({ ...tombstone(second, key), data_base64: 'AAAAAAEC' });

t.after.each(() => topology?.close());

interface Basket {
  readonly items: number[];
}

function put<Total extends Basket>(basket: Total, item: number): Total {
  basket.items.push(item);
  return basket;
}

const SEEDS: Readonly<Record<string, () => Basket>> = {
  'an object': () => ({ items: [] }),
  'a frozen object': () => Object.freeze({ items: [] }),
  'an object without a prototype': () => Object.assign(Object.create(null), { items: [] }),
};

for (const [kind, seed] of Object.entries(SEEDS)) {
  t(`each key of scan and each window of reduce begins with its own copy of ${kind}`, async () => {
    const baskets = definePipeline('baskets', (from) => {
      const values = from(numbers);
      const [scanned, reduced] = [values.scan(put, seed()), values.window(TEN_SECONDS).reduce(put, seed())];
      scanned.map(({ items }) => items.join()).to('scanned');
      reduced.map(({ value }) => value.items.join()).to('reduced');
    });
    await run(baskets);
    await topology.publish(numbers, [at(0, 'a', 1), at(1, 'b', 2), at(2, 'a', 3), at(10, 'a', 4), at(20, 'c', 5)]);
    assert.equal(valuesIn('scanned'), ['1', '2', '1,3', '1,3,4', '5']);
    assert.equal(valuesIn('reduced'), ['1,3', '2', '4']);
  });
}

t('a total is written as it was after each value, and a throw leaves no trace in it', async () => {
  const putOrThrow = (basket: Basket, item: number): Basket => {
    if (put(basket, item).items.includes(0)) throw new Error('zero');
    return basket;
  };
  await run(definePipeline('baskets', (from) => from(numbers).scan(putOrThrow, { items: [] }).to('out')));
  await topology.publish(numbers, [at(0, 'a', 1), at(1, 'a', 0), at(2, 'a', 2)]);
  assert.equal(JSON.stringify(valuesIn('out')), '[{"items":[1]},{"items":[1,2]}]');
});

t('a seed that cannot change is still the same object', async () => {
  const NONE = Object.freeze({ sum: 0 });
  const isSeed = (total: { sum: number }) => ({ sum: Number(total === NONE) });
  await run(definePipeline('totals', (from) => from(numbers).scan<{ sum: number }>(isSeed, NONE).to('firsts')));
  await topology.publish(numbers, [at(0, 'a', 1), at(1, 'b', 10), at(2, 'a', 100)]);
  assert.equal(valuesIn('firsts'), [{ sum: 1 }, { sum: 1 }, { sum: 0 }]);
});

t('a seed with an instance is refused, because its total would lose its methods in a restart', () => {
  class Tally {
    sum = 0;
    plus(value: number): this {
      this.sum += value;
      return this;
    }
  }
  const tallies = (values: Stream<number>) => values.scan((tally, value) => tally.plus(value), new Tally());
  const define = () => definePipeline('tallies', (from) => tallies(from(numbers)).to('out'));
  assert.throws(define, /the seed is an instance of Tally, which would not come back/);
});

t('to takes its ids from the function id, and fails a value for which that returns nothing', async () => {
  const id = (value: number): string => (value > 0 ? `n${value}` : '');
  await run(definePipeline('named', (from) => from(numbers).to('out', { id }).to('out', { id: Math.abs })));
  await topology.publish(numbers, [at(0, 'a', 7), at(1, 'a', 0)]);
  assert.equal(
    eventsIn('out').map((event) => event.id),
    ['n7', '7'],
  );
  assert.match(failures().join(), /step to: expected a non-empty string or a number as the id/);
});

t('with tombstones, to writes null as an event without data, also to a topic whose schema rejects null', async () => {
  const clearing = definePipeline('clearing', (from) => {
    const values = from('in').map((value) => (typeof value === 'number' ? value : null));
    values.to(numbers, { tombstones: true }).to('nulls');
  });
  await run(clearing);
  await topology.publish('in', [at(0, 'a', 1), at(1, 'a', 'gone')]);
  assert.equal([valuesIn('numbers'), valuesIn('nulls'), failures()], [[1, undefined], [1, null], []]);
});

const order = (id: string, data: unknown, second = 0) => ({ ...at(second, 'a', data), id, source: '/shop' });
const united = (from: From) => from('east').merge(from('west'));
const idsIn = (topic: string) => eventsIn(topic).map(({ id }) => id);

t('dedupe behind merge drops an event that another topic has brought, unless its value or key differs', async () => {
  await run(definePipeline('orders', (from) => united(from).dedupe().to('out')));
  await topology.publish('east', [order('1', { a: 1, b: 2 }), order('2', 5), order('3', 5), bytes(0, 'a')]);
  await topology.publish('west', [order('1', { b: 2, a: 1 }), order('2', 6), { ...order('3', 5), partitionkey: 'b' }]);
  await topology.publish('west', [order('1', 'a duplicate within its topic')]);
  assert.equal(
    idsIn('out').filter((id) => id.length === 3),
    ['1~1', '2~1', '3~1', '2~2', '3~2'],
  );
});

t('it also finds the parts of such an event, but forgets it after withinMs', async () => {
  const parts = (from: From) => united(from).flatMap((value) => [value, value]);
  await run(definePipeline('orders', (from) => parts(from).dedupe({ withinMs: 5000 }).to('out')));
  await topology.publish('east', [order('1', 5), order('2', 5)]);
  await topology.publish('west', [order('1', 5, 1), order('2', 5, 60)]);
  assert.equal(idsIn('out'), ['1~1#1', '1~1#2', '2~1#1', '2~1#2', '2~2#1', '2~2#2']);
});

t('it passes the copies that two branches or a pipeline of the app have made', async () => {
  await run(definePipeline('orders', (from) => from('east').merge(from('east')).dedupe().to('out')));
  await topology.publish('east', order('1', 5));
  assert.equal(idsIn('out'), ['1~1', '1~2']);

  const copying = { use: (event: object) => ({ events: [{ topic: 'west', event }] }) };
  for (const way of [{ handler: copying }, { operators: [{ use: 'map' }], to: 'west' }]) {
    const definition = definePipeline('orders', (from) => united(from).dedupe().to('out'));
    await run(definition, [{ name: 'copy', topic: 'east', ...way }]);
    await topology.publish('east', order('1', 5));
    assert.equal(idsIn('out'), ['1~1', '1~2']);
  }
});

t('it does not take values for equal that only JSON cannot tell apart', async () => {
  const sets = (from: From) => united(from).map((value) => new Set([value]));
  const sizes = (from: From) =>
    sets(from)
      .dedupe()
      .map((set) => [...set]);
  await run(definePipeline('orders', (from) => sizes(from).to('out')));
  await topology.publish('east', order('1', 5));
  await topology.publish('west', order('1', 6));
  assert.equal(valuesIn('out'), [[5], [6]]);
});

const priced = (from: From, prices: Stream<unknown>) =>
  from('sales')
    .lookup(prices)
    .map(({ right }) => right)
    .to('out');

t('bytes delete no row. They fail there alone, also in a redrive, and to forwards them', async () => {
  await run(definePipeline('priced', (from) => priced(from, from('prices').to('copies'))));
  await topology.publish('prices', [at(0, 'a', 4), bytes(1, 'a')]);
  await topology.redrive('priced');
  await topology.publish('sales', at(2, 'a', 1));
  assert.equal(valuesIn('out'), [4]);
  assert.equal(
    eventsIn('copies').map(({ data, data_base64: base64 }) => base64 ?? data),
    [4, 'AAAAAAEC'],
  );
  assert.match(failures().at(-1) ?? '', /step lookup: .*bytes.*schemas/);
});

t('bytes delete no kept value either, but a tombstone does', async () => {
  await run(definePipeline('prices', (from) => from('prices').to('copies').keep()));
  await topology.publish('prices', [at(0, 'a', 4), at(0, 'b', 5), bytes(1, 'a'), tombstone(1, 'b')]);
  assert.equal([await topology.stateOf('prices', 'a'), await topology.stateOf('prices', 'b')], [4, undefined]);
  assert.equal([eventsIn('copies').length, failures().length], [4, 1]);
  assert.match(failures().join(), /step keep: .*bytes.*schemas/);
});

t('a function that returns null for bytes still deletes the row, with a warning', async () => {
  const removals = (from: From) => from('removals').map(() => null);
  await run(definePipeline('priced', (from) => priced(from, from('prices').merge(removals(from)))));
  await topology.publish('prices', at(0, 'a', 4));
  await topology.publish('removals', bytes(1, 'a'));
  await topology.publish('sales', at(2, 'a', 1));
  assert.equal([valuesIn('out'), failures()], [[null], []]);
  assert.match(topology.lines.join('\n'), /step lookup: .*bytes.*schemas/);
});

t("a tombstone deletes a typed table's row, but bytes and a null that the schema rejects don't", async () => {
  await run(definePipeline('priced', (from) => priced(from, from(numbers).merge(from('more')).dedupe())));
  await topology.publish('numbers', [at(0, 'a', 4), at(0, 'b', 5), at(0, 'c', 6)]);
  await topology.publish('numbers', [tombstone(1, 'a'), bytes(1, 'b'), at(1, 'c', null)]);
  await topology.publish('sales', [at(2, 'a', 1), at(2, 'b', 1), at(2, 'c', 1)]);
  assert.equal(valuesIn('out'), [null, 5, 6]);
  assert.equal(
    failures().map((message) => message.includes('schemas')),
    [true, false],
  );
});

t('it still fails if a function would get its null', async () => {
  const tables: readonly ((from: From) => Stream<unknown>)[] = [
    (from) => from(numbers).filter(() => true, { deletes: true }),
    (from) => from(numbers).filter(Boolean, { deletes: false }),
    (from) => from(numbers, { time: () => 0 }),
    (from) => from(numbers).dedupe({ by: (value, { time }) => [value, time] }),
    (from) => from(numbers).to('copies', { id: String }),
  ];
  for (const table of tables) {
    await run(definePipeline('priced', (from) => priced(from, table(from))));
    await topology.publish('numbers', [at(0, 'a', 4), tombstone(1, 'a')]);
    await topology.publish('sales', at(2, 'a', 1));
    assert.equal([valuesIn('out'), failures().length], [[4], 1]);
  }
});

t.run();
