/** A user's operator gets back the very objects that it has stored. Only an undo changes them, and outputs keep their values (E32). */

import type { CloudEvent } from '../../core/events/envelope/envelope.ts';
import type { StateStore } from '../../core/events/operators/state-table.ts';
import { defineOperator } from '../../core/hooks/index.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { second } from '../support/operator-bench.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { unchecked } from '../support/unchecked.ts';

const t = suite('scenario/operator-values');

let runtime: Runtime;
t.after.each(() => runtime.close());

function operatorOf(act: (state: StateStore, event: CloudEvent) => unknown, stateless = false) {
  const use = defineOperator({
    name: 'own',
    stateless,
    create: () => ({
      apply: (event, { state }) => [{ event: { ...event, data: act(state, event) }, topic: null }],
    }),
  });
  return { use };
}

/** The events are one backlog. */
async function expectData(operators: readonly object[], events: readonly object[], expected: readonly unknown[]) {
  const seen: unknown[] = [];
  const pipelines = [
    { name: 'p', topic: 'in', operators, to: 'out' },
    { name: 'watch', topic: 'out', handler: ({ data }: CloudEvent) => void seen.push(data) },
  ];
  const config = { ensemble: { replicas: 1, clientPort: 0, inMemory: true }, propagator: 'log', pipelines };
  runtime = await start({ config: unchecked(config), log() {} });
  await runtime.publish('in', unchecked(events.map((event) => ({ type: 'sale', partitionkey: 'k', ...event }))));
  for (const { name } of pipelines) await runtime.catchUp(name);
  assert.equal(seen, expected);
}

function stored<Value>(state: StateStore, name: string, make: () => Value): Value {
  if (state.get(name) === undefined) state.put(name, make());
  return state.get(name) as Value;
}

const COUNTERS: Record<string, (state: StateStore) => unknown> = {
  'one object under two names'(state) {
    const order = stored(state, 'by id', () => ({ count: 0 }));
    stored(state, 'by price', () => order);
    order.count += 1;
    state.put('by id', order);
    return stored(state, 'by price', () => order).count;
  },
  'a getter'(state) {
    const value = stored(state, 'k', () => ({
      items: [] as number[],
      get count() {
        return this.items.length;
      },
    }));
    value.items.push(0);
    state.put('k', value);
    return value.count;
  },
  'an object that is in two lists'(state) {
    const value = stored(state, 'k', () => ({ list: [] as object[], open: [] as object[] }));
    const item = {};
    value.list.push(item);
    value.open.push(item);
    state.put('k', value);
    return value.list.filter((one) => value.open.includes(one)).length;
  },
};

for (const [name, count] of Object.entries(COUNTERS)) {
  t(`${name} stays what it is`, async () => {
    await expectData([operatorOf(count)], [{}, {}, {}], [1, 2, 3]);
  });
}

for (const length of [1, 5000]) {
  const tally = (state: StateStore, { partitionkey }: CloudEvent): unknown => {
    const value = stored(state, 'k', () => ({ keys: {} as Record<string, object>, list: Array(length).fill(0) }));
    value.keys[String(partitionkey)] = {};
    value.list[0] += 1;
    state.put('k', value);
    if (partitionkey === 'bad') throw new Error('no price for this one');
    return `${Object.keys(value.keys)} ${value.list[0]}`;
  };
  const sales = ['a', 'bad', 'c'].map((partitionkey) => ({ partitionkey, time: second(1) }));

  t(`an event that fails leaves no trace in a value of ${length} items`, async () => {
    await expectData([operatorOf(tally)], sales, ['a 1', 'a,c 2']);
  });

  t(`a result that fails leaves no trace in a value of ${length} items`, async () => {
    const window = { use: 'window', options: { tumbling: { sizeMs: 60_000 } } };
    await expectData([window, operatorOf(tally)], [...sales, { time: second(70) }], ['a 1', 'a,c 2']);
  });
}

for (const [kind, part] of Object.entries({ Set: new Set([1]), Map: new Map(), Date: new Date(0) })) {
  t(
    `an event that adds a ${kind} to a large value in place fails alone, because a restart would change that`,
    async () => {
      const count = operatorOf((state, { partitionkey }) => {
        const value = stored(state, 'k', () => ({ count: 0, list: Array(5000).fill(0) }));
        state.put('k', Object.assign(value, { count: value.count + 1 }, partitionkey === 'bad' && { part }));
        return value.count;
      });
      await expectData([count], [{}, { partitionkey: 'bad' }, {}], [1, 2]);
      const [letter, ...others] = await runtime.deadLetters('p');
      assert.match(letter?.cause.message ?? '', new RegExp(`entry "k" of operator own.part is a ${kind}.* plain JSON`));
      assert.equal(others, []);
    },
  );
}

t('an event that stores an instance with a getter fails alone, because a restart would lose the getter', async () => {
  class Priced {
    get total(): number {
      return 1;
    }
  }
  class Cart extends Priced {}
  const store = operatorOf((state, { partitionkey = '' }) => {
    state.put(partitionkey, { carts: [partitionkey === 'bad' ? new Cart() : {}] });
    return partitionkey;
  });
  await expectData([store], [{ partitionkey: 'bad' }, {}], ['k']);
  const [letter] = await runtime.deadLetters('p');
  assert.match(letter?.cause.message ?? '', /entry "bad" of operator own.carts.0 is an instance of Cart.* plain JSON/);
});

t('an output keeps its value if the operator has stored the data of its event, and changes that later', async () => {
  const total = operatorOf((state, { data }) => {
    const first = stored(state, 'k', () => data as { n: number });
    if (first !== data) first.n += 1;
    return first;
  });
  const events = [1, 1, 1].map((n) => ({ data: { n } }));
  await expectData([total], events, [{ n: 1 }, { n: 2 }, { n: 3 }]);
});

t('an output keeps its value if a later operator changes the row of a lookup', async () => {
  const lookup = { use: 'lookup', options: { table: { part: 'type', is: 'row' } } };
  const sell = operatorOf((_, { data }) => {
    (data as { row: { left: number } }).row.left -= 1;
    return data;
  }, true);
  const events = [{ type: 'row', data: { left: 9 } }, { data: {} }, { data: {} }];
  await expectData([lookup, sell], events, [{ row: { left: 8 } }, { row: { left: 7 } }]);
});

t.run();
