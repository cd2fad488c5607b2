import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { readDoor } from '../../../support/doc-examples/read-entry-point.ts';
import { assert, suite } from '../../../support/suite.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from '../../../support/temporary-directory.ts';

const t = suite('support/read-entry-point');

let directory: TemporaryDirectory | null = null;

t.after.each(() => {
  directory?.remove();
  directory = null;
});

/** The members of a door that consists of these sources, the first of them the door. */
function read(sources: Readonly<Record<string, string>>) {
  directory = makeTemporaryDirectory('read-entry-point');
  const [door = ''] = Object.keys(sources);
  for (const [path, text] of Object.entries(sources)) {
    mkdirSync(join(directory.path, path, '..'), { recursive: true });
    writeFileSync(join(directory.path, path), text);
  }
  return readDoor(directory.path, door);
}

t('functions, and methods and accessors of classes with what they inherit, are members; the rest is not', () => {
  const members = read({
    'door/index.ts': [
      "export { Own, type Shape } from './own.ts';",
      "export type { Other } from './own.ts';",
      'export function make(): void {}',
      'function hidden(): void {}',
    ].join('\n'),
    'door/own.ts': [
      "import { Parent } from './parent.ts';",
      'export class Own extends Parent {',
      '  constructor() {',
      '    if (true) return;',
      '  }',
      '  get size(): number {',
      '    return 0;',
      '  }',
      '  ask<Value>(value: Value): Value {',
      '    return value;',
      '  }',
      '  events$(): void {}',
      '  override close(): void {}',
      '  #secret(): void {}',
      '  private internal(): void {}',
      '}',
      'export class Other {',
      '  never(): void {}',
      '}',
      '',
    ].join('\n'),
    'door/parent.ts': ['export class Parent {', '  protected run(): void {}', '  close(): void {}', '}', ''].join('\n'),
  });
  assert.equal(
    members.map(({ file, name }) => `${file} ${name}`),
    [
      'door/index.ts make',
      'door/own.ts Own.size',
      'door/own.ts Own.ask',
      'door/own.ts Own.events$',
      'door/parent.ts Parent.close',
      'door/own.ts Other.never',
    ],
  );
});

t('what is exported as a whole is read as a door of its own, and nothing is read twice', () => {
  const members = read({
    'index.ts': "export * from './inner/index.ts';\nexport { deep } from './inner/deep.ts';\n",
    'inner/index.ts': "export { deep } from './deep.ts';\nexport function near(): void {}\n",
    'inner/deep.ts': 'export function deep(): void {}\nexport function hidden(): void {}\n',
  });
  assert.equal(
    members.map(({ file, name }) => `${file} ${name}`),
    ['inner/deep.ts deep', 'inner/index.ts near'],
  );
});

t('each example is the code below its tag, with the line where it begins', () => {
  const [make, bare] = read({
    'index.ts': [
      '/**',
      ' * Makes it.',
      ' * @example',
      ' * one();',
      ' *   two();',
      ' * @example',
      ' * three();',
      ' * @returns nothing',
      ' */',
      'export function make(): void {}',
      '/** Without. */',
      'export function bare(): void {}',
    ].join('\n'),
  });
  assert.equal(make?.examples, [
    { file: 'index.ts', line: 4, code: 'one();\n  two();' },
    { file: 'index.ts', line: 7, code: 'three();' },
  ]);
  assert.equal(bare?.examples, []);
});

t('overloads are one member, with the examples of each', () => {
  const members = read({
    'index.ts': [
      'export class Door {',
      '  /**',
      '   * @example',
      '   * one();',
      '   */',
      '  open(): void;',
      '  /**',
      '   * @example',
      '   * two();',
      '   */',
      '  open(wide?: boolean): void;',
      '  open(_wide?: boolean): void {}',
      '}',
      '',
    ].join('\n'),
  });
  assert.equal(
    members.map(({ name, examples }) => [name, ...examples.map(({ code }) => code)]),
    [['Door.open', 'one();', 'two();']],
  );
});

t("a comment that belongs to something else is nobody's manual", () => {
  const [make] = read({
    'index.ts': '/**\n * @example\n * one();\n */\nconst other = 1;\nexport function make(): void {}\n',
  });
  assert.equal(make?.examples, []);
});

t.run();
