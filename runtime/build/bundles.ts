/**
 * Joins the code of a replica's thread into one function. That thread needs nearly all of its
 * modules and shares none with a plugin, and V8 runs them fastest in one scope.
 */

import { readFileSync } from 'node:fs';
import { join, relative, resolve, sep } from 'node:path';
import { type BuildOptions, build, type Plugin } from 'esbuild';
import { compact } from './compact.ts';
import { toModuleFunction } from './module-function.ts';
import { DIST, PACKED, replace } from './pack-library.ts';

const HERE = import.meta.dirname;
const REPLICA = 'runtime/ensemble/replica';

/** With forward slashes on every system, as in imports and in esbuild's reports. */
function relativePath(from: string, to: string): string {
  return relative(from, to).replaceAll(sep, '/');
}

/** Each module keeps its own `import.meta.url`. */
const ownUrls: Plugin = {
  name: 'ownUrls',
  setup({ onLoad }) {
    onLoad({ filter: /\.js$/ }, ({ path }) => {
      const place = `urlOf(${JSON.stringify(relativePath(join(DIST, REPLICA), path))})`;
      return { contents: readFileSync(path, 'utf8').replaceAll('import.meta.url', place), loader: 'js' };
    });
  },
};

/**
 * esbuild defers every module that a later `import()` can reach, and turns its constants into variables, which V8 cannot fold: writes
 * then cost a twentieth more. So lazily loaded modules do not import those of the start, but copy their exports from a table. They
 * load after the bundle has run, when the table is filled.
 */
async function startFirst(options: BuildOptions, entry: string): Promise<BuildOptions> {
  const { inputs } = (await build({ ...options, entryPoints: [entry], metafile: true })).metafile;
  const importsOf = (path: string): readonly string[] =>
    (inputs[relativePath(DIST, path)]?.imports ?? [])
      .filter(({ kind, external }) => kind === 'import-statement' && external !== true)
      .map((imported) => resolve(DIST, imported.path));
  const first = new Set([entry]);
  for (const path of first) for (const imported of importsOf(path)) first.add(imported);
  const later = Object.keys(inputs)
    .map((path) => resolve(DIST, path))
    .filter((path) => !first.has(path));
  const shared = [...new Set(later.flatMap(importsOf))].filter((path) => first.has(path));
  const table: Plugin = {
    name: 'table',
    setup({ onLoad, onResolve }) {
      onResolve({ filter: /^\./ }, ({ path, resolveDir, importer }) => {
        const index = first.has(importer) ? -1 : shared.indexOf(resolve(resolveDir, path));
        return index < 0 ? undefined : { path: String(index), namespace: 'table' };
      });
      onLoad({ filter: /./, namespace: 'table' }, ({ path: index }) => {
        const file = shared[Number(index)] ?? '';
        if (/^export let /m.test(readFileSync(file, 'utf8'))) {
          throw new Error(`${file}: a copy of an \`export let\` would miss its later values: export a function`);
        }
        const names = toModuleFunction(file, readFileSync(file, 'utf8')).exports;
        return { contents: `export const { ${names.join(', ')} } = exportsOfStart[${index}];` };
      });
    },
  };
  const contents = [
    ...shared.map(
      (path, index) => `import * as m${index} from ${JSON.stringify(path)}; exportsOfStart.push(m${index});`,
    ),
    `import ${JSON.stringify(entry)};`,
  ].join('\n');
  return { ...options, stdin: { contents, resolveDir: DIST }, plugins: [table, ...(options.plugins ?? [])] };
}

async function textOf(options: BuildOptions): Promise<string> {
  return (await build(options)).outputFiles?.[0]?.text ?? '';
}

export async function bundleReplica(): Promise<void> {
  const options: BuildOptions = {
    absWorkingDir: DIST,
    bundle: true,
    format: 'cjs',
    platform: 'node',
    target: 'node26',
    packages: 'external',
    // No `keepNames`: it would define a property on every closure that a write makes.
    plugins: [ownUrls],
    logLevel: 'warning',
    write: false,
  };
  const replica = await textOf(await startFirst(options, resolve(HERE, './replica-entry.js')));
  // A script has no `import()` of its own.
  replace(
    join(PACKED, REPLICA, 'replica-thread.bundle'),
    compact(`(function (require, __dirname, importModule) { 'use strict';
const exportsOfStart = [], urlOf = (path) => require('node:url').pathToFileURL(__dirname + '/' + path).href;
${replica.replaceAll(/\bimport\(/g, 'importModule(')}})`),
  );
  replace(
    join(PACKED, REPLICA, 'replica-thread.bundled.cjs'),
    compact(await textOf({ ...options, entryPoints: [resolve(HERE, './replica-starter.js')] })),
  );
}
