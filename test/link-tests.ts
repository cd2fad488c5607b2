/**
 * The last step of the build: lets the tests run on the pack, as users do.
 *
 * A test imports entry points, which read the pack, and also inner modules by their paths, which would load each class a second time. So
 * in the compiled tests, `../../core/x.js` becomes `#tested/core/x.js`. package.json resolves that to a stub in `dist/test/stubs`, or under
 * the condition `threadkeeper-unpacked` to the plain module. Lines keep their numbers.
 */
import { existsSync, readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { compiledFrom, DIST, type Library, LOADER, replace, stubOf } from '../runtime/build/pack-library.ts';

const PREFIX = '#tested/';
const SPECIFIER = /(?<=\b(?:from |import |import\()["'])(?:\.\.|#tested)\/[^"'\n]+/g;

export function linkTests(library: Library): void {
  const imported = new Set<string>();
  for (const test of compiledFrom('test').filter((path) => existsSync(join(DIST, path)))) {
    const linked = readFileSync(join(DIST, test), 'utf8').replace(SPECIFIER, (specifier) => {
      const path = specifier.startsWith(PREFIX) ? specifier.slice(PREFIX.length) : posix.join(test, '..', specifier);
      if (!library.modules.has(path)) return specifier;
      imported.add(path);
      return PREFIX + path;
    });
    update(test, linked);
  }
  for (const path of imported) update(`test/stubs/${path}`, stubForTests(path, library));
}

function stubForTests(path: string, { modules, packed }: Library): string {
  const inPack = (target: string): string => posix.relative(`test/stubs/${path}/..`, `packed/${target}`);
  if (packed.has(path)) return stubOf(path, modules, inPack(LOADER));
  const lists = modules.get(path)?.exports.includes('default') ? ['*', '{ default }'] : ['*'];
  return lists.map((names) => `export ${names} from '${inPack(path)}';\n`).join('');
}

function update(path: string, text: string): void {
  const file = join(DIST, path);
  if (!existsSync(file) || readFileSync(file, 'utf8') !== text) replace(file, text);
}
