/**
 * Run by the build: joins the modules that a start loads before it serves to two files, one for the threads of replicas and one for the
 * main thread. Node.js finds, reads and links each module by itself, which takes longer than to run them all.
 */

import { readFileSync, writeFileSync } from 'node:fs';
import { dirname, relative, resolve, sep } from 'node:path';
import { pathToFileURL } from 'node:url';
import { type BuildOptions, build, type Plugin } from 'esbuild';

const HERE = import.meta.dirname;
const DIST = resolve(HERE, '../../..');

/**
 * What the rest of the main thread shares with its first part: classes that are compared, and state. These modules must not exist
 * twice.
 */
const SHARED = [
  'core/events/results/failure.js',
  'core/kit/errors.js',
  'runtime/events/pipeline/config/inline-plugin.js',
  'runtime/kit/logger.js',
  'runtime/kit/shared-abort.js',
];

interface Bundle {
  readonly entry: string;
  readonly file: string;
  /** Whether it has all that it may ever import; otherwise what is imported later, and `SHARED`, stay modules. */
  readonly isWhole: boolean;
}

/** Paths from here. */
const BUNDLES: readonly Bundle[] = [
  {
    entry: './replica-entry.js',
    file: '../../ensemble/replica/replica-thread.bundle.cjs',
    isWhole: true,
  },
  { entry: '../cli/start.js', file: '../cli/start.bundle.cjs', isWhole: false },
];

/** With forward slashes on every system, as in imports and in esbuild's reports. */
function relativePath(from: string, to: string): string {
  return relative(from, to).replaceAll(sep, '/');
}

/** Every module still sees its own place, and what is left out is found from the bundle's. */
function placesOf({ file, isWhole }: Bundle): Plugin {
  const folder = dirname(resolve(HERE, file));
  const fromBundle = (path: string): string => {
    const way = relativePath(folder, path);
    return way.startsWith('.') ? way : `./${way}`;
  };
  return {
    name: 'places',
    setup({ onLoad, onResolve }) {
      onLoad({ filter: /\.js$/ }, ({ path }) => {
        const place = `urlOf(${JSON.stringify(fromBundle(path))})`;
        return { contents: readFileSync(path, 'utf8').replaceAll('import.meta.url', place), loader: 'js' };
      });
      if (isWhole) return;
      onResolve({ filter: /^\./ }, ({ path, resolveDir, kind }) => {
        const target = resolve(resolveDir, path);
        const isLeftOut = kind === 'dynamic-import' || SHARED.includes(relativePath(DIST, target));
        return isLeftOut ? { path: fromBundle(target), external: true } : undefined;
      });
    },
  };
}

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
      onLoad({ filter: /./, namespace: 'table' }, async ({ path: index }) => {
        const file = shared[Number(index)] ?? '';
        if (/^export let /m.test(readFileSync(file, 'utf8'))) {
          throw new Error(`${file}: a copy of an \`export let\` would miss its later values: export a function`);
        }
        const names = Object.keys(await import(pathToFileURL(file).href));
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

for (const bundle of BUNDLES) {
  const entry = resolve(HERE, bundle.entry);
  const options: BuildOptions = {
    absWorkingDir: DIST,
    outfile: resolve(HERE, bundle.file),
    bundle: true,
    format: 'cjs',
    platform: 'node',
    target: 'node20',
    packages: 'external',
    // No `keepNames`: it would define a property on every closure that a write makes.
    // Everything is loaded already.
    define: { 'process.features.require_module': 'false' },
    banner: {
      js: "'use strict'; const exportsOfStart = [], urlOf = (path) => require('node:url').pathToFileURL(require.resolve(path)).href;",
    },
    plugins: [placesOf(bundle)],
    logLevel: 'warning',
    write: false,
  };
  const { outputFiles = [] } = await build(
    bundle.isWhole ? await startFirst(options, entry) : { ...options, entryPoints: [entry] },
  );
  // See kit/load-bundle.cts.
  for (const { path, text } of outputFiles) writeFileSync(path, text.replaceAll(/\bimport\(/g, 'importModule('));
}
