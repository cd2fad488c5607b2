import dedupe from '../../../../plugins/operators/dedupe.ts';
import lookup from '../../../../plugins/operators/lookup.ts';
import { operatorBench, second } from '../../../support/operator-bench.ts';
import { assert, suite } from '../../../support/suite.ts';

const operators = suite('plugins/operators (stateful)');

operators('dedupe drops repeated events within withinMs', async () => {
  const bench = await operatorBench(dedupe, { withinMs: 10_000 });
  const at = (seconds: number, id: string) => ({ id, time: second(seconds) });
  assert.equal(
    bench.feed(at(0, 'a'), at(1, 'a'), at(1, 'b'), at(9, 'a'), at(11, 'c'), at(11, 'a')).map(({ event }) => event.id),
    ['a', 'b', 'c', 'a'],
  );
});

operators('dedupe ignores expired events even while they are stored', async () => {
  const bench = await operatorBench(dedupe, { withinMs: 1000 });
  const ids = Array.from({ length: 3000 }, (_, index) => `e${index}`);
  bench.feed(...ids.map((id) => ({ id, time: second(0) })));
  // One event forgets a part of them: all that it changes is one transaction.
  bench.state.commit();
  assert.is(bench.feed({ id: 'next', time: second(10) }).length, 1);
  assert.ok(bench.state.changedKeys < 1000, `${bench.state.changedKeys} keys changed`);
  assert.is(bench.feed({ id: 'e2999', time: second(10) }, { id: 'e2999', time: second(10) }).length, 1);
  for (let count = 0; count < 20; count += 1) bench.feed({ id: `last${count}`, time: second(11) });
  assert.is(bench.state.get('!count'), 22);
});

operators('dedupe compares the configured parts', async () => {
  const bench = await operatorBench(dedupe, { by: ['data.order', 'type'] });
  const outputs = bench.feed({ data: { order: 1 } }, { data: { order: 1 } }, { data: { order: 1 }, type: 'u' });
  assert.is(outputs.length, 2);
});

operators('dedupe forgets the oldest events beyond keysMax', async () => {
  const bench = await operatorBench(dedupe, { keysMax: 3, withinMs: 1e9 });
  const at = (seconds: number, id: string) => ({ id, time: second(seconds) });
  bench.feed(at(1, 'a'), at(2, 'b'), at(3, 'c'), at(4, 'd'));
  // The clock, the count and the options take one entry each.
  assert.ok(bench.state.size <= 3 * 2 + 3, `${bench.state.size} entries`);
  assert.equal(
    bench.feed(at(5, 'd'), at(5, 'c'), at(5, 'a')).map(({ event }) => event.id),
    ['a'],
  );
});

operators('by default, dedupe remembers any number of events within withinMs', async () => {
  const bench = await operatorBench(dedupe, {});
  const time = second(1);
  for (let id = 0; id <= 100_000; id += 1) bench.feed({ id: String(id), time });
  assert.equal(bench.feed({ id: '0', time }), []);
});

operators('lookup joins events with the newest row of their key', async () => {
  const bench = await operatorBench(lookup, { table: { part: 'type', is: 'user' }, by: 'data.user', as: 'profile' });
  const user = (data: unknown, id: string) => ({ type: 'user', data, partitionkey: id });
  const row = await operatorBench(lookup, { table: { part: 'type', is: 'user' }, as: 'profile' });
  const seen = row
    .feed(
      { partitionkey: '7', data: { n: 1 } },
      user({ name: 'Ann' }, '7'),
      { partitionkey: '7', data: { n: 2 } },
      user({ name: 'Anne' }, '7'),
      { partitionkey: '7', data: 3 },
      user(null, '7'),
      { partitionkey: '7', data: { n: 4 } },
    )
    .map(({ event }) => event.data);
  assert.equal(seen, [
    { n: 1, profile: null },
    { n: 2, profile: { name: 'Ann' } },
    { value: 3, profile: { name: 'Anne' } },
    { n: 4, profile: null },
  ]);
  assert.equal(bench.feed({ data: { user: 9 } })[0]?.event.data, { user: 9, profile: null });
});

operators('lookup takes bytes as a row, and joins events whose data is bytes', async () => {
  const bench = await operatorBench(lookup, { table: { part: 'type', is: 'user' } });
  const [joined] = bench.feed(
    { type: 'user', partitionkey: '7', data_base64: 'AAE=' },
    { partitionkey: '7', data_base64: 'AAI=' },
  );
  assert.equal(joined?.event.data, { data_base64: 'AAI=', row: { data_base64: 'AAE=' } });
});

operators('lookup drops events without a row if asked to', async () => {
  const bench = await operatorBench(lookup, { table: { part: 'type', is: 'user' }, missing: 'drop' });
  assert.equal(bench.feed({ partitionkey: 'x', data: {} }), []);
});

operators.run();
