/** The step `join` leaves most values out of its index of expiries. Each still expires in time. */

import { StateTable } from '../../../../core/events/operators/state-table.ts';
import { definePipeline } from '../../../../plugins/streams/index.ts';
import { at, numbers } from '../../../scenario/streams/support.ts';
import { Prng } from '../../../simulation/prng.ts';
import { operatorBench } from '../../../support/operator-bench.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('unit/plugins/streams/join-index');
const [WITHIN_S, OUT_OF_ORDER_S] = [20, 5];

async function open(unmatched: 'none' | 'left') {
  const stream = definePipeline('paired', (from) => {
    const all = from(numbers, { outOfOrderMs: 1000 * OUT_OF_ORDER_S });
    const [left, right] = [all.filter((value) => value > 0), all.filter((value) => value < 0)];
    return left.join(right, { withinMs: 1000 * WITHIN_S, unmatched }).to('out');
  });
  const bench = await operatorBench(stream, undefined, new StateTable({ hasParts: true }));
  const count = (letters: RegExp): number =>
    bench.state.names().filter((name) => letters.test(name.split('\0')[1] ?? '')).length;
  return { bench, values: () => count(/^[lr]$/), listed: () => count(/^x$/) };
}

t('a key has one entry in the index, however many values wait', async () => {
  const { bench, values, listed } = await open('none');
  bench.feed(...Array.from({ length: 100 }, (_, n) => ({ ...at(n, 'a', n % 3 === 0 ? -1 : 1), id: `e${n}` })));
  assert.equal([values(), listed()], [WITHIN_S + OUT_OF_ORDER_S + 1, 1]);
});

t('exactly the values that may still find a partner stay, and the others without one go alone', async () => {
  for (let seed = 1; seed <= 20; seed += 1) {
    const random = new Prng(seed);
    const unmatched = random.pick(['none', 'left'] as const);
    const { bench, values } = await open(unmatched);
    const sent: { second: number; key: string; value: number }[] = [];
    const alone: unknown[] = [];
    for (let n = 1; n <= 150; n += 1) {
      const second = n === 150 ? 1000 : Math.floor(n / 2) + random.below(OUT_OF_ORDER_S);
      const one = { second, key: `k${random.below(1 + random.below(20))}`, value: random.chance(0.2) ? -n : n };
      sent.push(one);
      for (const { event } of bench.feed({ ...at(second, one.key, one.value), id: `e${n}` })) {
        const { left, right } = event.data as { left: number; right: number | null };
        if (right === null) alone.push(left);
      }
      const oldest = Math.max(...sent.map((other) => other.second)) - OUT_OF_ORDER_S - WITHIN_S;
      const waiting = sent.filter((other) => other.second >= oldest).length;
      assert.equal([values(), bench.operator.countDue?.(bench.state, Infinity, 1000)], [waiting, waiting], `${seed}`);
    }
    const lonely = sent.slice(0, -1).filter(({ second, key, value }) => {
      const isPartner = (other: (typeof sent)[number]) =>
        other.value < 0 && other.key === key && Math.abs(other.second - second) <= WITHIN_S;
      return unmatched === 'left' && value > 0 && !sent.some(isPartner);
    });
    assert.equal(alone.toSorted(), lonely.map(({ value }) => value).toSorted(), `seed ${seed}`);
  }
});

t.run();
