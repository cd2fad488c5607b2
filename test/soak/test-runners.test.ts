// timeout: 900s
/**
 * The tests of examples/testing in the runners of other people: Vitest and Jest, which are installed into a project of their
 * own, as a user's would be, and Python's unittest with kazoo (Debian's python3-kazoo).
 */

import { execFile } from 'node:child_process';
import { cpSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { promisify } from 'node:util';
import { TEST_RUNNERS } from '../support/packages.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('soak/test runners');

const ROOT = resolve(import.meta.dirname, '../../..');
const MAIN = resolve(ROOT, 'dist/runtime/app/cli/main.js');
const RUN_MS_MAX = 120_000;
/** Their own limits for a test are too short for a busy machine. */
const PATIENCE = ['--testTimeout', '60000'];
const project = makeTemporaryDirectory('runners');

t.before(async () => {
  cpSync(resolve(ROOT, 'examples/testing'), project.path, { recursive: true });
  writeFileSync(resolve(project.path, 'package.json'), JSON.stringify({ name: 'a-user', private: true }));
  await run('npm', ['install', '--no-audit', '--no-fund', '--loglevel=error', '--prefer-offline', ...TEST_RUNNERS]);
  installUs();
});
t.after(() => project.remove());

/** Where npm would put this package: the runners rewrite every module outside of node_modules, which takes them long. */
function installUs(): void {
  const place = resolve(project.path, 'node_modules/threadkeeper');
  for (const part of ['package.json', 'dist/core', 'dist/runtime', 'dist/plugins', 'dist/packed']) {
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

t('in the ES module mode of Jest, a runtime on disk keeps its state over a restart', async () => {
  const test = `
    import { start } from 'threadkeeper';
    import { defineHandler } from 'threadkeeper/plugin';
    const handle = (_event, { state = 0 }) => ({ state: state + 1, reply: state + 1 });
    const use = defineHandler({ name: 'count', state: true, create: () => ({ handle }) });
    const pipelines = [{ name: 'p', topic: 'in', handler: { use } }];
    test.each([1, 2])('start %i', async (count) => {
      const runtime = await start({ config: { ensemble: { replicas: 1, clientPort: 0 }, propagator: 'log', pipelines } });
      expect(await runtime.request('in', { type: 'x', partitionkey: 'a' }).finally(() => runtime.close())).toBe(count);
    });`;
  writeFileSync(resolve(project.path, 'disk.test.mjs'), test);
  const output = await run('node_modules/.bin/jest', ['--testRegex', 'disk.test.mjs', ...PATIENCE], {
    NODE_OPTIONS: '--experimental-vm-modules',
  });
  assert.match(output, /Tests: +2 passed, 2 total/);
});

/** With what Node.js alone cannot run: an enum, and an import without its extension. */
const TYPESCRIPT = {
  'factor.ts': 'export enum Factor { Double = 2 }',
  'handler.ts': `
    import { threadId } from 'node:worker_threads';
    import { defineHandler } from 'threadkeeper/plugin';
    import { Factor } from './factor';
    export default defineHandler({
      name: 'double',
      create: () => ({
        handle: async ({ data }) => ({ events: [{ topic: 'out', event: { type: 'x', data: [Number(data) * Factor.Double, threadId > 0] } }] }),
      }),
    });`,
  'run.ts': `
    import { start } from 'threadkeeper';
    export async function run(use: unknown): Promise<unknown> {
      const pipelines = [{ name: 'p', topic: 'in', handler: { use } }, { name: 'out', topic: 'out' }];
      const runtime = await start({ log: () => {}, config: { ensemble: { inMemory: true, replicas: 1, clientPort: 0 }, pipelines } });
      const emitted = new Promise((resolve) => runtime.events('out').subscribe(({ data }) => resolve(data)));
      await runtime.publish('in', [{ type: 'x', data: 2 }]);
      return await emitted.finally(() => runtime.close());
    }`,
  'main.ts': "import { run } from './run'; run(process.argv[2]).then((data) => console.log(JSON.stringify(data)));",
};

/** @returns the path of the test */
function writeTypeScript(type: 'module' | 'commonjs'): string {
  const folder = resolve(project.path, type);
  const test = `
    import handler from './handler';
    import { run } from './run';
    test('on the pool', async () => expect(await run('./${type}/handler.ts')).toEqual([4, true]));
    test('inline', async () => expect(await run(handler)).toEqual([4, false]));`;
  mkdirSync(folder, { recursive: true });
  const files = { ...TYPESCRIPT, 'handler.test.ts': test, 'package.json': JSON.stringify({ type }) };
  for (const [name, text] of Object.entries(files)) writeFileSync(resolve(folder, name), text);
  return `${type}/handler.test.ts`;
}

for (const type of ['module', 'commonjs'] as const) {
  t(`under tsx, a TypeScript handler runs on the pool in a project of type ${type}`, async () => {
    writeTypeScript(type);
    assert.match(await run('node_modules/.bin/tsx', [`${type}/main.ts`, `./${type}/handler.ts`]), '[4,true]');
  });
}

t('in Vitest, a TypeScript handler runs on the pool and inline', async () => {
  const args = ['run', writeTypeScript('module'), '--globals', ...PATIENCE];
  assert.match(await run('node_modules/.bin/vitest', args), /Tests +2 passed/);
});

t('in the CommonJS mode of Jest, a TypeScript handler runs on the pool and inline', async () => {
  const tsconfig = { isolatedModules: true, module: 'commonjs', target: 'es2022' };
  const config = JSON.stringify({ transform: { '\\.ts$': ['ts-jest', { tsconfig }] } });
  const args = [writeTypeScript('commonjs'), '--config', config, ...PATIENCE];
  assert.match(await run('node_modules/.bin/jest', args), /Tests: +2 passed, 2 total/);
});

t('unittest and kazoo run the example in Python', async () => {
  const output = await run('/usr/bin/python3', ['-B', '-m', 'unittest', 'test_kazoo'], {
    THREADKEEPER: `${process.execPath} ${MAIN}`,
  });
  assert.match(output, /Ran 2 tests.*OK/s);
});

t.run();
