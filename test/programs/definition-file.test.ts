/** `file` and `threads` in a definition, as programs use them. Under tsx and tsc: test/install/service.test.ts. */

import { execFile } from 'node:child_process';
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('programs/definition file');
const ROOT = resolve(import.meta.dirname, '../../..');
const project = makeTemporaryDirectory('definition-file');

const IMPORTS = `
import { threadId } from 'node:worker_threads';
import { defineApp } from 'threadkeeper';
import { defineHandler } from 'threadkeeper/plugin';
import { testTopology } from 'threadkeeper/testing';
import { defineJob, defineWorkflow, runsOf } from 'threadkeeper/workflow';
const file = import.meta.url;
const create = () => ({ handle: () => ({ reply: threadId }) });
const ensemble = { inMemory: true };
const log = (level, text) => level === 'warn' && console.log(text);
`;

t.before(() => {
  mkdirSync(join(project.path, 'node_modules'));
  symlinkSync(ROOT, join(project.path, 'node_modules/threadkeeper'));
  write(
    'work.mjs',
    `export const one = defineHandler({ name: 'handler', file, create });
    export const two = defineJob({ name: 'job', file, threads: 2, concurrency: 1, run: () => threadId });
    export const three = defineWorkflow({
      name: 'workflow', version: 1, file: new URL(file + '?t=1'), run: (_, { step }) => step('where', () => threadId),
    });
    export default defineHandler({ name: 'by-path', threads: 3, create });
    export const hidden = () => defineHandler({ name: 'hidden', file, create });`,
  );
});
t.after(() => project.remove());

function write(file: string, code: string): void {
  writeFileSync(join(project.path, file), IMPORTS + code);
}

async function node(...args: readonly string[]): Promise<string> {
  return (await promisify(execFile)(process.execPath, args, { cwd: project.path })).stdout.trim();
}

function run(code: string): Promise<string> {
  write('main.mjs', `import * as work from './work.mjs';\n${code}`);
  return node('main.mjs');
}

t('a handler, a job and a workflow of one file run on worker threads, and runsOf takes the same objects', async () => {
  const said = await run(`
    const app = defineApp({ handlers: [work.one, work.two, work.three, './work.mjs'], config: { ensemble }, log });
    const threads = [await app.request('handler', { type: 'where' })];
    for (const runs of [runsOf(app, work.two), runsOf(app, work.three)]) {
      await runs.start(null, { key: 'a' });
      threads.push(await runs.result('a'));
    }
    const slots = (await app.status()).pipelines.pipelines.map(({ slots }) => slots);
    console.log(JSON.stringify([new Set([0, ...threads]).size, slots]));
    await app.stop();`);
  assert.is(said, '[4,[1,2,100,3]]');
});

t('the configuration overrides threads, and a test topology uses none', async () => {
  const said = await run(`
    const pipelines = [{ name: 'job', handler: { threads: 0 } }, { name: 'handler', handler: { threads: 2 } }];
    const app = defineApp({ handlers: [work.two, work.one], config: { ensemble, pipelines }, log });
    for (const runtime of [app, await testTopology({ handlers: [work.two] })]) {
      await runsOf(runtime, work.two).start(null, { key: 'a' });
      const { pipelines } = runtime === app ? (await app.status()).pipelines : runtime.status();
      console.log(await runsOf(runtime, work.two).result('a'), pipelines.at(-1).slots);
      await runtime.close();
    }`);
  assert.is(said, '0 2\n0 1');
});

t('the start refuses the program itself, a missing file, and a file without the export', async () => {
  const said = await run(`
    export const own = defineHandler({ name: 'own', file, create });
    const gone = defineHandler({ name: 'gone', file: new URL('gone.mjs', file), create });
    for (const handler of [own, gone, work.hidden()]) {
      const app = defineApp({ handlers: [handler], config: { ensemble }, log() {} });
      console.log(await app.start().catch(String));
    }`);
  const [own = '', gone = '', hidden = ''] = said.split('\n');
  assert.match(own, /main\.mjs is the program itself.*export it from a file of its own/);
  assert.match(gone, /gone\.mjs does not exist/);
  assert.match(hidden, /work\.mjs does not export it/);
});

t('threads without a file, and a relative file, are ignored with a warning', async () => {
  const said = await run(`
    const handlers = [defineHandler({ name: 'a', threads: 2, create }), defineHandler({ name: 'b', file: 'b.js', create })];
    const app = defineApp({ handlers, config: { ensemble }, log });
    console.log(await app.request('a', { type: 'where' }), await app.request('b', { type: 'where' }));
    await app.stop();`);
  assert.match(said, /threads in the handler's definition is ignored: add file: import\.meta\.url/);
  assert.match(said, /file in the handler's definition is ignored: expected import\.meta\.url, found "b\.js"/);
  assert.match(said, /^0 0$/m);
});

t("config lint accepts threads for such a definition, before and after the app's first start", async () => {
  const rc = { pipelines: [{ name: 'job', handler: { threads: 1 } }] };
  writeFileSync(join(project.path, 'rc.json'), JSON.stringify(rc));
  const lint = () => node(join(ROOT, 'dist/runtime/app/cli/main.js'), 'config', 'lint', 'rc.json');
  assert.not.match(await lint(), /threads/);
  await run(
    `const app = defineApp({ handlers: [work.two], file: 'rc.json', log }); await app.start(); await app.stop();`,
  );
  assert.not.match(await lint(), /threads/);
});

t.run();
