import type { OperatorOutput } from '../../../../core/hooks/operator.ts';
import join from '../../../../plugins/operators/join.ts';
import { operatorBench, second } from '../../../support/operator-bench.ts';
import { assert, suite } from '../../../support/suite.ts';

const joins = suite('plugins/operators/join');

const SIDES = { left: { part: 'type', is: 'order' }, right: { part: 'type', is: 'payment' }, withinMs: 10_000 };

const order = (seconds: number, data: unknown, key = 'k') => {
  return { type: 'order', time: second(seconds), data, partitionkey: key };
};
const payment = (seconds: number, data: unknown, key = 'k') => ({ ...order(seconds, data, key), type: 'payment' });

function pairs(outputs: readonly OperatorOutput[]): readonly unknown[] {
  return outputs.map(({ event }) => {
    const { left, right } = event.data as { readonly left: unknown; readonly right: unknown };
    return [left, right];
  });
}

joins('pairs events of one key that are close enough, whichever arrives first', async () => {
  const bench = await operatorBench(join, SIDES);
  assert.equal(bench.feed(order(0, 'a'), payment(5, 'other', 'x')), []);
  const [pair] = bench.feed(payment(10, 'p'));
  assert.equal(
    [pair?.event.type, pair?.event.id, pair?.event.time, pair?.event.partitionkey, pair?.event.data],
    ['join', '1+3', second(10), 'k', { left: 'a', right: 'p' }],
  );
  assert.equal(pairs(bench.feed(payment(10.001, 'too far'), order(12, 'b'))), [
    ['b', 'p'],
    ['b', 'too far'],
  ]);
});

joins('finds the same pairs in any order of arrival', async () => {
  const events = [order(0, 1), payment(4, 2), order(8, 3), payment(13, 4), payment(20, 5)];
  const expected = ['[1,2]', '[3,2]', '[3,4]'];
  const permute = (rest: typeof events): (typeof events)[] =>
    rest.length < 2
      ? [rest]
      : rest.flatMap((one, at) => permute(rest.toSpliced(at, 1)).map((others) => [one, ...others]));
  for (const order_ of permute(events)) {
    const bench = await operatorBench(join, { ...SIDES, withinMs: 9000, outOfOrderMs: 60_000 });
    assert.equal(
      pairs(bench.feed(...order_))
        .map((pair) => JSON.stringify(pair))
        .sort(),
      expected,
    );
  }
});

joins('emits events without a partner once none can arrive', async () => {
  const bench = await operatorBench(join, { ...SIDES, unmatched: 'both' });
  bench.feed(order(0, 'alone'), payment(1, 'paired', 'x'), order(2, 'paired', 'x'));
  assert.equal(pairs(bench.feed(payment(10.5, 'unpaid', 'y'))), [['alone', null]]);
  assert.equal(pairs(bench.feed(order(60, 'late', 'z'))), [[null, 'unpaid']]);
});

joins('forgets expired events, and refuses more than perKeyMax', async () => {
  const bench = await operatorBench(join, { ...SIDES, perKeyMax: 3 });
  for (let n = 0; n < 100; n += 1) bench.feed(order(n * 5, n));
  // The clock and the options take one entry each.
  assert.ok(bench.state.size <= 3 * 2 + 2, `${bench.state.size} entries`);
  const full = await operatorBench(join, { ...SIDES, perKeyMax: 2 });
  full.feed(order(0, 1), order(0, 2));
  assert.throws(() => full.feed(order(0, 3)), /2 events of "k" already wait on the left/);
});

joins('passes on events of neither side unchanged', async () => {
  const bench = await operatorBench(join, SIDES);
  assert.is(bench.feed({ type: 'other', data: 1 })[0]?.event.type, 'other');
});

joins('an event reads none of the waiting events that it does not match, and perKeyMax still holds', async () => {
  const bench = await operatorBench(join, { ...SIDES, perKeyMax: 1200 });
  const range = bench.state.range.bind(bench.state);
  let read = 0;
  bench.state.range = (...bounds) => {
    read += range(...bounds).length;
    return range(...bounds);
  };
  for (let at = 0; at < 1200; at += 1) bench.feed(order(0, at, 'a'), order(0, at), order(0, at, 'z'));
  assert.is(read, 0);
  assert.throws(() => bench.feed(order(0, 'one more')), /1200 events of "k" already wait/);
});

joins.run();
