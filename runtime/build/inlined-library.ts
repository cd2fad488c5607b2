/**
 * Copies `@exodus/bytes` into the one module that imports it, `core/kit/encoding-standard`. That library has only ES modules, which the
 * pack cannot `require` before Node.js 20.19, and which take 20 ms to import on each thread. As a module of ours, it runs when it is
 * first used.
 */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { build } from 'esbuild';
import { DIST, replace } from './pack-library.ts';

const MODULE = 'core/kit/encoding-standard';

export async function inlineLibrary(): Promise<void> {
  const root = join(DIST, '..');
  const licence = readFileSync(join(root, 'node_modules/@exodus/bytes/LICENSE'), 'utf8');
  const { outputFiles } = await build({
    absWorkingDir: root,
    entryPoints: [`${MODULE}.ts`],
    bundle: true,
    format: 'esm',
    platform: 'node',
    target: 'node20',
    banner: { js: `/*! @exodus/bytes\n\n${licence}*/` },
    write: false,
  });
  const file = join(DIST, `${MODULE}.js`);
  const text = outputFiles[0]?.text ?? '';
  // A newer file would be parsed again, and would outdate V8's cached code.
  if (readFileSync(file, 'utf8') !== text) replace(file, text);
}
