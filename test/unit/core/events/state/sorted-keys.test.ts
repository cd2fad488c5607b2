import { SortedKeys } from '../../../../../core/events/state/sorted-keys.ts';
import { assert, suite } from '../../../../support/suite.ts';

const sorted = suite('events/sorted-keys');

/** Pseudo-random numbers, the same on every run. */
function chance(seed: number): (below: number) => number {
  let state = seed;
  return (below) => {
    state = (Math.imul(state, 1664525) + 1013904223) >>> 0;
    return Math.floor((state / 2 ** 32) * below);
  };
}

sorted('contains the same as a sorted list after thousands of random changes', () => {
  const pick = chance(7);
  const keys = new SortedKeys();
  let model: string[] = [];
  for (let step = 0; step < 20_000; step += 1) {
    const key = `k${pick(3000)}`;
    // Grows first, and shrinks to empty later.
    if (pick(10) < (step < 10_000 ? 7 : 3)) {
      keys.add(key);
      if (!model.includes(key)) model = [...model, key];
    } else {
      keys.delete(key);
      model = model.filter((other) => other !== key);
    }
    if (step % 500 !== 0) continue;
    model = [...model].sort();
    assert.equal(keys.between('', '\uffff', Number.POSITIVE_INFINITY), model);
    const [from = '', below = ''] = [`k${pick(3000)}`, `k${pick(3000)}`].sort();
    const inside = model.filter((other) => other >= from && other < below);
    assert.equal(keys.between(from, below, 10), inside.slice(0, 10));
    assert.equal(keys.between(from, below, Number.POSITIVE_INFINITY), inside);
  }
});

sorted.run();
