/**
 * Runs a test from its `.ts` file, without a build: `node test/source.ts test/unit/core/kit/spec.test.ts`. It needs Node.js 24, and
 * checks no types.
 *
 * Every import of a file in `dist` gets its source instead, also in the threads and processes that the test starts.
 */
import { existsSync, readFileSync } from 'node:fs';
import * as nodeModule from 'node:module';
import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';

const ROOT = new URL('..', import.meta.url).href;
const DIST = `${ROOT}dist/`;
const { exports, imports } = JSON.parse(readFileSync(new URL('package.json', ROOT), 'utf8'));

const resolve: nodeModule.ResolveHookSync = (specifier, context, next) => {
  const entryPoint = (imports[specifier] ?? exports[specifier.replace(/^threadkeeper/, '.')])?.[
    'threadkeeper-unpacked'
  ];
  const url = entryPoint === undefined ? specifier : new URL(entryPoint, ROOT).href;
  const source = url.replace(DIST, ROOT).replace(/\.js(?=\?|$)/, '.ts');
  const hasSource = url.startsWith(DIST) && existsSync(new URL(source));
  return hasSource ? { url: source, shortCircuit: true } : next(specifier, context);
};

/** A module finds other files from its location in `dist`, so `import.meta` names that location. */
const load: nodeModule.LoadHookSync = (url, context, next) => {
  if (!url.startsWith(ROOT) || !url.endsWith('.ts')) return next(url, context);
  const compiled = url.replace(ROOT, DIST).replace(/\.ts$/, '.js');
  const filename = fileURLToPath(compiled);
  const meta = JSON.stringify({ url: compiled, filename, dirname: dirname(filename) });
  const source = readFileSync(new URL(url), 'utf8').replace(/^#!.*/, '');
  return { format: 'module-typescript', source: `Object.assign(import.meta, ${meta});${source}`, shortCircuit: true };
};

if (process.argv[1] !== import.meta.filename) {
  Reflect.get(nodeModule, 'registerHooks')({ resolve, load });
} else if (process.argv.length !== 3) {
  console.error('usage: node test/source.ts FILE.test.ts');
  process.exitCode = 2;
} else {
  const { spawnSync } = await import('node:child_process');
  const env = {
    ...process.env,
    NODE_OPTIONS: `${process.env.NODE_OPTIONS ?? ''} --import=${import.meta.url}`,
    // Keeps each module without its types, which take longer to remove than most tests take to run.
    NODE_COMPILE_CACHE: fileURLToPath(`${DIST}.compile-cache`),
  };
  process.exitCode = spawnSync(process.execPath, process.argv.slice(2), { env, stdio: 'inherit' }).status ?? 1;
}
