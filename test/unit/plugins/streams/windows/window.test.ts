import { StateTable } from '../../../../../core/events/operators/state-table.ts';
import type { OperatorOutput } from '../../../../../core/hooks/operator.ts';
import { propertiesOf } from '../../../../../core/kit/properties.ts';
import window from '../../../../../plugins/operators/window.ts';
import { type Accumulator, accumulate, listOf, resultsOf } from '../../../../../plugins/streams/windows/aggregates.ts';
import { AggregatePieces } from '../../../../../plugins/streams/windows/pieces.ts';
import { operatorBench, second } from '../../../../support/operator-bench.ts';
import { assert, suite } from '../../../../support/suite.ts';

const windows = suite('plugins/streams/windows');

const SUM = { total: { by: 'sum', of: 'data' }, count: { by: 'count' } };

function at(seconds: number, data = 1, key = 'k') {
  return { time: second(seconds), data, partitionkey: key };
}

/** Group, start and end in seconds, and the aggregates. */
function seen(outputs: readonly OperatorOutput[]): readonly unknown[] {
  const seconds = (text: unknown): number => (Date.parse(String(text)) - Date.UTC(2024, 0, 1)) / 1000;
  return outputs.map(({ event }) => {
    const { key, start, end, ...rest } = event.data as Readonly<Record<string, unknown>>;
    return [key, seconds(start), seconds(end), rest];
  });
}

windows(
  'tumbling: each event counts once, each window is emitted once, by key, when the watermark passes its end',
  async () => {
    const bench = await operatorBench(window, { tumbling: { sizeMs: 10_000 }, aggregates: SUM });
    assert.equal(bench.feed(at(0), at(9.999, 2), at(3, 5, 'other')), []);
    assert.equal(seen(bench.feed(at(10, 7))), [
      ['k', 0, 10, { total: 3, count: 2 }],
      ['other', 0, 10, { total: 5, count: 1 }],
    ]);
    const [closed] = bench.feed(at(35));
    assert.equal(
      [closed?.event.id, closed?.event.time, closed?.event.partitionkey, closed?.event.type],
      ['k@2024-01-01T00:00:10.000Z/2024-01-01T00:00:20.000Z', second(20), 'k', 'window'],
    );
  },
);

windows('many due windows close in several steps, each once, and accept no late events meanwhile', async () => {
  const bench = await operatorBench(window, { tumbling: { sizeMs: 10_000 }, lateMs: 60_000, aggregates: SUM });
  const keys = Array.from({ length: 1200 }, (_, index) => `g${index}`);
  bench.feed(...keys.map((key) => at(1, 1, key)));
  bench.state.commit();
  const closed = bench.feed(at(12, 1, 'next'));
  assert.is(closed.length, 200);
  assert.ok(bench.state.changedKeys < 1000, `${bench.state.changedKeys} keys changed`);
  // Due, not emitted yet, and amended in time: it is counted, and seen once.
  const open = keys.find((key) => closed.every(({ event }) => event.partitionkey !== key)) ?? '';
  closed.push(...bench.feed(at(2, 1, open)));
  for (let tick = 0; tick < 4; tick += 1) closed.push(...bench.tick());
  assert.is(new Set(closed.map(({ event }) => event.id)).size, 1200);
  assert.is(closed.length, 1200);
  const total = closed.reduce((sum, { event }) => sum + Number(propertiesOf(event.data).total), 0);
  assert.is(total, 1201);
});

windows('hopping: an event counts in each window that contains its time', async () => {
  const bench = await operatorBench(window, { hopping: { sizeMs: 20_000, everyMs: 10_000 }, aggregates: SUM });
  bench.feed(at(15, 3));
  assert.equal(seen(bench.feed(at(60))), [
    ['k', 0, 20, { total: 3, count: 1 }],
    ['k', 10, 30, { total: 3, count: 1 }],
  ]);
});

windows('sessions last until a gap, and an event between two sessions joins them', async () => {
  const bench = await operatorBench(window, { session: { gapMs: 10_000 }, aggregates: SUM, outOfOrderMs: 60_000 });
  bench.feed(at(0, 1), at(5, 2), at(20, 4), at(22, 8), at(12, 16), at(50, 32));
  assert.equal(seen(bench.feed(at(200))), [
    ['k', 0, 32, { total: 31, count: 5 }],
    ['k', 50, 60, { total: 32, count: 1 }],
  ]);
});

windows('events out of order count in their windows within outOfOrderMs', async () => {
  const bench = await operatorBench(window, { tumbling: { sizeMs: 10_000 }, aggregates: SUM, outOfOrderMs: 5000 });
  assert.equal(bench.feed(at(9), at(14), at(8)), []);
  assert.equal(seen(bench.feed(at(15))), [['k', 0, 10, { total: 2, count: 2 }]]);
});

windows('late events amend a closed window within lateMs, and then go to the late topic', async () => {
  const options = { tumbling: { sizeMs: 10_000 }, aggregates: SUM, lateMs: 10_000, late: 'late' };
  const bench = await operatorBench(window, options);
  bench.feed(at(5));
  assert.equal(seen(bench.feed(at(10))), [['k', 0, 10, { total: 1, count: 1 }]]);
  const [first, second_] = bench.feed(at(6, 10), at(7, 100));
  assert.equal(seen([first, second_].flatMap((output) => output ?? [])), [
    ['k', 0, 10, { total: 11, count: 2, revision: 1 }],
    ['k', 0, 10, { total: 111, count: 3, revision: 2 }],
  ]);
  assert.match(String(second_?.event.id), /~2$/);
  bench.feed(at(20));
  const late = bench.feed(at(6));
  assert.equal(
    late.map(({ topic, event }) => [topic, event.data]),
    [['late', 1]],
  );
});

windows('expired windows leave nothing in the state', async () => {
  const bench = await operatorBench(window, { tumbling: { sizeMs: 1000 }, lateMs: 1000 });
  let emitted = 0;
  for (let n = 0; n < 200; n += 1) emitted += bench.feed(at(n, 1, `k${n % 10}`)).length;
  assert.ok(emitted >= 198, `${emitted} windows`);
  assert.ok(bench.state.size <= 4, `${bench.state.size} entries`);
});

windows('an idle partition closes its last windows after idleMs', async () => {
  const bench = await operatorBench(window, { tumbling: { sizeMs: 10_000 }, idleMs: 5000 });
  bench.feed(at(3));
  bench.nowMs += 4999;
  assert.equal(bench.tick(), []);
  bench.nowMs += 2001;
  assert.equal(seen(bench.tick()), [['k', 0, 10, { count: 1 }]]);
  assert.equal(bench.tick(), []);
});

windows('each aggregate is correct, also for joined sessions', async () => {
  const rules = Object.fromEntries(
    ['min', 'max', 'mean', 'first', 'last', 'sum', 'collect'].map((by) => [by, { by, of: 'data' }]),
  );
  const expected = { min: 1, max: 9, mean: 4.5, first: 5, last: 3, sum: 18, collect: [5, 1, 9, 3] };
  for (const kind of [{ tumbling: { sizeMs: 60_000 } }, { session: { gapMs: 10_000 } }]) {
    const bench = await operatorBench(window, { ...kind, aggregates: rules, outOfOrderMs: 60_000 });
    bench.feed(at(0, 5), at(8, 1), at(16, 9), at(24, 3));
    const [[, , , results] = []] = seen(bench.feed(at(600))) as readonly (readonly unknown[])[];
    assert.equal(results, expected);
  }
});

windows('an event whose value is not a number fails and changes nothing', async () => {
  const bench = await operatorBench(window, { tumbling: { sizeMs: 10_000 }, aggregates: SUM });
  assert.throws(() => bench.feed({ time: second(1), data: 'x' }), /data is "x", not a number/);
  assert.equal(bench.feed(at(20)), []);
});

windows('contradictory options are refused with the reason', async () => {
  const refused: readonly (readonly [unknown, RegExp])[] = [
    [{}, /expected one of tumbling, hopping, session/],
    [{ tumbling: { sizeMs: 1 }, session: { gapMs: 1 } }, /expected one of/],
    [{ hopping: { sizeMs: 10, everyMs: 20 } }, /hopping: expected everyMs of at most sizeMs/],
    [{ session: { gapMs: 10 }, lateMs: 5 }, /closed sessions are not amended/],
    [{ tumbling: { sizeMs: 10 }, aggregates: { s: { by: 'sum' } } }, /aggregates\.s: expected "of"/],
  ];
  for (const [options, message] of refused) await assert.rejects(operatorBench(window, options), message);
});

windows('take gives a part of the extreme event, whatever the order of arrival', async () => {
  const aggregates = {
    low: { by: 'min', of: 'data', take: 'subject' },
    high: { by: 'max', of: 'data', take: 'subject' },
  };
  const events = [
    { ...at(0, 9), subject: 'earlier' },
    { ...at(8, 9), subject: 'a later one' },
    { ...at(4, 2), subject: 'b' },
    { ...at(4, 2), subject: 'a' },
    { ...at(5), data: null, subject: 'missing' },
  ];
  for (const kind of [{ tumbling: { sizeMs: 10_000 } }, { session: { gapMs: 5000 } }]) {
    for (const order of [events, events.toReversed()]) {
      const bench = await operatorBench(window, { ...kind, outOfOrderMs: 10_000, aggregates });
      const results = bench.feed(...order, at(2000)).map(({ event }) => propertiesOf(event.data));
      assert.equal(
        results.map(({ low, high }) => [low, high]),
        [['a', 'earlier']],
      );
    }
  }
});

windows('an open window keeps its extreme value if a deploy adds or removes take', () => {
  const rules = (take: string | null) => ({ top: { by: 'max', of: 'data', take, max: 1, p: null } }) as const;
  const partsOf = (data: number) => (name: string) => (name === 'id' ? `e${data}` : data);
  const pieces = new AggregatePieces(new StateTable(), '');
  const add = (take: string | null, sum: Accumulator | null, value: number, timeMs: number) =>
    accumulate(listOf(rules(take)), sum, { key: '', timeMs, id: '', part: partsOf(value) }, pieces);
  const result = (before: string | null, after: string | null, value: number) =>
    resultsOf(listOf(rules(after)), add(after, add(before, null, 5, 0), value, 1), pieces).top;
  assert.equal([result('id', null, 3), result(null, 'id', 3), result(null, 'id', 7)], [5, null, 'e7']);
});

windows.run();
