/** `distinct` and `percentile`: their results, what an event costs, and that their pieces are freed (E542). */

import { StateTable } from '../../../../../core/events/operators/state-table.ts';
import { propertiesOf } from '../../../../../core/kit/properties.ts';
import window from '../../../../../plugins/operators/window.ts';
import { seededChance } from '../../../../../runtime/testing/seeded-chance.ts';
import { countReads } from '../../../../support/cell-reads.ts';
import { type OperatorBench, operatorBench, second } from '../../../../support/operator-bench.ts';
import { assert, suite } from '../../../../support/suite.ts';
import { type Draw, pick } from '../../operators/random-rows.ts';

const t = suite('plugins/streams/windows (many values)');

const MINUTE = { tumbling: { sizeMs: 60_000 } };
const SESSION = { session: { gapMs: 10_000 }, outOfOrderMs: 600_000 };
const percentile = (p: number) => ({ by: 'percentile', of: 'data', p });
const DISTINCT = { by: 'distinct', of: 'data' };
const BOTH = { aggregates: { users: DISTINCT, median: percentile(50) } };
const at = (seconds: number, data: unknown, partitionkey = 'ada') => ({ partitionkey, time: second(seconds), data });
const LAST = at(5000, null, 'last');
const range = (from: number, below: number) => Array.from({ length: below - from }, (_, n) => from + n);
const piecesIn = ({ state }: OperatorBench) => state.names().filter((name) => /^[ag]\0/.test(name));

async function resultOf(aggregates: object, values: readonly unknown[]) {
  const bench = await operatorBench(window, { ...MINUTE, aggregates });
  return propertiesOf(bench.feed(...values.map((value) => at(0, value)), LAST)[0]?.event.data);
}

/** Ticks as the engine does, while the operator asks for it. @returns the most entries that a tick has changed */
function settle({ operator, state, nowMs }: OperatorBench): number {
  let [most, hasMore] = [0, true];
  const tickAgain = (): void => {
    hasMore = true;
  };
  while (hasMore) {
    hasMore = false;
    state.commit();
    operator.tick?.({ state, partition: 0, nowMs, runningMs: 0, tickAgain });
    most = Math.max(most, state.changedKeys);
  }
  return most;
}

/** What the most expensive of these events costs, if each is committed alone. */
function costOf(bench: OperatorBench, table: StateTable, events: readonly ReturnType<typeof at>[]) {
  const most = { bytes: 0, writes: 0, reads: 0 };
  for (const event of events) {
    table.commit();
    const reads = countReads(() => bench.feed(event));
    most.bytes = Math.max(most.bytes, JSON.stringify(table.changes()).length);
    most.writes = Math.max(most.writes, table.changedKeys);
    most.reads = Math.max(most.reads, reads);
  }
  return most;
}

const SPREADS: Readonly<Record<string, (draw: Draw) => number>> = {
  latencies: (draw) => Math.exp(draw() * 12) / 100,
  'both signs': (draw) => (draw() - 0.5) * 2000,
  'many zeros': (draw) => pick(draw, [0, 0, -0, -draw(), draw()]),
  'all powers': (draw) => pick(draw, [-1, 1]) * 10 ** (draw() * 620 - 315),
  borders: (draw) => pick(draw, [Number.MAX_VALUE, -Number.MAX_VALUE, Number.MIN_VALUE, 9.996, 1.00499, -999.5]),
};

for (const [name, drawValue] of Object.entries(SPREADS)) {
  t(`each percentile of ${name} is within 1 %, and 0 and 100 are exact`, async () => {
    const draw = seededChance(7);
    const permilles = [0, 1, 10, 250, 333, 500, 750, 950, 990, 999, 1000];
    const aggregates = Object.fromEntries(permilles.map((permille) => [permille, percentile(permille / 10)]));
    for (const length of [1, 2, 16, 17, 1000]) {
      const values = Array.from({ length }, () => drawValue(draw));
      const [result, sorted] = [await resultOf(aggregates, values), values.toSorted((a, b) => a - b)];
      for (const permille of permilles) {
        const expected = sorted[Math.max(1, Math.ceil((permille * length) / 1000)) - 1] ?? Number.NaN;
        const allowed = permille % 1000 === 0 ? 0 : Math.abs(expected) / 100;
        const found = result[permille];
        assert.ok(typeof found === 'number' && Math.abs(found - expected) <= allowed, `${found} for ${expected}`);
      }
    }
  });
}

t('percentile ignores missing values, and fails an event with any other that is no number', async () => {
  assert.is((await resultOf({ p: percentile(50) }, [null, 'NA', ''])).p, null);
  await assert.rejects(() => resultOf({ p: percentile(50) }, ['12']), /data is "12", not a number/);
});

t('distinct tells values apart by their JSON, however long they are', async () => {
  const long = 'x'.repeat(5000);
  const different = [1, '1', [1], true, 'NA', 'a\0b', 'a', '\ud800', '\ud801', `${long}a`, `${long}b`, { a: 1, b: 2 }];
  const values = [...different, null, undefined, '', { b: 2, a: 1 }, ...different];
  assert.is((await resultOf({ n: DISTINCT }, values)).n, different.length);
  assert.is((await resultOf({ n: DISTINCT }, [...range(2, 52), ...values])).n, different.length + 50);
  assert.is((await resultOf({ n: DISTINCT }, [null])).n, 0);
});

for (const [name, kind] of Object.entries({ tumbling: MINUTE, session: SESSION })) {
  t(
    `in a ${name} window with early results, an event costs the same after 20,000 values, which are freed in steps`,
    async () => {
      const [table, draw] = [new StateTable(), seededChance(3)];
      const bench = await operatorBench(window, { ...kind, ...BOTH, early: true }, table);
      const events = (length: number) => Array.from({ length }, () => at(0, 100 + draw() * 200));
      bench.feed(...events(1000));
      const before = costOf(bench, table, events(100));
      for (let batch = 0; batch < 19; batch += 1) {
        bench.feed(...events(1000));
        table.commit();
      }
      const after = costOf(bench, table, events(100));
      assert.equal([after.reads, after.writes], [before.reads, before.writes]);
      // Only the counts have more digits.
      assert.ok(after.bytes < 1.25 * before.bytes && after.bytes < 2000, `${before.bytes}, then ${after.bytes} bytes`);
      table.commit();
      assert.is(propertiesOf(bench.feed(LAST)[0]?.event.data).users, 20_200);
      assert.ok(table.changedKeys < 300 && settle(bench) < 300);
      assert.equal(piecesIn(bench), []);
    },
  );
}

t('large sessions merge exactly, and no event writes more than a few hundred entries', async () => {
  const table = new StateTable();
  const bench = await operatorBench(window, { ...SESSION, ...BOTH, early: true }, table);
  const sessions = [range(0, 700), range(400, 1000), range(650, 900), range(-300, 450)];
  for (const [n, values] of sessions.entries()) bench.feed(...values.map((value) => at(n * 15, value)));
  const bridges = [at(7, 0), at(37, 5000), at(22, 999)];
  assert.ok(costOf(bench, table, bridges).writes < 800);
  const all = [...sessions.flat(), 0, 5000, 999];
  for (const value of range(995, 1020)) {
    all.push(value);
    const { users, median } = propertiesOf(bench.feed(at(1, value))[0]?.event.data);
    assert.equal([users, median], [new Set(all).size, all.toSorted((a, b) => a - b)[Math.ceil(all.length / 2) - 1]]);
  }
  assert.is(new Set(piecesIn(bench).map((piece) => piece.split('\0')[1])).size, 2, 'one set for each aggregate');
  bench.feed(LAST);
  settle(bench);
  assert.equal(piecesIn(bench), []);
});

t('a closed window keeps its values for lateMs, and later events free them without a tick', async () => {
  const bench = await operatorBench(window, { ...MINUTE, ...BOTH, lateMs: 60_000 });
  bench.feed(...range(0, 500).map((value) => at(0, value)), at(70, null));
  settle(bench);
  const amended = bench.feed(at(1, 499), at(1, 500)).map(({ event }) => propertiesOf(event.data).users);
  assert.equal(amended, [500, 501]);
  bench.feed(LAST, LAST, LAST);
  assert.equal(piecesIn(bench), []);
});

for (const [name, kind] of Object.entries({ tumbling: MINUTE, session: SESSION })) {
  t(`a changed aggregate of a ${name} window begins empty or continues, and leaves no pieces`, async () => {
    for (const [aggregates, users, median] of [
      [{ users: DISTINCT, median: percentile(100) }, 51, 77],
      [{ users: percentile(50), median: DISTINCT }, 77, 1],
      [{ users: { by: 'count' } }, 1, undefined],
    ] as const) {
      const before = await operatorBench(window, { ...kind, ...BOTH });
      before.feed(...range(0, 50).flatMap((value) => [at(0, value), at(0, value, 'bob')]));
      const after = await operatorBench(window, { ...kind, aggregates }, before.state);
      const [result] = after.feed(at(1, 77), LAST).filter(({ event }) => event.partitionkey === 'ada');
      const data = propertiesOf(result?.event.data);
      assert.equal([data.users, data.median, result?.event.partial], [users, median, true]);
      settle(after);
      assert.equal(piecesIn(after), []);
    }
  });

  t(`an erase of a ${name} window also frees the pieces that came while it ran`, async () => {
    const [bench, key] = [await operatorBench(window, { ...kind, ...BOTH }), 'a\0da'];
    const { operator, state } = bench;
    bench.feed(...range(0, 50).map((value) => at(0, value, key)));
    for (const [n, entry] of state.names().entries()) {
      if (n === 30) bench.feed(at(0, 999, key));
      if (operator.keyOfEntry?.(entry) !== key) continue;
      operator.onErase?.(entry, state);
      state.delete(entry);
    }
    assert.ok(piecesIn(bench).length < 10);
    settle(bench);
    assert.equal(piecesIn(bench), []);
  });
}

t.run();
