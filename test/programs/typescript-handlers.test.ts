/** Handlers that Node.js cannot simply import. With `tsx`, Vitest and Jest: test/soak/test-runners.test.ts. */

import { execFile } from 'node:child_process';
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { runInNewContext } from 'node:vm';
import { testTopology } from '../../runtime/app/testing.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('programs/typescript handlers');
const ROOT = resolve(import.meta.dirname, '../../..');
const project = makeTemporaryDirectory('typescript');

const PROGRAM = `
import { start } from 'threadkeeper';
const pipelines = [{ name: 'p', topic: 'p', handler: { use: process.argv[2] } }];
const config = { ensemble: { inMemory: true, replicas: 1, clientPort: 0 }, pipelines };
console.log(await start({ config, log() {} }).then((runtime) => runtime.close().then(() => 'started'), String));`;
const HANDLER = `
import { defineHandler } from 'threadkeeper/plugin';
export default defineHandler({ name: 'own', create: () => ({ handle() {} }) });`;
const COMMONJS_PROGRAM = `
import { defineApp } from 'threadkeeper';
import { connect } from 'threadkeeper/client';
import tracing from 'threadkeeper/opentelemetry';
import { fields, text } from 'threadkeeper/plugin';
import { testTopology } from 'threadkeeper/testing';
import { defineJob, type RunsHandle, runsOf } from 'threadkeeper/workflow';
const mail = defineJob({ name: 'mail', input: fields({ to: text() }), run: ({ data }) => data.to });
const mails: RunsHandle<{ to: string }, string> = runsOf(defineApp({ handlers: [mail] }), mail);
const imported = [defineApp, connect, tracing, fields, testTopology, mails] as const;
const isTyped: unknown extends (typeof imported)[number] ? false : true = true;`;

t.before(() => {
  mkdirSync(join(project.path, 'node_modules'));
  symlinkSync(ROOT, join(project.path, 'node_modules/threadkeeper'));
  writeFileSync(join(project.path, 'main.mjs'), PROGRAM);
  writeFileSync(join(project.path, 'other.mts'), '');
});
t.after(() => project.remove());

async function node(...args: readonly string[]): Promise<string> {
  return (await promisify(execFile)(process.execPath, args, { cwd: project.path })).stdout;
}

function startWith(file: string, code: string): Promise<string> {
  writeFileSync(join(project.path, file), code + HANDLER);
  return node('main.mjs', `./${file}`);
}

t('TypeScript runs on the pool', async () => {
  const said = await startWith('typed.mts', "import './other.mts'; const one: number = 1;");
  assert.match(said, /^started/);
});

t('for an enum, and for an import without its extension, the error names tsx', async () => {
  assert.match(await startWith('enum.mts', 'enum Size { Small }'), /install --save-dev tsx/);
  assert.match(await startWith('bare.mts', "import './other';"), /install --save-dev tsx/);
});

t('for an addon that loads only once, the error names threads: 0', async () => {
  const addon = `import { isMainThread } from 'node:worker_threads';
    if (!isMainThread) throw new Error("Module did not self-register: 'draw.node'.");`;
  assert.match(await startWith('addon.mjs', addon), /draw\.node.*set `threads: 0`/);
});

t('the CommonJS entry points give the same objects as the ES modules', async () => {
  const doors = {
    index: '',
    client: '/client',
    plugin: '/plugin',
    testing: '/testing',
    workflow: '/workflow',
    opentelemetry: '/opentelemetry',
  };
  const compare = `Promise.all(Object.entries(${JSON.stringify(doors)}).map(async ([file, door]) => {
    const required = require('./node_modules/threadkeeper/dist/runtime/app/commonjs/' + file + '.cjs');
    return Object.entries(await import('threadkeeper' + door)).every(([name, value]) => required[name] === value);
  })).then(String, String).then(console.log)`;
  assert.match(await node('-e', compare), 'true,true,true,true,true,true');
});

t('a CommonJS project gets the types of every entry point with node16', async () => {
  writeFileSync(join(project.path, 'typed.cts'), COMMONJS_PROGRAM);
  const options = '--ignoreConfig --noEmit --strict --module node16 --target es2023 --types node'.split(' ');
  const compiler = join(ROOT, 'node_modules/typescript/bin/tsc');
  assert.is(await node(compiler, ...options, '--typeRoots', join(ROOT, 'node_modules/@types'), 'typed.cts'), '');
});

t('a handler of a sandbox, as in Jest, is awaited, and its error keeps its message and stack', async () => {
  const use = runInNewContext("async () => { await null; throw new Error('no stock'); }", {}, 'sandboxed.js');
  const topology = await testTopology({
    pipelines: [{ name: 'p', topic: 'p', handler: { use, retry: { attempts: 1 } } }],
  });
  await topology.publish('p', [{ type: 'order' }]);
  await topology.close();
  assert.match(topology.deadLetters()[0]?.cause.message ?? '', /handler: no stock$/);
  assert.match(JSON.stringify(topology.deadLetters()), 'sandboxed.js');
});

t.run();
