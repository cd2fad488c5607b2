// timeout: 900s
/**
 * The tests of examples/testing in the runners of other people: Vitest and Jest, which are installed into a project of their
 * own, as a user's would be, and Python's unittest with kazoo (Debian's python3-kazoo).
 */

import { execFile } from 'node:child_process';
import { cpSync, symlinkSync, writeFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { promisify } from 'node:util';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('soak/test runners');

const ROOT = resolve(import.meta.dirname, '../../..');
const MAIN = resolve(ROOT, 'dist/runtime/app/cli/main.js');
const RUNNERS = ['vitest@3', 'jest@30'];
const RUN_MS_MAX = 120_000;
/** Their own limits for a test are too short for a busy machine. */
const PATIENCE = ['--testTimeout', '60000'];
const project = makeTemporaryDirectory('runners');

t.before(async () => {
  cpSync(resolve(ROOT, 'examples/testing'), project.path, { recursive: true });
  writeFileSync(resolve(project.path, 'package.json'), JSON.stringify({ name: 'a-user', private: true }));
  await run('npm', ['install', '--no-audit', '--no-fund', '--loglevel=error', '--prefer-offline', ...RUNNERS]);
  installUs();
});
t.after(() => project.remove());

/** Where npm would put this package: the runners rewrite every module outside of node_modules, which takes them long. */
function installUs(): void {
  const place = resolve(project.path, 'node_modules/threadkeeper');
  for (const part of ['package.json', 'dist/core', 'dist/runtime', 'dist/plugins']) {
    cpSync(resolve(ROOT, part), resolve(place, part), { recursive: true });
  }
  symlinkSync(resolve(ROOT, 'node_modules'), resolve(place, 'node_modules'));
}

async function run(command: string, args: readonly string[], env: Readonly<Record<string, string>> = {}) {
  const { stdout, stderr } = await promisify(execFile)(command, [...args], {
    cwd: project.path,
    timeout: RUN_MS_MAX * 2,
    // Colours would stand between the words that are looked for.
    env: { ...process.env, NO_COLOR: '1', CI: '1', ...env },
  });
  return stdout + stderr;
}

t('Vitest runs the example', async () => {
  assert.match(
    await run('node_modules/.bin/vitest', ['run', 'vitest.test.mjs', ...PATIENCE, '--hookTimeout', '60000']),
    /Tests +3 passed/,
  );
});

t('Jest runs the example, and ends by itself', async () => {
  const output = await run('node_modules/.bin/jest', ['--testRegex', 'jest.test.mjs', ...PATIENCE], {
    NODE_OPTIONS: '--experimental-vm-modules',
  });
  assert.match(output, /Tests: +2 passed, 2 total/);
  assert.ok(!output.includes('did not exit'), output);
});

t('unittest and kazoo run the example in Python', async () => {
  const output = await run('/usr/bin/python3', ['-B', '-m', 'unittest', 'test_kazoo'], {
    THREADKEEPER: `${process.execPath} ${MAIN}`,
  });
  assert.match(output, /Ran 2 tests.*OK/s);
});

t.run();
