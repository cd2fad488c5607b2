/** A large total is copied once for each batch, and gives the results that a copy for each value gives. */

import { definePipeline, type PipelineDefinition, type Stream } from '../../../plugins/streams/index.ts';
import { type TestTopology, testTopology } from '../../../runtime/app/testing.ts';
import { seededChance } from '../../../runtime/testing/seeded-chance.ts';
import { assert, suite } from '../../support/suite.ts';
import { at, numbers, TEN_SECONDS } from './support.ts';

const t = suite('scenario/streams/large totals');
let topology: TestTopology;

interface Total {
  readonly padding: number[];
  seen: unknown[];
}

const seed = (): Total => ({ padding: Array.from({ length: 200 }, () => 0), seen: [] });

function push(total: Total, value: number): Total {
  total.seen.push(value);
  return total;
}

function fail(why: string): never {
  throw new Error(why);
}

/** The values of key `a` come in one batch. */
async function run(definition: PipelineDefinition, values: readonly number[]): Promise<void> {
  topology = await testTopology({ handlers: [definition] });
  await topology.publish(
    numbers,
    values.map((value) => at(1, 'a', value)),
  );
}

const seenBy = async (key: string) => ((await topology.stateOf('totals', key)) as Total | undefined)?.seen;
const failures = (): readonly string[] =>
  topology.deadLetters().map(({ cause }) => cause.message.replace(/^.*?: /, ''));
const keeping = (add: (total: Total, value: number) => Total) =>
  definePipeline('totals', (from) => from(numbers).scan(add, seed()).keep());

t.after.each(() => topology?.close());

t('add gets one copy for all values of a batch, and another one in the next', async () => {
  const copies = new Set<Total>();
  await run(
    keeping((total, value) => (copies.add(total) ? push(total, value) : total)),
    [1, 2, 3],
  );
  await topology.publish(numbers, [at(1, 'a', 4), at(1, 'a', 5)]);
  assert.equal(
    [...copies].map(({ seen }) => seen),
    [
      [1, 2, 3],
      [1, 2, 3, 4, 5],
    ],
  );
  assert.equal(await seenBy('a'), [1, 2, 3, 4, 5]);
});

t('a later step other than keep gets its own total', async () => {
  const totals = definePipeline('totals', (from) => from(numbers).scan(push, seed()).keep().to('out'));
  await run(totals, [1, 2]);
  assert.equal(
    topology.events('out').map(({ event }) => (event.data as Total).seen),
    [[1], [1, 2]],
  );
});

t("a throw leaves no trace, and only that key's add runs again", async () => {
  const calls: string[] = [];
  const totals = definePipeline('totals', (from) => {
    const values = from(numbers).filter((value) => calls.push(`filter ${value}`) > 0);
    const add = (total: Total, value: number): Total => {
      calls.push(`add ${value}`);
      return push(total, value).seen.includes(-1) ? fail('in add') : total;
    };
    values.scan(add, seed()).keep();
    values.map((value) => (value === -2 ? fail('later') : value)).to('out');
  });
  topology = await testTopology({ handlers: [totals] });
  await topology.publish(numbers, [at(1, 'b', 9), ...[1, -1, 2, -2].map((value) => at(1, 'a', value))]);
  assert.equal([await seenBy('a'), await seenBy('b')], [[1, 2], [9]]);
  assert.equal(failures(), ['step scan: in add', 'step map: later']);
  assert.equal(calls.filter((call, index) => calls.indexOf(call) < index).toSorted(), ['add 1', 'add 2']);
});

t('if add throws when it runs again, the batch does, and no failed value stays in the total', async () => {
  let ones = 0;
  const add = (total: Total, value: number): Total => {
    push(total, value);
    return value === -1 || (value === 1 && ++ones === 2) ? fail('no') : total;
  };
  await run(keeping(add), [1, 2, -1, 3]);
  assert.equal([await seenBy('a'), failures()], [[1, 2, 3], ['step scan: no']]);
});

t('a total that is not JSON fails only the event that made it so', async () => {
  const add = (total: Total, value: number): Total => {
    total.seen.push(value === 2 ? new Set() : value === 4 ? total : value);
    return total;
  };
  await run(keeping(add), [1, 2, 3, 4, 5]);
  assert.equal(await seenBy('a'), [1, 3, 5]);
  assert.match(failures().join(), /seen\.1 is a Set.*a cycle/);
});

t('add changes no constant that it has put into the total, or returned', async () => {
  const [empty, none] = [seed(), [] as unknown[]];
  const add = (total: Total, value: number): Total =>
    value === 0 ? empty : value === -1 ? Object.assign(total, { seen: none }) : push(total, value);
  await run(keeping(add), [1, 0, 2, -1, 3, 4]);
  assert.equal([await seenBy('a'), empty.seen, none], [[3, 4], [], []]);
});

t('a total that grows too large to keep leaves the last one that fits', async () => {
  const add = (total: Total, value: number): Total => {
    total.seen.push(value === 3 ? 'x'.repeat(1_000_000) : value);
    return total;
  };
  await run(keeping(add), [1, 2, 3]);
  assert.equal([await seenBy('a'), failures().length], [[1, 2], 1]);
});

t('add runs once for each value, also if one event has several and the total may be too large to keep', async () => {
  const calls: number[] = [];
  const add = (total: Total, value: number): Total => {
    calls.push(value);
    total.seen = ['x'.repeat(value === 5 ? 1_000_000 : 400_000), value];
    return total;
  };
  const totals = definePipeline('totals', (from) =>
    from(numbers)
      .flatMap((value) => [value, value + 1])
      .scan(add, seed())
      .keep(),
  );
  await run(totals, [0, 2, 4]);
  assert.equal([calls, (await seenBy('a'))?.[1], failures().length], [[0, 1, 2, 3, 4, 5], 4, 1]);
});

/** By the value's remainder: in place, as a new object, or with a throw after a change. */
const STYLES: readonly ((total: Total, value: number) => Total)[] = [
  push,
  push,
  (total, value) => ({ ...total, seen: [...total.seen, value] }),
  (total, value) => ({ ...push(total, value) }),
  (total, value) => Object.assign(total, { seen: [total.seen.length, { value }] }),
  (total, value) => Object.assign(total, { padding: total.padding.fill(value, 0, 3) }),
  (total, value) => (push(total, value).seen.length % 2 === 0 ? fail('in add') : total),
];

t('with random values and failures, a draft ends as a total that is copied for each value does', async () => {
  const define = (name: string, end: (totals: Stream<Total>) => Stream<Total>) =>
    definePipeline(name, (from) => {
      const values = from(numbers).flatMap((value) => [value, value >> 1]);
      const all = values.merge(values.process({ handle: (value) => ({ emit: [value + 1, value + 2] }) }));
      end(all.scan((total, value) => STYLES[value % STYLES.length]?.(total, value) ?? total, seed())).keep();
      all.filter((value) => (value % 23 === 0 ? fail('later') : false)).to('none');
    });
  const copied = define('copied', (totals) => totals.map((total) => total));
  topology = await testTopology({ handlers: [define('drafted', (totals) => totals), copied] });
  const chance = seededChance(1);
  const below = (count: number): number => Math.floor(chance() * count);
  for (let round = 0; round < 8; round += 1) {
    await topology.publish(
      numbers,
      Array.from({ length: 30 }, () => at(round, `k${below(2)}`, below(1000))),
    );
    for (const key of ['k0', 'k1'])
      assert.equal(await topology.stateOf('drafted', key), await topology.stateOf('copied', key));
  }
  assert.ok(failures().length > 40);
});

t('reduce gets one copy for each window of a batch, and a throw leaves no trace', async () => {
  const copies = new Set<Total>();
  const add = (total: Total, value: number): Total => {
    if (value > 1) copies.add(total);
    return push(total, value).seen.includes(-1) ? fail('no') : total;
  };
  const totals = definePipeline('totals', (from) =>
    from(numbers)
      .window(TEN_SECONDS)
      .reduce(add, seed())
      .map(({ value }) => value)
      .keep(),
  );
  await run(totals, [1, 2, 3, 4]);
  assert.is(copies.size, 1);
  await topology.publish(numbers, [at(1, 'a', 5), at(1, 'a', -1), at(1, 'a', 6), at(10, 'a', 0)]);
  assert.equal(await seenBy('a'), [1, 2, 3, 4, 5, 6]);
});

t.run();
