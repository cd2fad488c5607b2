import type { OperatorOutput } from '../../../../core/hooks/operator.ts';
import filter from '../../../../plugins/operators/filter.ts';
import map from '../../../../plugins/operators/map.ts';
import route from '../../../../plugins/operators/route.ts';
import sample from '../../../../plugins/operators/sample.ts';
import split from '../../../../plugins/operators/split.ts';
import tee from '../../../../plugins/operators/tee.ts';
import { operatorBench } from '../../../support/operator-bench.ts';
import { assert, suite } from '../../../support/suite.ts';

const operators = suite('plugins/operators (stateless)');

const BIG = { part: 'data.n', atLeast: 10 };

function places(outputs: readonly OperatorOutput[]): readonly unknown[] {
  return outputs.map(({ event, topic }) => [event.id, topic]);
}

operators('filter passes on events that meet its condition, and can send the others to a topic', async () => {
  const [small, big] = [{ data: { n: 1 } }, { data: { n: 10 } }];
  assert.equal(places((await operatorBench(filter, { where: BIG })).feed(small, big)), [['2', null]]);
  const sorted = await operatorBench(filter, { where: BIG, otherwise: 'small' });
  assert.equal(places(sorted.feed(small, big)), [
    ['1', 'small'],
    ['2', null],
  ]);
});

operators('route sends events to the topics of the first matching rule, or of all', async () => {
  const rules = [
    { where: BIG, to: ['big', 'audit'] },
    { where: { part: 'type', is: 't' }, to: ['audit', 'typed'] },
  ];
  const events = [{ data: { n: 10 } }, { data: { n: 1 } }, { type: 'u' }];
  assert.equal(places((await operatorBench(route, { rules, otherwise: 'rest' })).feed(...events)), [
    ['1', 'big'],
    ['1', 'audit'],
    ['2', 'audit'],
    ['2', 'typed'],
    ['3', 'rest'],
  ]);
  assert.equal(places((await operatorBench(route, { rules, all: true })).feed(...events)), [
    ['1', 'big'],
    ['1', 'audit'],
    ['1', 'typed'],
    ['2', 'audit'],
    ['2', 'typed'],
    ['3', null],
  ]);
});

operators('tee copies events, and with pass: false passes nothing on', async () => {
  assert.equal(places((await operatorBench(tee, { to: 'copy', where: BIG })).feed({ data: { n: 10 } }, {})), [
    ['1', 'copy'],
    ['1', null],
    ['2', null],
  ]);
  assert.equal(places((await operatorBench(tee, { to: ['a', 'b'], pass: false })).feed({})), [
    ['1', 'a'],
    ['1', 'b'],
  ]);
});

operators('split makes an event of each element, with its own id and key', async () => {
  const bench = await operatorBench(split, { part: 'data.items', type: 'item', key: 'data.sku' });
  const [one, two, none] = bench.feed({ data: { items: [{ sku: 'x' }, {}] }, partitionkey: 'k' }, { data: 1 });
  assert.equal(
    [one, two].map((output) => [output?.event.id, output?.event.type, output?.event.partitionkey, output?.event.data]),
    [
      ['1#1', 'item', 'x', { sku: 'x' }],
      ['1#2', 'item', 'k', {}],
    ],
  );
  assert.equal(none?.event.data, 1);
  assert.equal(bench.feed({ data: { items: [] } }), []);
});

operators('map changes the shape of events, and omits missing parts', async () => {
  const data = { mag: 'data.properties.mag', place: 'data.properties.place', unit: { value: 'Mw' } };
  const bench = await operatorBench(map, { type: 'quake', key: 'data.id', subject: 'data.none', data });
  const [output] = bench.feed({ data: { id: 7, properties: { mag: 5 } }, subject: 's' });
  const { type, partitionkey, subject, data: shaped } = output?.event ?? { type: '' };
  assert.equal([type, partitionkey, subject, shaped], ['quake', '7', 's', { mag: 5, unit: 'Mw' }]);
});

operators('sample always passes on the same events, or whole keys', async () => {
  const events = Array.from({ length: 2000 }, (_, index) => ({ partitionkey: `k${index % 50}` }));
  const [first, again] = [await operatorBench(sample, { rate: 0.25 }), await operatorBench(sample, { rate: 0.25 })];
  const passed = places(first.feed(...events));
  assert.equal(places(again.feed(...events)), passed);
  assert.ok(passed.length > 400 && passed.length < 600, `${passed.length} of 2000`);
  const byKey = (await operatorBench(sample, { rate: 0.5, by: 'partitionkey' })).feed(...events);
  const counts = new Map<unknown, number>();
  for (const { event } of byKey) counts.set(event.partitionkey, (counts.get(event.partitionkey) ?? 0) + 1);
  assert.ok(counts.size > 10 && counts.size < 40, `${counts.size} of 50 keys`);
  assert.ok([...counts.values()].every((count) => count === 40));
});

operators('map sets the time from a date or a Unix time, and fails an event that has neither', async () => {
  const bench = await operatorBench(map, { time: 'data.at', data: { n: 'data.n' } });
  for (const at of ['2024-05-01T12:00:00+02:00', 1_714_557_600, 1_714_557_600_000])
    assert.is(bench.feed({ data: { at } })[0]?.event.time, '2024-05-01T10:00:00.000Z');
  assert.throws(() => bench.feed({ data: {} }), /data.at is absent, not a time/);
  assert.throws(() => bench.feed({ data: { at: 'soon' } }), /expected a time/);
});

operators.run();
