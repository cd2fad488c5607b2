import { deepStrictEqual } from 'node:assert';
import { clone } from '../../../../core/kit/clone.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('kit/clone');

class Point {
  readonly x = 1;
}

t('the result is that of structuredClone', () => {
  let deep: unknown = 1;
  for (let depth = 0; depth < 100; depth++) deep = { deep };
  const values = [
    ...[null, undefined, -0, Number.NaN, 5n, '', [], {}, [1, [undefined, { a: null }]], deep],
    ...[new Date(0), new Map([[1, {}]]), new Uint8Array(2), /a/, new Point(), Object.create(null)],
    ...[Array(3), /a/.exec('a'), Object.assign([], { more: 1 }), Array.from({ length: 5000 }, () => ({}))],
    Object.assign(Array(2), { 1: 'a', more: 1 }),
    JSON.parse('{"__proto__":{"a":1}}'),
  ];
  for (const value of values) deepStrictEqual(clone({ value }), structuredClone({ value }));
});

t('a clone shares nothing with its original, and what was one object stays one', () => {
  const original = { list: [{ a: 1 }] };
  const copy = clone(original);
  assert.ok(copy !== original && copy.list !== original.list && copy.list[0] !== original.list[0]);
  const [first, second] = clone([original, original]);
  assert.ok(first === second && first !== original);
  const late = clone([...Array.from({ length: 40 }, () => ({})), original, original]);
  assert.ok(late[40] === late[41] && late[40] !== original);
  const ring: { next?: unknown } = {};
  ring.next = ring;
  const ringCopy = clone(ring);
  assert.ok(ringCopy.next === ringCopy && ringCopy !== ring);
});

t('functions and symbols are refused', () => {
  for (const value of [() => 1, Symbol('s')]) assert.throws(() => clone({ list: [value] }), /could not be cloned/);
});

t.run();
