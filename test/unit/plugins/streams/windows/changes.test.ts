/** Windows through random changes of their options, and the cost of an event beside many open sessions. */

import type { OperatorOutput } from '../../../../../core/hooks/operator.ts';
import { propertiesOf } from '../../../../../core/kit/properties.ts';
import window from '../../../../../plugins/operators/window.ts';
import { seededChance } from '../../../../../runtime/testing/seeded-chance.ts';
import { operatorBench, second } from '../../../../support/operator-bench.ts';
import { seedsToPlay } from '../../../../support/seeds.ts';
import { assert, suite } from '../../../../support/suite.ts';
import { faultOf, type Sale, type WindowOptions } from '../../../../support/window-truth.ts';

const t = suite('plugins/streams/windows: changes');

const KINDS = [
  { tumbling: { sizeMs: 10_000 } },
  { tumbling: { sizeMs: 30_000 } },
  { tumbling: { sizeMs: 7000 } },
  { hopping: { sizeMs: 30_000, everyMs: 10_000 } },
  { session: { gapMs: 3000 } },
  { session: { gapMs: 9000 } },
];

function drawOptions(pick: <Item>(items: readonly Item[]) => Item): WindowOptions {
  const kind = pick(KINDS);
  const value = { by: pick(['sum', 'sum', 'mean', 'max']), of: 'data.amount' };
  const lateMs = 'session' in kind ? 0 : pick([0, 0, 12_000]);
  return {
    ...kind,
    lateMs,
    outOfOrderMs: pick([0, 4000]),
    aggregates: { ids: { by: 'collect', of: 'id', max: 1000 }, value },
  };
}

t(
  'through any changes, each result is true or partial, each event is in a result, and nothing stays behind',
  async () => {
    let partials = 0;
    for (const seed of seedsToPlay(60)) {
      const draw = seededChance(seed);
      const pick = <Item>(items: readonly Item[]): Item => items[Math.floor(draw() * items.length)] as Item;
      let options = drawOptions(pick);
      let bench = await operatorBench(window, options);
      const [counted, emitted] = [[] as Sale[], new Set<unknown>()];
      const check = (outputs: readonly OperatorOutput[]): void => {
        for (const { event } of outputs.filter(({ discard }) => discard === undefined)) {
          assert.is(faultOf(event, options, counted), null, `seed ${seed}: ${faultOf(event, options, counted)}`);
          for (const id of propertiesOf(event.data).ids as readonly string[]) emitted.add(id);
          if (event.partial === true) partials += 1;
          assert.not(event.partial === true && Date.parse(event.time ?? '') > Date.parse(second(400)), `seed ${seed}`);
        }
      };
      for (const step of [...Array(120).keys(), 500, 501, 502, 600, 700]) {
        if (step < 120 && draw() < 0.03) {
          const { aggregates, outOfOrderMs, ...kind } = drawOptions(pick);
          options = pick([
            { ...options, aggregates },
            { ...options, outOfOrderMs },
            { ...kind, aggregates: options.aggregates },
          ]);
          bench = await operatorBench(window, options, bench.state);
        }
        const time = second(step - pick([0, 0, 0, 0, 3, 8]));
        const sale = { id: `e${step}`, partitionkey: pick(['a', 'b', 'c']), time, data: { amount: step } };
        const outputs = bench.feed(sale);
        if (outputs.every(({ discard, letter }) => discard === undefined || letter === 'partly')) counted.push(sale);
        check(outputs);
      }
      const missing = counted.filter(({ id }) => id !== 'e700' && !emitted.has(id));
      assert.equal(missing, [], `seed ${seed}`);
      const others = bench.state.names().filter((name) => bench.operator.keyOfEntry?.(name) === null);
      assert.equal(others.sort(), ['\u0001definition', '!clock'], `seed ${seed}`);
      assert.ok(bench.state.size <= 5, `seed ${seed}: ${bench.state.size} entries`);
    }
    assert.ok(partials > 0);
  },
);

t('a new window with the end of an open one leaves that its start', async () => {
  const at = (seconds: number) => ({ time: second(seconds), partitionkey: 'k' });
  const before = await operatorBench(window, { tumbling: { sizeMs: 300_000 } });
  before.feed(at(70), at(80));
  const after = await operatorBench(window, { tumbling: { sizeMs: 60_000 } }, before.state);
  const results = after.feed(at(250), at(300)).map(({ event }) => [event.data, event.partial]);
  assert.equal(results, [
    [{ key: 'k', start: second(0), end: second(300), count: 2, partial: true }, true],
    [{ key: 'k', start: second(240), end: second(300), count: 1 }, undefined],
  ]);
});

t("an event reads a few entries, however many of its key's sessions are open", async () => {
  const bench = await operatorBench(window, { session: { gapMs: 2000 }, outOfOrderMs: 1e9 });
  const range = bench.state.range.bind(bench.state);
  let [read, most] = [0, 0];
  bench.state.range = (...bounds) => {
    const found = range(...bounds);
    read += 1 + found.length;
    return found;
  };
  const starts = Array.from({ length: 2000 }, (_, index) => ((index * 761) % 2000) * 10);
  for (const seconds of [0, 1.5, 3].flatMap((later) => starts.map((start) => start + later))) {
    read = 0;
    bench.feed({ time: second(seconds), partitionkey: 'k' });
    most = Math.max(most, read);
  }
  assert.ok(most <= 40, `${most} reads`);
  bench.nowMs += 2e9;
  const closed = bench.feed({ time: second(2e6) });
  for (let tick = 0; tick < 10; tick += 1) closed.push(...bench.tick());
  assert.equal(
    closed.map(({ event }) => propertiesOf(event.data).count),
    starts.map(() => 3),
  );
});

t('state without a record of its options counts as current, and stale ends of sessions hold up no others', async () => {
  const at = (seconds: number, partitionkey: string) => ({ time: second(seconds), partitionkey });
  const before = await operatorBench(window, { session: { gapMs: 30_000 } });
  before.feed(...Array.from({ length: 300 }, (_, n) => at(0, `early-${n}`)));
  for (const name of before.state.names()) if (/^(s|.definition)/.test(name)) before.state.delete(name);
  const after = await operatorBench(window, { session: { gapMs: 60_000 } }, before.state);
  const results = after
    .feed(at(1000, 'later'), at(5000, 'last'))
    .map(({ event }) => [event.partitionkey, event.partial]);
  assert.equal([results, after.lines, after.state.size], [[['later', undefined]], [], 4]);
});

t.run();
