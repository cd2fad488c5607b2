import { runInNewContext } from 'node:vm';
import { differences, isSame } from '../../../../../core/events/plan/differences.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('events/plan/differences');

t('differences are full keys in alphabetical order, with indexes for lists', () => {
  const before = { b: [{ x: 1 }, 2], a: { deep: { er: null } }, same: [] };
  const after = { a: { deep: { er: 0 } }, b: [{ x: 1, y: 1 }], same: [] };
  assert.equal(differences(before, after), ['a.deep.er', 'b[0].y', 'b[1]']);
  assert.equal(differences(1, 2, 'whole'), ['whole']);
});

t('an undefined key counts as absent; null does not', () => {
  assert.ok(isSame({ a: undefined }, {}));
  assert.not.ok(isSame({ a: null }, {}));
  assert.not.ok(isSame([], {}));
  assert.ok(isSame(Number.NaN, Number.NaN));
});

t('values that JSON cannot express are equal only if identical', () => {
  const act = (): void => {};
  assert.ok(isSame({ act }, { act }));
  assert.not.ok(isSame({ act: () => {} }, { act: () => {} }));
  assert.not.ok(isSame(new Date(0), new Date(0)));
});

t('inherited names and cycles cause no problems', () => {
  const hostile: unknown = JSON.parse('{"__proto__": {"x": 1}, "constructor": 1}');
  assert.equal(differences(hostile, {}), ['__proto__', 'constructor']);
  const circle = (): unknown => {
    const round: Record<string, unknown> = {};
    round.self = round;
    return round;
  };
  assert.is(isSame(circle(), circle()), false);
});

t('an object of another realm is compared by its content', () => {
  assert.equal(differences({ a: 1, b: 1 }, runInNewContext('({ a: 1, b: 2 })')), ['b']);
});

t.run();
