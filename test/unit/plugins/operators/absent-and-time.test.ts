/** Operators with absent values, dots in names, wrong clocks, idle time, time zones and several partitions. */

import { keyAt, partOf } from '../../../../core/events/envelope/parts.ts';
import type { OperatorOutput } from '../../../../core/hooks/operator.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import dedupe from '../../../../plugins/operators/dedupe.ts';
import filter from '../../../../plugins/operators/filter.ts';
import join from '../../../../plugins/operators/join.ts';
import lookup from '../../../../plugins/operators/lookup.ts';
import map from '../../../../plugins/operators/map.ts';
import sample from '../../../../plugins/operators/sample.ts';
import window from '../../../../plugins/operators/window.ts';
import { operatorBench, second } from '../../../support/operator-bench.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('plugins/operators (absent values and time)');

const JOIN = { left: { part: 'type', is: 'l' }, right: { part: 'type', is: 'r' }, withinMs: 10_000 };
const TENS = { tumbling: { sizeMs: 10_000 } };
const YEARS = 10 * 365 * 86_400;
const ABSENT = [{}, { k: null }, { k: '' }];

const at = (seconds: number, type = 'l') => ({ time: second(seconds), type, partitionkey: 'k', data: seconds });

/** The cause of a discard, or the data. */
function told(outputs: readonly OperatorOutput[]): readonly unknown[] {
  return outputs.map(({ event, discard }) => discard?.cause ?? event.data);
}

function counts(outputs: readonly OperatorOutput[]): readonly unknown[] {
  return outputs.map(({ event, discard }) => discard?.cause ?? propertiesOf(event.data).count);
}

t('a path finds names with dots at any depth, and prefers nested fields', async () => {
  const find = (data: unknown, path: string) => partOf({ type: 't', data }, `data.${path}`);
  assert.is(find({ 'pm2.5': 80 }, 'pm2.5'), 80);
  assert.is(find({ 'log.level': 'flat', log: { level: null } }, 'log.level'), null);
  assert.is(find({ 'log.level': 'flat', log: { file: 'x' } }, 'log.level'), 'flat');
  assert.is(find({ labels: { 'app.kubernetes.io/name': [{ 'a.b': 1 }] } }, 'labels.app.kubernetes.io/name.0.a.b'), 1);
  assert.is(find({ a: {} }, 'a.constructor'), undefined);
  const bench = await operatorBench(filter, { where: { part: 'data.log.level', is: 'error' } });
  assert.is(bench.feed({ data: { 'log.level': 'error' } }, { data: { 'log.level': 'info' } }).length, 1);
});

t('0 and false are keys, and objects are keys by their content', () => {
  const keys = [0, false, 'NA', [1, 2], { b: 1, a: 2 }, { a: 2, b: 1 }, [], null].map((data) =>
    keyAt({ type: 't', data }, 'data'),
  );
  assert.equal(keys, ['0', 'false', 'NA', '1,2', '{"a":2,"b":1}', '{"a":2,"b":1}', null, null]);
});

t('join pairs no events without the key: it discards them, or emits them alone for an outer join', async () => {
  const bench = await operatorBench(join, { ...JOIN, by: 'data.k', unmatched: 'left', discarded: 'bin' });
  for (const data of ABSENT) {
    const outputs = bench.feed({ type: 'l', data }, { type: 'r', data });
    assert.equal([told(outputs), outputs[1]?.topic], [[{ left: data, right: null }, 'no-key'], 'bin']);
  }
  assert.equal(bench.feed({ type: 'l', data: { k: { id: 1 } } }, { type: 'r', data: { k: { id: 2 } } }), []);
});

t('dedupe passes events without the part, and says so once', async () => {
  const bench = await operatorBench(dedupe, { by: ['type', 'data.k'] });
  assert.is(bench.feed(...[...ABSENT, ...ABSENT].map((data) => ({ data }))).length, 6);
  assert.equal(bench.lines, ['event 1 has no data.k: such events pass without a check for duplicates']);
});

t('lookup discards a row without a key, and gives it to nobody', async () => {
  const bench = await operatorBench(lookup, { table: { part: 'type', is: 'row' }, by: 'data.k' });
  assert.equal(told(bench.feed({ type: 'row', data: { secret: 1 } }, { data: {} })), ['no-key', { row: null }]);
});

t('sample decides by the id where its part is absent', async () => {
  const bench = await operatorBench(sample, { rate: 0.5, by: 'data.k' });
  const passed = bench.feed(...Array.from({ length: 1000 }, () => ({}))).length;
  assert.ok(passed > 400 && passed < 600, `${passed} of 1000`);
});

t('map replaces bytes with the new data', async () => {
  const [output] = (await operatorBench(map, { data: { kind: 'type' } })).feed({ data_base64: 'AA==' });
  assert.equal([output?.event.data, output?.event.data_base64], [{ kind: 't' }, undefined]);
});

t('aggregates of numbers leave out missing values, and a count of a part leaves out no string', async () => {
  const rules = ['sum', 'mean', 'min', 'count'].map((by) => [`${by}Of`, { by, of: 'data' }]);
  const bench = await operatorBench(window, {
    ...TENS,
    aggregates: { count: { by: 'count' }, ...Object.fromEntries(rules) },
  });
  const values = [1.5, null, '', 'NA', ' n/a ', undefined, 2.5].map((data) => ({ time: second(1), data }));
  const results = bench.feed(...values, { time: second(10), data: null }, at(20)).map(({ event }) => {
    const { count, countOf, sumOf, meanOf, minOf } = propertiesOf(event.data);
    return [count, countOf, sumOf, meanOf, minOf];
  });
  assert.equal(results, [
    [7, 5, 4, 2, 1.5],
    [1, 0, null, null, null],
  ]);
});

/** On a virtual clock, there is no limit by default. */
const HOUR_AHEAD = { aheadMs: 3_600_000 };

t('an event from a clock that is years ahead is discarded, and makes no other late', async () => {
  const windows = await operatorBench(window, { ...TENS, ...HOUR_AHEAD, discarded: 'bin', late: 'late' });
  const outputs = windows.feed(at(1), at(YEARS), at(2), at(10), at(3));
  assert.equal(counts(outputs), ['too-early', 2, 'late']);
  assert.equal(
    outputs.map(({ topic }) => topic),
    ['bin', null, 'late'],
  );
  const joins = await operatorBench(join, { ...JOIN, ...HOUR_AHEAD });
  assert.equal(told(joins.feed(at(1), at(YEARS), at(2, 'r'))), ['too-early', { left: 1, right: 2 }]);
});

t('a stream in the future works, and event time starts again if its first event had a wrong clock', async () => {
  const forecast = await operatorBench(window, { ...TENS, ...HOUR_AHEAD });
  assert.equal(counts(forecast.feed(at(YEARS), at(YEARS + 86_400), at(2 * YEARS))), [1, 1]);
  const wrong = await operatorBench(window, { ...TENS, ...HOUR_AHEAD });
  assert.equal(counts(wrong.feed(at(YEARS), at(1), at(2), at(YEARS), at(10))), ['too-early', 2]);
  assert.match(wrong.lines.join('\n'), /^event time was 87576 h in the future, so a clock was wrong/);
});

t('aheadMs sets how far a clock may be ahead', async () => {
  const bench = await operatorBench(window, { ...TENS, aheadMs: 60_000 });
  bench.nowMs = Date.parse(second(0));
  assert.equal(counts(bench.feed(at(0), at(61), at(60))), ['too-early', 1]);
});

t('dedupe finds the duplicates of senders with wrong clocks, and forgets no others because of them', async () => {
  const bench = await operatorBench(dedupe, { withinMs: 10_000 });
  const events = [1, YEARS, -YEARS].map((seconds) => ({ ...at(seconds), id: `e${seconds}` }));
  assert.equal(told(bench.feed(...events, ...events)), [1, YEARS, -YEARS]);
});

t('dedupe forgets nothing for a duplicate, and warns when keysMax makes it forget', async () => {
  const bench = await operatorBench(dedupe, { keysMax: 2 });
  const feed = (ids: string) => bench.feed(...[...ids].map((id) => ({ id }))).map(({ event }) => event.id);
  assert.equal([feed('abba'), bench.lines], [['a', 'b'], []]);
  feed('cd');
  assert.equal(bench.lines, ['more than 2 events within withinMs: duplicates of the oldest pass. Raise keysMax']);
});

t('a join discards an event whose partners may be gone, and does not call it unmatched', async () => {
  const bench = await operatorBench(join, { ...JOIN, unmatched: 'right' });
  assert.equal(told(bench.feed(at(1), at(60), at(2, 'r'), at(120))), ['late']);
});

t('events that waited in the topic are not late, however long', async () => {
  const bench = await operatorBench(window, { ...TENS, idleMs: 1000 });
  bench.feed(at(1));
  bench.nowMs += 3_600_000;
  assert.equal(counts(bench.feed(at(2), at(3), at(10))), [3]);
});

t('idle time counts from the last event and the last pause, and makes late only what it has closed', async () => {
  const bench = await operatorBench(window, { ...TENS, idleMs: 5000 });
  for (let count = 0; count < 9; count += 1) {
    bench.feed(at(1));
    bench.nowMs += 4000;
    assert.equal(bench.tick(), []);
  }
  bench.nowMs += 3_600_000;
  bench.runningMs = 4999;
  assert.equal(bench.tick(), []);
  bench.runningMs = 5000;
  assert.equal(counts(bench.tick()), [9]);
  bench.state.commit();
  assert.equal([bench.tick(), bench.state.changedKeys], [[], 0], 'an idle partition writes nothing');
  assert.equal(counts(bench.feed(at(2), at(11), at(20))), ['late', 1]);
});

t('a session that is over takes no more events, even while it waits for its turn to close', async () => {
  const bench = await operatorBench(window, { session: { gapMs: 10_000 } });
  const many = Array.from({ length: 600 }, (_, index) => ({ ...at(0), partitionkey: `a${index}` }));
  const outputs = [...bench.feed(...many, at(0), { ...at(12), partitionkey: 'z' }, at(5)), ...bench.tick()];
  assert.equal(counts(outputs.filter(({ event }) => event.partitionkey === 'k')), [1]);
});

t('days begin at midnight in their zone, also when clocks change', async () => {
  const cases = [
    ['Europe/Berlin', 1, '2023-03-26T12:00:00Z', '2023-03-25T23:00', '2023-03-26T22:00'],
    ['Europe/Berlin', 1, '2023-10-29T22:59:59.999Z', '2023-10-28T22:00', '2023-10-29T23:00'],
    ['Asia/Kathmandu', 1, '2023-05-01T18:15:00Z', '2023-05-01T18:15', '2023-05-02T18:15'],
    ['Pacific/Kiritimati', 1, '2023-05-01T10:00:00Z', '2023-05-01T10:00', '2023-05-02T10:00'],
    // This day had no midnight, and the next zone skipped a whole day.
    ['America/Sao_Paulo', 1, '2018-11-04T03:00:00Z', '2018-11-04T03:00', '2018-11-05T02:00'],
    ['Pacific/Apia', 1, '2011-12-30T09:00:00Z', '2011-12-29T10:00', '2011-12-30T10:00'],
    ['America/New_York', 7, '2023-03-13T03:00:00Z', '2023-03-06T05:00', '2023-03-13T04:00'],
    ['UTC', 7, '1969-12-31T00:00:00Z', '1969-12-29T00:00', '1970-01-05T00:00'],
  ] as const;
  for (const [timezone, count, time, start, end] of cases) {
    const bench = await operatorBench(window, { days: { timezone, count } });
    const expected = { key: '', start: `${start}:00.000Z`, end: `${end}:00.000Z`, count: 1 };
    assert.equal(told(bench.feed({ time }, at(0))), [expected]);
  }
  await assert.rejects(operatorBench(window, { days: { timezone: 'Mars/Base' } }), /expected an IANA time zone/);
  await assert.rejects(operatorBench(window, { hopping: { sizeMs: 1e12, everyMs: 1 } }), /a larger everyMs/);
});

t('each operator with state warns once when equal keys are in two partitions, and only then', async () => {
  const operators = [
    [window, { ...TENS, by: 'data' }],
    [join, { ...JOIN, by: 'data' }],
    [dedupe, { by: ['data'] }],
    [lookup, { table: { part: 'type', is: 'row' }, by: 'data' }],
  ] as const;
  for (const [plugin, options] of operators) {
    const bench = await operatorBench(plugin, options);
    const feed = (partition: number, seconds: number): number => {
      bench.partition = partition;
      bench.feed(at(seconds));
      return bench.lines.length;
    };
    assert.equal([feed(0, 1), feed(1, 2), feed(0, 1), feed(3, 1), feed(0, 2)], [0, 0, 0, 1, 1]);
    assert.match(bench.lines.join(), /events with the same data are in partitions 0 and 3/);
  }
});

t.run();
