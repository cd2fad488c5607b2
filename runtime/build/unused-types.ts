/** Keeps the declaration files that no entry point reaches out of the package. The compiler and the web page still need them in `dist`. */

import { readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { DIST, filesIn, replace } from './pack-library.ts';

const RELATIVE_IMPORT = /(?<=\b(?:from |import |import\()["'])\.[^"'\n]+(?=\.[jt]s["'])/g;

export function ignoreUnusedTypes(): void {
  const { exports } = JSON.parse(readFileSync(join(DIST, '../package.json'), 'utf8'));
  const entryPoints = Object.values<{ readonly types?: { readonly default: string } }>(exports);
  const reached = new Set(entryPoints.flatMap(({ types }) => types?.default.replace('./dist/', '') ?? []));
  for (const path of reached) {
    for (const [name] of readFileSync(join(DIST, path), 'utf8').matchAll(RELATIVE_IMPORT))
      reached.add(posix.join(path, '..', `${name}.d.ts`));
  }
  // Unlike one at the top, a folder's own list overrides `files` of package.json.
  for (const folder of ['core', 'runtime', 'plugins']) {
    const unused = filesIn(DIST, folder).filter((path) => /(?<!-ambient)\.d\.ts$/.test(path) && !reached.has(path));
    replace(join(DIST, folder, '.npmignore'), unused.map((path) => `${path.slice(folder.length)}\n`).join(''));
  }
}
