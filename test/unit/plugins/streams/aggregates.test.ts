/** What one value costs in `top`, a sliding window and `groupBy`, and the arithmetic below them. */

import { StateTable } from '../../../../core/events/operators/state-table.ts';
import type { StepContext } from '../../../../core/hooks/index.ts';
import { type ExactSum, nearestTo, plus } from '../../../../plugins/streams/aggregates/exact-sum.ts';
import { numberOfText, textOfNumber } from '../../../../plugins/streams/aggregates/ordered-text.ts';
import { callsOf } from '../../../../plugins/streams/builder.ts';
import type { Stream } from '../../../../plugins/streams/index.ts';
import { ownItem } from '../../../../plugins/streams/item.ts';
import type { Step, StepNode, StepSetup } from '../../../../plugins/streams/step.ts';
import { partOfState } from '../../../../plugins/streams/step-state.ts';
import { Prng } from '../../../simulation/prng.ts';
import { countReads } from '../../../support/cell-reads.ts';
import { assert, suite } from '../../../support/suite.ts';
import { unchecked } from '../../../support/unchecked.ts';

const t = suite('unit/plugins/streams/aggregates', { timeoutMs: 300_000 });

const CONTEXT: StepContext = unchecked({ pipeline: 'p', log: { info() {}, warn() {} } });
const SETUP: StepSetup = unchecked({ context: CONTEXT, discarded: null });
const same = (value: number): number => value;
const TOP = { by: 'top', of: same, weight: same, max: 3 } as const;
const ALL = {
  top: TOP,
  sum: { by: 'sum', of: same },
  max: { by: 'max', of: same },
  last: { by: 'last', of: same },
  all: { by: 'distinct', of: same },
} as const;

interface Costed {
  build(values: Stream<number>, size: number): unknown;
  /** Of value number `at`. */
  keyOf(at: number, size: number): string;
}

const COSTED: Readonly<Record<string, Costed>> = {
  top: { build: (values) => values.window({ days: {} }, { early: true }).aggregate({ top: TOP }), keyOf: () => 'a' },
  // The last value comes as the first one leaves.
  'a sliding window': {
    build: (values, sizeMs) => values.window({ sliding: { sizeMs } }).aggregate(ALL),
    keyOf: () => 'a',
  },
  // The last value replaces the first row.
  groupBy: { build: (values) => values.groupBy(() => 'a').aggregate(ALL), keyOf: (at, size) => `row ${at % size}` },
};

/** Fills a group with so many different values, and counts what one more costs. */
function costIn(size: number, { build, keyOf }: Costed) {
  const step = callsOf((from) => build(unchecked(from('in')), size))[1]?.plan.create(SETUP) as Step;
  const table = new StateTable();
  const state = partOfState(table, 'step\0');
  const add = (at: number): void => {
    const links = { result() {}, repeat() {}, isErased: () => false };
    const node: StepNode = unchecked({ state, partition: 0, nowMs: 0, watermarkMs: at, runningMs: 0, ...links });
    step.push(ownItem(CONTEXT, 'value', { value: at, key: keyOf(at, size), timeMs: at, id: `${at}` }), node, 0);
    while ((step.outlook?.(state)?.dueMs ?? Infinity) <= at) step.takeDue?.(node);
  };
  for (let at = 0; at < size; at += 1) add(at);
  table.commit();
  const reads = countReads(() => add(size));
  assert.ok(table.size > size, 'the group is stored piece by piece');
  return { changed: table.changedKeys, reads };
}

for (const [name, costed] of Object.entries(COSTED)) {
  t(`in ${name}, a value changes and reads as many entries in a group of 100,000 as in one of 100`, () => {
    const small = costIn(100, costed);
    assert.equal(costIn(100_000, costed), small);
    assert.ok(small.changed <= 17 && small.reads > 0, JSON.stringify(small));
  });
}

const anyNumber = (random: Prng): number => (random.unit() - 0.5) * 10 ** random.between(-20, 20);

t('the text of numbers sorts as they do, and gives them back', () => {
  const random = new Prng(1);
  const edges = [0, Number.MIN_VALUE, -Number.MIN_VALUE, Number.MAX_VALUE, -Number.MAX_VALUE];
  const numbers = [...edges, ...Array.from({ length: 1000 }, () => anyNumber(random))];
  assert.equal(
    numbers.map(textOfNumber).sort().map(numberOfText),
    numbers.toSorted((a, b) => a - b),
  );
  assert.is(textOfNumber(-0), textOfNumber(0));
});

t('an exact sum is the nearest double to the true one, whatever was added and taken back', () => {
  const random = new Prng(1);
  // Each of the numbers is a whole multiple of this.
  const unit = 2 ** -200;
  for (let round = 0; round < 500; round += 1) {
    const numbers = Array.from({ length: 12 }, () => anyNumber(random));
    const [gone, left] = [numbers.slice(0, 8), numbers.slice(8)];
    const sum = [...numbers, ...gone.map((number) => -number)].reduce<ExactSum>(plus, []);
    assert.is(nearestTo(sum), Number(left.reduce((whole, number) => whole + BigInt(number / unit), 0n)) * unit);
  }
  assert.is(nearestTo([1e-16, 1, 1e16].reduce<ExactSum>(plus, [])), 10_000_000_000_000_002);
});

t.run();
