/** The quick check for plain data agrees with the search that names a change. */

import { findChange, isPlainData } from '../../../../core/kit/plain-data.ts';
import { Prng } from '../../../simulation/prng.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('core/kit/plain-data');

const PLAIN = ['', 'text', 0, -1.5, true, false, null];
const ODD = [undefined, Number.NaN, Infinity, 1n, new Date(0), new Map(), new Uint8Array(1), () => 1, Symbol('odd')];

function drawValue(prng: Prng, depth: number): unknown {
  if (depth === 0 || prng.chance(0.3)) return prng.pick<unknown>(prng.chance(0.9) ? PLAIN : ODD);
  const members = Array.from({ length: prng.below(4) }, () => drawValue(prng, depth - 1));
  return prng.chance(0.5) ? members : { ...members };
}

t('a value is plain if JSON changes no part of it', () => {
  const seen = new Set<boolean>();
  for (let seed = 1; seed <= 3000; seed += 1) {
    const value = [drawValue(new Prng(seed), 4)];
    seen.add(isPlainData(value));
    assert.is(isPlainData(value), findChange(value, () => true, 200) === null, `seed ${seed}`);
  }
  assert.is(seen.size, 2);
});

t('a cycle through lists or objects ends the walk', () => {
  const [list, object]: [unknown[], Record<string, unknown>] = [[], {}];
  list.push(list, list);
  object.children = [{ parent: object }, { parent: object }];
  assert.equal([isPlainData(list), isPlainData(object)], [false, false]);
});

t.run();
