/** `file` and `threads` in a definition, as programs use them. In TypeScript: test/install/service.test.ts. */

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

t('a stream in the program itself starts without the options that its refusal names', async () => {
  const said = await run(`
    import { definePipeline } from 'threadkeeper/streams';
    const options = { file, threads: 2 };
    const define = () => definePipeline('own', (from) => from('in').keep(), options);
    const makeApp = () => defineApp({ handlers: [define()], config: { ensemble }, log() {} });
    const refusal = await makeApp().start().catch(String);
    for (const name of refusal.split('Without')[1].match(/file|threads/g)) delete options[name];
    const app = makeApp();
    console.log(await app.start().then(() => 'started', String));
    await app.stop();`);
  assert.is(said, 'started');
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

const SUBSCRIBE = `
  const say = (what) => () => writeSync(1, (threadId === 0 ? '' : 'a thread ') + what + '\\n');
  app.leader('/poller').subscribe(say('is a candidate'));
  app.members('/web', { as: threadId }).subscribe();
  app.consume('orders', { group: 'books' }, () => app.set('/consumed', (count) => String(Number(count) + 1)).then(say('consumes'))).subscribe();`;

/** The job joins the group itself, and returns the members. */
const JOIN = `new Promise((resolve) => app.members('/web', { as: 'job' }).subscribe((all) => resolve(all.map(({ data }) => data).sort())))`;

for (const [how, [imports, load]] of Object.entries({
  'in a cycle': ["import { app } from './app.mjs';", ''],
  'when it runs': ['', "const { app } = await import('./app.mjs');"],
}))
  t(`a job imports its app ${how}, and only the main thread has the module's subscriptions`, async () => {
    write(
      'job.mjs',
      `${imports} export const job = defineJob({ name: 'job', file, threads: 2, async run() { ${load} return ${JOIN}; } });`,
    );
    write(
      'app.mjs',
      `import { writeSync } from 'node:fs';
      import { job } from './job.mjs';
      export const app = defineApp({ handlers: [job], config: { ensemble, topics: { orders: { partitions: 6 } } }, log });
      export const jobs = runsOf(app, job);
      await app.start();
      ${SUBSCRIBE}`,
    );
    const said = await run(`import { app, jobs } from './app.mjs';
      import { setTimeout as pause } from 'node:timers/promises';
      await new Promise((resolve) => app.members('/web').subscribe((all) => all.length > 0 && resolve()));
      console.log('members', String(await jobs.result((await jobs.start()).key)));
      await app.publish('orders', Array.from({ length: 30 }, (_, n) => ({ type: 'order', partitionkey: 'key' + n })));
      while ((await app.get('/consumed')) !== '30') await pause(10);
      await app.stop();`);
    assert.equal([...new Set(said.split('\n'))].sort(), ['consumes', 'is a candidate', 'members 0,job']);
  });

/** Writes one module with a job on threads and its app. The job returns `mode`. */
function writeService(topLevel: string): void {
  write(
    'service.mjs',
    `export const job = defineJob({ name: 'job', file, threads: 2, run: () => mode });
    let onError;
    const logged = new Promise((resolve) => (onError = resolve));
    const config = { ensemble: { dataDir: 'service' } };
    export const app = defineApp({ handlers: [job], config, log: (level, text) => level === 'error' && onError(text) });
    export const jobs = runsOf(app, job);
    ${topLevel}`,
  );
}

t('the module that threads import may await start and get, and make other calls without await', async () => {
  writeService(`await app.start();
    const found = await app.get('/mode');
    const mode = app.status().then(() => found);
    if (threadId === 0) await app.set('/mode', 'fast');`);
  await run("import { app } from './service.mjs'; await app.stop();");
  const said = await run(`import { app, jobs } from './service.mjs';
    console.log(await jobs.result((await jobs.start()).key));
    await app.stop();`);
  assert.is(said, 'fast');
});

t('the log names the cause at once if that module awaits another call', async () => {
  for (const call of ["app.set('/mode', 'slow')", 'jobs.start()', 'app.status()']) {
    writeService(`const mode = await Promise.race([${call}, logged]);`);
    const said = await run(`import { app, jobs } from './service.mjs';
      console.log(await jobs.result((await jobs.start()).key));
      await app.stop();`);
    assert.match(said, /the top level of \S+service\.mjs awaits a call of the app.*isMainThread/);
  }
});

t("if only a job imports an app's module, the log says that its subscriptions run nowhere", async () => {
  write('job.mjs', `export default defineJob({ name: 'job', async run() { await import('./app.mjs'); } });`);
  write(
    'app.mjs',
    `import { writeSync } from 'node:fs';
    const app = defineApp({ config: { ensemble }, log: (_, text) => writeSync(1, text + '\\n') });
    ${SUBSCRIBE}`,
  );
  const said = await run(`import { start } from 'threadkeeper';
    import job from './job.mjs';
    const pipelines = [{ name: 'job', topic: 'job', handler: { use: './job.mjs', threads: 1 } }];
    const runtime = await start({ config: { ensemble: { ...ensemble, clientPort: 0 }, pipelines }, log() {} });
    const jobs = runsOf(runtime, job);
    await jobs.result((await jobs.start()).key);
    await runtime.close();`);
  for (const name of ['/poller', '/web', 'books']) assert.match(said, `${name} runs nowhere`);
});

t('a job in CommonJS requires its app in a cycle', async () => {
  const files = {
    'job.cjs': `const service = require('./app.cjs');
      exports.job = require('threadkeeper/workflow').defineJob({ name: 'job', file: __filename, run: () => service.app.set('/a', 'set') });`,
    'app.cjs': `exports.job = require('./job.cjs').job;
      exports.app = require('threadkeeper').defineApp({ handlers: [exports.job], config: { ensemble: { inMemory: true } }, log() {} });`,
  };
  for (const [name, code] of Object.entries(files)) writeFileSync(join(project.path, name), code);
  const said = await run(`import { app, job } from './app.cjs';
    const jobs = runsOf(app, job);
    console.log(await jobs.result((await jobs.start()).key));
    await app.stop();`);
  assert.is(said, 'set');
});

t('the start refuses a cycle through the program, and reports an import that fails on every thread', async () => {
  write('broken.mjs', 'if (threadId > 0) missing();');
  for (const [imported, refusal] of Object.entries({
    main: /main\.mjs, which is the program itself/,
    broken: /missing is not defined/,
  })) {
    write('job.mjs', `import './${imported}.mjs'; export const job = defineJob({ name: 'job', file, run() {} });`);
    const said = await run(`import { job } from './job.mjs';
      console.log(await defineApp({ handlers: [job], config: { ensemble }, log() {} }).start().catch(String));`);
    assert.match(said, refusal);
  }
});

t.run();
