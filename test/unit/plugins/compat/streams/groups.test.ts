/** State in which release 0.2.0 has stored groups gives the results that single values give (E718, E741). */

import { readFileSync } from 'node:fs';
import { isShared } from '../../../../../core/events/operators/shared-entries.ts';
import { StateTable } from '../../../../../core/events/operators/state-table.ts';
import { definePipeline } from '../../../../../plugins/streams/index.ts';
import { packageUrl } from '../../../../../runtime/kit/own-files.ts';
import { at, numbers } from '../../../../scenario/streams/support.ts';
import { Prng } from '../../../../simulation/prng.ts';
import { type OperatorBench, operatorBench } from '../../../../support/operator-bench.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('unit/plugins/compat/streams/groups');

const STREAMS = {
  join: definePipeline('paired', (from) => {
    const all = from(numbers, { outOfOrderMs: 5000 });
    const [left, right] = [all.filter((value) => value > 0), all.filter((value) => value < 0)];
    return left.join(right, { name: 'own', withinMs: 30_000, unmatched: 'left' }).to('out');
  }),
  lookup: definePipeline('paired', (from) => {
    const all = from(numbers, { outOfOrderMs: 30_000 });
    const rows = all.filter((value) => value < 0, { deletes: false });
    return all
      .filter((value) => value > 0, { deletes: false })
      .lookup(rows, { name: 'own' })
      .to('out');
  }),
};
const EVENTS = Array.from({ length: 240 }, (_, n) => ({
  ...at(Math.floor(n / 2) + ((7 * n) % 5), `k${(5 * n) % 23}`, n % 7 === 3 ? -n : n + 1),
  id: `e${n}`,
}));
/** The entries that 0.2.0 had after so many of those events, in four batches. */
const STORED_EVENTS = 100;
const STORED: Record<keyof typeof STREAMS, readonly [string, unknown][]> = JSON.parse(
  readFileSync(packageUrl('test/fixtures/stream-groups-version-19.json'), 'utf8'),
);
const END = at(1000, 'end', 1);

async function benchesOf(kind: keyof typeof STREAMS): Promise<Record<'grouped' | 'single', OperatorBench>> {
  const open = () => operatorBench(STREAMS[kind], undefined, new StateTable({ hasParts: true }));
  const [grouped, single] = [await open(), await open()];
  for (const [key, value] of STORED[kind]) grouped.state.restore({ key, value });
  single.feed(...EVENTS.slice(0, STORED_EVENTS));
  assert.ok(grouped.state.names().filter(isShared).length > 1);
  return { grouped, single };
}

const resultsOf = (bench: OperatorBench, ...events: readonly (typeof END)[]) =>
  bench.feed(...events).map(({ event: { id, time, partitionkey, data } }) => ({ id, time, partitionkey, data }));

function lookInside({ operator, state }: OperatorBench, key: string): unknown {
  const items = (operator.inspect?.(key, state, 100) ?? []).map((item) => JSON.stringify(item));
  return [items.sort(), operator.countDue?.(state, Infinity, 1000)];
}

for (const kind of ['join', 'lookup'] as const) {
  t(`${kind} continues with the same results, whichever events are undone, and leaves no group`, async () => {
    for (let seed = 1; seed <= 10; seed += 1) {
      const [random, { grouped, single }] = [new Prng(seed), await benchesOf(kind)];
      for (const event of [...EVENTS.slice(STORED_EVENTS + 6 * (seed - 1)), END]) {
        const key = String(event.partitionkey);
        if (random.chance(0.3)) {
          resultsOf(grouped, random.pick([event, END]));
          grouped.state.rollback();
        }
        assert.equal(lookInside(grouped, key), lookInside(single, key), `seed ${seed}`);
        assert.equal(resultsOf(grouped, event), resultsOf(single, event), `seed ${seed}`);
        grouped.state.commit();
      }
      const namesIn = ({ state }: OperatorBench) => state.names().filter((name) => !name.includes('!'));
      assert.equal(grouped.state.names().filter(isShared), []);
      assert.is(namesIn(grouped).length, namesIn(single).length);
    }
  });

  t(`an erase splits the groups of ${kind}, and drops only the erased key`, async () => {
    const { grouped, single } = await benchesOf(kind);
    const { operator, state } = grouped;
    for (const name of state.names().filter(isShared)) operator.splitEntry?.(name, state, new Set(['k5']));
    for (const bench of [grouped, single])
      for (const name of bench.state.names()) if (operator.keyOfEntry?.(name) === 'k5') bench.state.delete(name);
    assert.not.ok(JSON.stringify(state.range('', '\uffff')).includes('k5'));
    const rest = [...EVENTS.slice(STORED_EVENTS), END];
    assert.equal(resultsOf(grouped, ...rest), resultsOf(single, ...rest));
  });
}

t.run();
