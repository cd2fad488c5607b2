import { runInThisContext } from 'node:vm';
import { toModuleFunction } from '../../../../runtime/build/module-function.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('build/module-function');

const SOURCE = [
  "import first, {\n a as b } from './x.js';",
  "export * from '../y.js';",
  "export { a as again } from './x.js';",
  'export const [one, { two = 2 }] = [b, {}], text = `\nimport(import.meta)`;',
  "export const later = import('./z.js'), url = import.meta.url;",
  'export const line = /:(\\d+):/.exec(new Error().stack)[1];',
  'export default (first);',
].join('\n');

t('the function has the exports, the strings and the line numbers of its module', () => {
  const { text, laterImports } = toModuleFunction('a/m.js', SOURCE);
  const others: Record<string, object> = { 'a/x.js': { a: 1, default: 'first' }, 'y.js': { y: 3 } };
  assert.equal(
    runInThisContext(text ?? '')(
      (name: string) => others[name],
      String,
      { url: 'here' },
      (name: string) => others[name],
    ),
    {
      y: 3,
      again: 1,
      one: 1,
      two: 2,
      text: '\nimport(import.meta)',
      later: './z.js',
      url: 'here',
      line: '8',
      default: 'first',
    },
  );
  assert.equal(laterImports, ['a/z.js']);
});

/** @returns the exports of `source`, and the names that it has read from its imports */
function runWith(source: string, imported: object) {
  const read: unknown[] = [];
  const watched = new Proxy(imported, { get: (target, name) => read.push(name) && Reflect.get(target, name) });
  const exports = runInThisContext(toModuleFunction('m.js', source).text ?? '')(null, null, null, () => watched);
  return { exports, read };
}

t('an imported name is read only where it is used, also if it is exported again', () => {
  const source = `import { a, b as c, self, Made } from './x.js';
    export { c }; export { d } from './x.js';
    export function use() {
      a: for (;;) break a;
      return [{ a }, { a: 5 }.a, { [a]: c }, new (class { a = a; })().a, self(), self\`\`, self?.(), new Made(2).length];
    }`;
  function self(this: unknown): string {
    return typeof this;
  }
  const { exports, read } = runWith(source, { a: 1, b: 2, d: 3, self, Made: Array });
  assert.equal(read, []);
  assert.equal([exports.c, exports.d, read], [2, 3, ['b', 'd']]);
  assert.equal(exports.use(), [{ a: 1 }, 5, { 1: 2 }, 1, 'undefined', 'undefined', 'undefined', 2]);
});

t('a rarely used part of Node.js is loaded where it is used', () => {
  const source = `import https from 'node:https'; import { Gzip } from 'node:zlib';
    export const use = () => [https.Gzip, new Gzip(2).length];`;
  const loaded = new Set<string>();
  const { use } = runInThisContext(toModuleFunction('m.js', source).text ?? '')(
    (name: string) => loaded.add(name) && { Gzip: Array },
  );
  assert.is(loaded.size, 0);
  assert.equal(
    [use(), [...loaded]],
    [
      [Array, 2],
      ['node:https', 'node:zlib'],
    ],
  );
});

t('a variable hides an import of the same name', () => {
  for (const inner of [
    'const a = 2; return a',
    'const { b: [a = 2] } = { b: [] }; return a',
    'return ((...a) => a[0])(2)',
    'try { throw 2 } catch (a) { return a }',
    'function a() { return 2 } return a()',
    'return class a { static b = a.length + 2 }.b',
  ]) {
    const source = `import { a } from './x.js'; export const both = [a, (() => { ${inner} })()];`;
    assert.equal(runWith(source, { a: 1 }).exports.both, [1, 2], inner);
  }
});

t('the function has no comments and only ASCII, and computes the same', () => {
  const list = `[1 + +'2', 1 - -1, 1 .toFixed(), 4 / /a/.source.length, /a/ instanceof RegExp, typeof/* remark */1,
    '… // kept', \`  é /* kept */ \${ 1 }\n  😀\`, /^[😀…]$/u.test('😀'), (() => { return /* remark …
    */ 1 })()]`;
  const source = `// remark\nexport const values = ${list};`;
  assert.not.match(toModuleFunction('m.js', source).text ?? '', /remark|\P{ASCII}/u);
  assert.equal(runWith(source, {}).exports.values, runInThisContext(list));
  assert.throws(() => toModuleFunction('m.js', 'String.raw`…`'), /use a plain string/);
});

t('a module that a function cannot replace is left alone', () => {
  for (const source of [
    'await 1',
    'for await (const a of []);',
    'export let a',
    'import.meta.dirname',
    '#!/bin/node',
  ]) {
    assert.is(toModuleFunction('m.js', source).text, null, source);
  }
  assert.ok(toModuleFunction('m.js', 'async () => await 1').text);
});

t.run();
