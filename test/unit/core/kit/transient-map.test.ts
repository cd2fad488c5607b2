import { TransientMap, TransientSet } from '../../../../core/kit/transient-map.ts';
import { Prng } from '../../../simulation/prng.ts';
import { seedsToPlay } from '../../../support/seeds.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('kit/transient-map');

t('holds what a Map holds, in the same order, whatever is set and deleted', () => {
  for (const seed of seedsToPlay(10)) {
    const prng = new Prng(seed);
    const map = new TransientMap<number, object>();
    const model = new Map<number, object>();
    for (let step = 0; step < 1000; step++) {
      const key = prng.below(8);
      assert.is(map.get(key), model.get(key), `seed ${seed}`);
      if (prng.below(50) === 0) for (const each of [map, model]) each.clear();
      else if (prng.below(2) === 0) for (const each of [map, model]) each.delete(key);
      else {
        const value = { step };
        map.set(key, value);
        model.set(key, value);
      }
      assert.equal([...map.values()], [...model.values()], `seed ${seed}`);
    }
  }
});

t('a loop sees what is added and deleted meanwhile, however much that is', () => {
  const visit = (set: Set<number> | TransientSet<number>): number[] => {
    const seen: number[] = [];
    set.add(0);
    for (const item of set) {
      seen.push(item);
      set.delete(item);
      if (item < 500) for (const next of [item + 1, item + 2]) set.add(next);
      set.delete(item + 1);
    }
    return seen;
  };
  assert.equal(visit(new TransientSet()), visit(new Set()));
});

t.run();
