/** With `historyMs`, `lookup` gives each event the row that held at its time. */

import { propertiesOf } from '../../../../core/kit/properties.ts';
import lookup from '../../../../plugins/operators/lookup.ts';
import { seededChance } from '../../../../runtime/testing/seeded-chance.ts';
import { type OperatorBench, operatorBench, second } from '../../../support/operator-bench.ts';
import { seedsToPlay } from '../../../support/seeds.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('plugins/operators/lookup: history');

const TABLE = { table: { part: 'type', is: 'price' } };

function price(seconds: number, data: unknown, partitionkey = 'tea') {
  return { type: 'price', time: second(seconds), data, partitionkey };
}

function rowAt(bench: OperatorBench, seconds: number, partitionkey = 'tea'): unknown {
  const [output] = bench.feed({ type: 'sale', time: second(seconds), data: {}, partitionkey });
  return propertiesOf(output?.event.data).row;
}

t('an event gets the row of its time, in whatever order rows, deletions and events come', async () => {
  for (const seed of seedsToPlay(40)) {
    const draw = seededChance(seed);
    const below = (count: number): number => Math.floor(draw() * count);
    const bench = await operatorBench(lookup, { ...TABLE, historyMs: 30_000 });
    const rows: { key: string; seconds: number; row: number | null }[] = [];
    for (let step = 0; step < 300; step += 1) {
      const [key, seconds] = [['a', 'a"', '!clock'][below(3)] ?? '', step - below(30)];
      if (draw() < 0.4) {
        const row = draw() < 0.25 ? null : step;
        rows.push({ key, seconds, row });
        bench.feed(price(seconds, row, key));
        continue;
      }
      const held = rows.filter((one) => one.key === key && one.seconds <= seconds);
      const expected = held.sort((a, b) => a.seconds - b.seconds).at(-1)?.row ?? null;
      assert.is(rowAt(bench, seconds, key), expected, `seed ${seed}, step ${step}`);
    }
    assert.not(bench.lines.some((line) => line.includes('historyMs')));
  }
});

t('replaced and deleted rows expire, and an older event is set aside', async () => {
  const bench = await operatorBench(lookup, { ...TABLE, historyMs: 10_000 });
  bench.feed(price(0, 1), price(10, 2), price(20, 3), price(0, 1, 'gone'), price(5, null, 'gone'));
  assert.equal([rowAt(bench, 19), rowAt(bench, 5)], [2, 1]);
  assert.equal([rowAt(bench, 20), rowAt(bench, 15)], [3, 2]);
  const [old] = bench.feed({ type: 'sale', time: second(5), data: {}, partitionkey: 'tea' });
  assert.match(old?.discard?.detail ?? '', /is older than the history, .*raise historyMs/);
  rowAt(bench, 100);
  const keys = bench.state.names().map((name) => bench.operator.keyOfEntry?.(name));
  // The options, the clock, how far rows have expired, and the latest row with its time.
  assert.equal(keys.sort(), [null, null, null, 'tea', 'tea']);
});

t('an event that is older than the history has no row, as long as none from after its time has expired', async () => {
  const bench = await operatorBench(lookup, { ...TABLE, historyMs: 10_000 });
  const causeAt = (seconds: number) =>
    bench.feed({ type: 'sale', time: second(seconds), data: {}, partitionkey: 'unknown' })[0]?.discard?.cause;
  bench.feed(price(0, 1));
  rowAt(bench, 100);
  assert.is(causeAt(5), undefined);
  bench.feed(price(20, 2));
  rowAt(bench, 101);
  assert.equal([causeAt(5), causeAt(20)], ['late', undefined]);
});

t('rows that are read far ahead of the events expire nothing, and each entry names its key', async () => {
  const bench = await operatorBench(lookup, { ...TABLE, historyMs: 1000 });
  for (let seconds = 0; seconds < 50; seconds += 10) bench.feed(price(seconds, seconds, 'a"b'));
  const keys = new Set(bench.state.names().map((name) => bench.operator.keyOfEntry?.(name)));
  assert.equal(keys, new Set([null, 'a"b']));
  assert.equal([rowAt(bench, 5, 'a"b'), rowAt(bench, 25, 'a"b')], [0, 20]);
});

t('without historyMs, an event gets the last row, and the log warns once if that is of a later time', async () => {
  const bench = await operatorBench(lookup, TABLE);
  bench.feed(price(0, 1), price(10, 2));
  assert.equal([rowAt(bench, 10), bench.lines.length], [2, 0]);
  assert.equal([rowAt(bench, 5), rowAt(bench, 6), bench.lines.length], [2, 2, 1]);
  assert.match(bench.lines[0] ?? '', /got a row from 2024-01-01T00:00:10.000Z.*set historyMs/);
});

t('a row from before historyMs has always held, and the latest row outlasts the option', async () => {
  const plain = await operatorBench(lookup, TABLE);
  plain.feed(price(10, 1));
  const timed = await operatorBench(lookup, { ...TABLE, historyMs: 60_000 }, plain.state);
  timed.feed(price(20, 2));
  assert.equal([rowAt(timed, 0), rowAt(timed, 20)], [1, 2]);
  assert.is(rowAt(await operatorBench(lookup, TABLE, plain.state), 0), 2);
});

t.run();
