/**
 * A copy of a release that has its manual, examples and tests, but none of its product. In place of that, small modules forward to the
 * `exports` and `bin` of another build. An internal function throws when it is called, so no test can pass on the old code.
 */

import { cpSync, mkdirSync, readdirSync, readFileSync, renameSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { commandFile, entriesOf, entryFile, manifestOf } from '../support/releases.ts';
import { BORROWED, SHORTCUTS } from './last-manual.ts';

const COPIED = /^(tsconfig\.json|.*\.md|llms\.txt|docs|examples|test)$/;
const PRODUCT_IMPORT = /^import ([^;]+?) from ['"]((?:\.\.\/|#tested\/)+(?:core|runtime|plugins)\/.+)['"];$/gm;

interface Folders {
  readonly release: string;
  readonly change: string;
  /** An empty folder. */
  readonly copy: string;
}

/** @param leftOut  tests that do not run, each as `suite: title` */
export async function redirectRelease(folders: Folders, leftOut: readonly string[]): Promise<void> {
  const { release, change, copy } = folders;
  for (const part of [...readdirSync(release).filter((name) => COPIED.test(name)), 'dist/test', 'dist/examples']) {
    cpSync(join(release, part), join(copy, part), { recursive: true });
  }
  // The example projects install this copy. The change brings its own dependencies.
  const manifest = { ...manifestOf(release), dependencies: {}, optionalDependencies: {} };
  write(join(copy, 'package.json'), JSON.stringify(manifest));
  symlinkSync(join(release, 'node_modules'), join(copy, 'node_modules'));
  symlinkSync(join(change, 'bin'), join(copy, 'bin'));
  for (const [helper, code] of Object.entries(SHORTCUTS)) write(join(copy, 'dist/test', helper), code);
  await redirectInternalImports(folders);
  redirectEntryPoints(folders);
  leaveOut(join(copy, 'dist/test/support'), leftOut);
}

function redirectEntryPoints({ change, copy }: Folders): void {
  for (const entry of entriesOf(copy)) {
    for (const conditions of [[], ['module']]) {
      write(entryFile(copy, entry, conditions), `export * from ${urlOf(entryFile(change, entry))};`);
    }
    for (const conditions of [['types', 'require'], ['types']]) {
      const declared = entryFile(change, entry, conditions).replace(/\.d\.(c?)ts$/, '.$1js');
      write(entryFile(copy, entry, conditions), `export * from ${JSON.stringify(declared)};`);
    }
    const commonJs = entryFile(copy, entry, ['require']);
    if (!commonJs.endsWith('.cjs')) continue;
    write(commonJs, `module.exports = require(${JSON.stringify(entryFile(change, entry, ['require']))});`);
  }
  for (const command of Object.keys(manifestOf(copy).bin)) {
    write(commandFile(copy, command), `#!/usr/bin/env node\nimport ${urlOf(commandFile(change, command))};`);
  }
}

/** Tests often import a public name from the file that defines it. */
async function redirectInternalImports({ release, change, copy }: Folders): Promise<void> {
  const publicNames = new Map<string, string>();
  for (const entry of entriesOf(release)) {
    const exported = await import(pathToFileURL(entryFile(release, entry)).href);
    // One removed name would keep a whole file from loading.
    const kept = await import(pathToFileURL(entryFile(change, entry)).href);
    for (const name of Object.keys(exported)) if (name in kept) publicNames.set(name, entryFile(change, entry));
  }
  publicNames.delete('default');
  for (const [path, names] of productImportsOf(copy)) {
    const lines = [...names].map((name) => {
      const source = BORROWED.includes(name) ? join(release, path) : publicNames.get(name);
      if (source !== undefined) return `export { ${name} } from ${urlOf(source)};`;
      return `function $${name}() { throw new Error('${name} is not public'); }\nexport { $${name} as ${name} };`;
    });
    write(join(copy, path), lines.join('\n'));
  }
}

/** For each file of the product, the names that the compiled tests import from it. */
function productImportsOf(root: string): Map<string, Set<string>> {
  const tests = join(root, 'dist/test');
  const stubs = join(tests, 'stubs');
  const imports = new Map<string, Set<string>>();
  for (const name of readdirSync(tests, { recursive: true, encoding: 'utf8' })) {
    if (!name.endsWith('.js')) continue;
    for (const [, clause = '', specifier = ''] of readFileSync(join(tests, name), 'utf8').matchAll(PRODUCT_IMPORT)) {
      // See test/link-tests.ts.
      const file = resolve(tests, dirname(name), specifier.replace('#tested', stubs));
      if (file.startsWith(tests) && !file.startsWith(stubs)) continue;
      const names =
        clause
          .replace(/^\w+/, 'default')
          .replaceAll(/ as \w+/g, '')
          .match(/\w+/g) ?? [];
      const path = relative(root, file);
      imports.set(path, new Set([...(imports.get(path) ?? []), ...names]));
    }
  }
  return imports;
}

function leaveOut(support: string, titles: readonly string[]): void {
  renameSync(join(support, 'suite.js'), join(support, 'whole-suite.js'));
  write(
    join(support, 'suite.js'),
    `import * as whole from './whole-suite.js';
    export * from './whole-suite.js';
    const leftOut = ${JSON.stringify(titles)};
    export function suite(name, options) {
      const add = whole.suite(name, options);
      return Object.assign((title, body) => leftOut.includes(name + ': ' + title) || add(title, body), add);
    }`,
  );
}

function urlOf(file: string): string {
  return JSON.stringify(pathToFileURL(file).href);
}

function write(file: string, code: string): void {
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, `${code}\n`, { mode: code.startsWith('#!') ? 0o755 : 0o644 });
}
