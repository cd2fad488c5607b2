/**
 * Writes the types of the CommonJS entry points. They re-export those of the ES modules, because `require` returns the same objects.
 * Copies would add 2 MB, and turn each class with private fields into two classes.
 *
 * With `node16`, a CommonJS file may not re-export an ES module, but it may re-export an ambient module that does. An ambient module
 * cannot use relative paths, so it goes through `#types` of package.json. It has the entry point's own name, which editors then suggest.
 */

import { readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { DIST, replace } from './pack-library.ts';

const ROOT = join(DIST, '..');

interface EntryPoint {
  readonly types?: { readonly require: string; readonly default: string };
}

export function writeCommonJsTypes(): void {
  const manifest = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'));
  for (const [path, { types }] of Object.entries<EntryPoint>(manifest.exports)) {
    if (types === undefined) continue;
    const name = manifest.name + path.slice(1);
    const source = types.default.replace(/^\.\/dist\/(.*)\.d\.ts$/, '#types/$1');
    const ambient = types.require.replace(/\.d\.cts$/, '-ambient.d.ts');
    const hasDefault = /^export default /m.test(readFileSync(join(ROOT, types.default), 'utf8'));
    replace(join(ROOT, ambient), `declare module '${name}' {\n${reExports(source, hasDefault)}}\n`);
    replace(
      join(ROOT, types.require),
      `/// <reference path="./${basename(ambient)}" />\n${reExports(name, hasDefault)}`,
    );
  }
}

function reExports(from: string, hasDefault: boolean): string {
  return (hasDefault ? ['*', '{ default }'] : ['*']).map((names) => `export ${names} from '${from}';\n`).join('');
}
