import { runInThisContext } from 'node:vm';
import { toModuleFunction } from '../../../../../runtime/app/build/module-function.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('app/build/module-function');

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
    runInThisContext(text ?? '')((name: string) => others[name], String, { url: 'here' }),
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
