/**
 * The build. It is JavaScript, because it runs before the compiler does.
 *
 * `--install` updates node_modules first. `--clean` only removes `dist`, and `--pack` only packs what is there. The compiler gets all
 * other flags, such as `--noCheck`.
 */

import { spawnSync } from 'node:child_process';
import { chmodSync, cpSync, existsSync, rmSync } from 'node:fs';

const TOOLS = ['typescript', 'esbuild', 'acorn', 'google-proto-files'];
const PAGE = 'runtime/page';
const flags = process.argv.slice(2);

await import('../kit/node-version.cjs').catch(({ message }) => {
  console.error(message);
  process.exit(1);
});
process.chdir(`${import.meta.dirname}/../..`);
if (flags.includes('--clean')) remove('dist');
else if (flags.includes('--pack')) await pack();
else {
  if (flags.includes('--install') || !TOOLS.every((name) => existsSync(`node_modules/${name}`))) install();
  compile(flags.filter((flag) => flag !== '--install'));
  copyAssets();
  await pack();
}

function install() {
  // On Windows, only a shell finds npm.
  run('npm install --no-save --include=dev --ignore-scripts --prefer-offline --loglevel=error', [], { shell: true });
}

function compile(options) {
  // The page needs the types of the first project.
  for (const project of ['.', PAGE])
    run(process.execPath, ['node_modules/typescript/bin/tsc', '-b', project, ...options]);
  chmodSync('dist/runtime/app/cli/main.js', 0o755);
}

function copyAssets() {
  cpSync('runtime/kit/node-version.cjs', 'dist/runtime/kit/node-version.cjs');
  cpSync(`${PAGE}/style.css`, `dist/${PAGE}/style.css`);
  // Their package has all of Google's APIs, 76 MB, so only the build depends on it.
  const types = 'google/type';
  cpSync(`node_modules/google-proto-files/${types}`, `dist/runtime/events/registry/formats/${types}`, {
    recursive: true,
  });
}

async function pack() {
  const { packLibrary } = await import('../../dist/runtime/build/pack-library.js');
  const { bundleReplica } = await import('../../dist/runtime/build/bundles.js');
  const { writeTracedFiles } = await import('../../dist/runtime/build/traced-files.js');
  const { writeCommonJsTypes } = await import('../../dist/runtime/build/commonjs-types.js');
  const { ignoreUnusedTypes } = await import('../../dist/runtime/build/unused-types.js');
  const { lookAtCache, runWarmCache } = await import('../../dist/runtime/cli/warm-cache.js');
  const library = packLibrary();
  await bundleReplica();
  writeTracedFiles(library);
  writeCommonJsTypes();
  ignoreUnusedTypes();
  if (existsSync('test')) (await import('../../dist/test/link-tests.js')).linkTests(library);
  // For a checkout's first start. After an edit, the next start adds what has changed.
  if (!lookAtCache().isFilled) await runWarmCache();
}

function run(command, args, options) {
  const { status, error } = spawnSync(command, args, { stdio: 'inherit', ...options });
  if (error) throw error;
  if (status !== 0) process.exit(status ?? 1);
}

function remove(...paths) {
  for (const path of paths) rmSync(path, { recursive: true, force: true });
}
