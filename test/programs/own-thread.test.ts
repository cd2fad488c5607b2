// timeout: 600s
/** `defineApp({ ownThread })`: what runs where, and how that thread starts, dies and stops. install/service has a whole service. */

import { readdirSync } from 'node:fs';
import { eventually } from '../support/eventually.ts';
import { makePageProject } from '../support/page-files.ts';
import { assert, suite } from '../support/suite.ts';
import type { TemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper, ThreadkeeperProcess } from '../support/threadkeeper-process.ts';

const t = suite('programs/own-thread');
let project: TemporaryDirectory;
let running: ThreadkeeperProcess;

const IMPORTS = `import assert from 'node:assert/strict';
import { once } from 'node:events';
import fs from 'node:fs';
import { createServer } from 'node:http';
import { setTimeout as pause } from 'node:timers/promises';
import { isMainThread, resourceLimits, threadId } from 'node:worker_threads';
import { ConfigError, defineApp, PluginError } from 'threadkeeper';
import { defineHandler } from 'threadkeeper/plugin';
import { defineJob, runsOf } from 'threadkeeper/workflow';
const until = async (isTrue) => { while (!(await isTrue())) await pause(10); };
`;
const IN_MEMORY = 'config: { ensemble: { inMemory: true } },';

/** Its handler and its job run the code that they get as data, so that each test shows what happens on the thread. */
const appWith = (options = '', topLevel = ''): string => `const version = 'v1';
export const lines = [];
const code = defineHandler({ name: 'code', create: () => ({ handle: async ({ data }) => ({ reply: await eval(data) }) }) });
export const job = defineJob({ name: 'job', concurrency: 1, run: ({ data }, { log }) => eval(data) });
export const app = defineApp({ ownThread: import.meta.url, handlers: [code, job], connectTimeoutMs: 300_000, ${options} });
export const jobs = runsOf(app, job);
export const onThread = (data) => app.request('code', { type: 'code', data }, { timeoutMs: 300_000 });
${topLevel}`;

function run(app: string, main: string, others: Readonly<Record<string, string>> = {}): ThreadkeeperProcess {
  const all = {
    ...others,
    'app.mjs': app,
    'main.mjs': `import { app, jobs, lines, onThread } from './app.mjs';\n${main}`,
  };
  const files = new Map(Object.entries(all).map(([name, code]) => [name, IMPORTS + code]));
  project = makePageProject({ text: '', files });
  running = new ThreadkeeperProcess([], { ...placeOfProject(), main: 'main.mjs' });
  return running;
}

/** Commands then see only this test's process. */
function placeOfProject() {
  return { cwd: project.path, env: { TMPDIR: project.path } };
}

/** The program makes its own assertions, and has to end by itself. */
async function passes(...program: Parameters<typeof run>): Promise<void> {
  assert.is(await run(...program).ended, 0, running.stdout + running.stderr);
}

t.after.each(async () => {
  await running.kill9();
  project.remove();
});

t('handlers and hooks run on the thread, and the main thread keeps its callbacks, log and subscriptions', async () => {
  const options = `handlers: [code, job, (await import('./far.mjs')).far],
    plugins: [{ name: 'hooked', apply: ({ hooks }) => hooks.start.tap(async () => void lines.push(await app.get('/none') ?? 'hook')) }],
    log: { info() {}, error() {}, warn: (fields, text) => lines.push({ ...fields, text }) },
    onReady: () => lines.push('ready'),
    onRunning: ({ pipelines }) => lines.push(pipelines.length),`;
  const topLevel = `await app.start();
    await app.get('/none');
    app.leader('/lead').subscribe((leads) => leads && lines.push('leads'));
    app.members('/all', { as: { threadId } }).subscribe((all) => (globalThis.members = all.map(({ data }) => data)));
    app.consume('job', { group: 'readers' }, () => lines.push('consumed')).subscribe();
    if (!isMainThread) setInterval(() => {}, 1000);`;
  const main = `assert.deepEqual(lines.slice(0, 2), ['ready', 3]);
    await jobs.result((await jobs.start("log.warn({ to: 'ada', err: new RangeError('no tea') }, 'late')")).key);
    await until(() => lines.includes('leads') && lines.includes('consumed') && globalThis.members);
    assert.deepEqual(members, [{ threadId: 0 }]);
    assert.deepEqual(await onThread('[isMainThread, lines, resourceLimits.maxYoungGenerationSizeMb]'), [false, ['hook'], 24]);
    const farJobs = runsOf(app, (await import('./far.mjs')).far);
    assert.equal(new Set([0, await onThread('threadId'), await farJobs.result((await farJobs.start()).key)]).size, 3);
    const page = app.page({ base: '/admin', authorize: () => true });
    assert.match(await (await page(new Request('http://localhost/admin/api/runtime.status'))).text(), /"name":"far"/);
    const signalled = once(process, 'SIGUSR2');
    console.log('checked');
    await signalled;
    assert.equal(await app.stop(), true);
    const { to, pipeline, err } = lines.find(({ text }) => text === 'late');
    assert.deepEqual([to, pipeline, err instanceof Error, err.message, lines.includes('hook')], ['ada', 'job', true, 'no tea', false]);`;
  const far = "export const far = defineJob({ name: 'far', file: import.meta.url, run: () => threadId });";
  const program = run(appWith(options, topLevel), main, { 'far.mjs': far });
  await eventually(() => program.stdout + program.stderr !== '');
  assert.is(program.stderr, '');
  assert.match((await runThreadkeeper(['status'], placeOfProject())).stdout, /\bfar\b/);
  assert.is(await program.signal('SIGUSR2'), 0, program.stderr);
});

t('a thread that dies is replaced, also after a failed try, and the main thread keeps its lock', async () => {
  const topLevel = "if (fs.existsSync('broken')) throw (fs.rmSync('broken'), new Error('no packages'));";
  await passes(
    appWith('config: { ensemble: { minSessionTimeoutMs: 600_000, maxSessionTimeoutMs: 600_000 } }', topLevel),
    `const first = await onThread("Promise.reject(new Error('forgotten')), threadId");
    assert.equal(await onThread('threadId'), first);
    await app.lock('/lock', async ({ signal }) => {
      const { key } = await jobs.start(\`threadId === \${first} ? (fs.writeFileSync('broken', ''), process.exit(3)) : threadId\`);
      assert.ok((await jobs.result(key)) > first);
      assert.equal(await onThread("app.lock('/lock', () => 'taken', { timeoutMs: 500 }).catch(({ name }) => name)"), 'TimeoutError');
      signal.throwIfAborted();
    });
    const died = (await app.status()).findings.find(({ code }) => code === 'thread-died');
    assert.match(died.detail, /^the app's thread died [0-9]+ [a-z]+ ago: it exited with code 3$/);
    await onThread('void app.stop()');`,
  );
  assert.match(running.stderr, /nothing awaited it.*forgotten/);
  assert.match(
    running.stderr,
    /has died: it exited with code 3.* 0.25 s.*cannot start: .*no packages.*a new thread runs/s,
  );
});

t('with data in memory, the death of the thread stops the app, and its calls get the cause', async () => {
  await passes(
    appWith(IN_MEMORY),
    `app.leader('/lead').subscribe((leads) => lines.push(leads));
    await until(() => lines.includes(true));
    await assert.rejects(onThread("new Promise(() => setTimeout(() => { throw new Error('oops'); }))"), /has died: oops/);
    assert.equal(await app.stop(), false);
    await assert.rejects(app.status(), { code: 'CLOSED' });
    assert.equal(lines.at(-1), false);`,
  );
  assert.match(running.stderr, 'what it had in memory is lost, so the app stops');
  assert.not.match(readdirSync(project.path).join(), 'threadkeeper-join');
});

t('a stop ends a thread that is blocked for good', async () => {
  const pipelines = JSON.stringify(['code', 'job'].map((name) => ({ name, handler: { stopTimeoutMs: 100 } })));
  await passes(
    appWith(`config: { ensemble: { inMemory: true }, pipelines: ${pipelines} }`),
    `onThread("fs.writeFileSync('blocked', ''), Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)").catch(() => {});
    await until(() => fs.existsSync('blocked'));
    assert.equal(await app.stop(), false);`,
  );
  assert.match(running.stderr, "the app's thread was blocked for 5 s, so it was ended");
});

t('Ctrl-C lets the running handler finish and print, and then ends the process', async () => {
  const work = `process.kill(process.pid, 'SIGINT'), until(async () => (await app.statusOf('code')).state === 'draining')
    .then(() => console.log('finished'))`;
  const program = run(appWith(), `setInterval(() => {}, 1000); await onThread(\`${work}\`);`);
  assert.equal([await program.ended, program.stdout], [null, 'finished\n'], program.stderr);
});

t('after a Ctrl-C that the host handles, all work finishes, and the process then ends by itself', async () => {
  await passes(
    appWith(),
    `process.once('SIGINT', () => fs.writeFileSync('interrupted', ''));
    for (let count = 0; count < 3; count++)
      await jobs.start("until(() => fs.existsSync('interrupted')).then(() => pause(700)).then(() => console.log('done'))");
    process.kill(process.pid, 'SIGINT');`,
  );
  assert.is(running.stdout, 'done\n'.repeat(3));
});

t('after a SIGTERM that the host handles, only awaited work starts, and a late call starts a new thread', async () => {
  await passes(
    appWith('', "if (!isMainThread) process.on('exit', () => fs.writeFileSync('ended', ''));"),
    `const first = await onThread('threadId');
    await jobs.start("until(() => fs.existsSync('go'))");
    const { key } = await jobs.start('threadId');
    const signalled = once(process, 'SIGTERM');
    process.kill(process.pid, 'SIGTERM');
    await signalled;
    await app.statusOf('job');
    fs.writeFileSync('go', '');
    await until(() => fs.existsSync('ended'));
    assert.ok((await jobs.result(key)) > first);
    await app.stop();`,
  );
});

t('isolateApps and hot reloads reach the thread, and an evaluation without an edit keeps it', async () => {
  await passes(
    appWith(),
    `const cleanUp = (await import('threadkeeper/testing')).isolateApps();
    const edit = (old, text) => fs.writeFileSync('app.mjs', fs.readFileSync('app.mjs', 'utf8').replace(old, text));
    const first = await onThread('threadId');
    app.watch('/setting').subscribe(({ data }) => lines.push(String(data)));
    assert.equal(await (await import('./app.mjs?same')).onThread('threadId'), first);
    edit("'v1'", "'v2'");
    assert.equal(await (await import('./app.mjs?edited')).onThread("app.set('/setting', 'on').then(() => version)"), 'v2');
    await until(() => lines.includes('on'));
    edit('ownThread: import.meta.url,', '');
    await assert.rejects((await import('./app.mjs?plain')).onThread('1'), /cannot gain or lose ownThread/);
    await cleanUp();
    assert.equal(fs.existsSync('data'), false);`,
  );
});

t('standby and signal reach a thread that waits for the lease of its backup', async () => {
  const backup = "backup: { to: 'backup', leaseMs: 600_000 }";
  await passes(
    appWith(`config: { ensemble: { ${backup} } }, signal: globalThis.signal, log: (_, text) => lines.push(text)`),
    `const old = defineApp({ config: { ensemble: { dataDir: 'old', ${backup} } } });
    await old.set('/setting', 'on');
    const leaving = new AbortController();
    globalThis.signal = leaving.signal;
    const impatient = await import('./app.mjs?impatient');
    const starting = impatient.app.start();
    await until(() => impatient.lines.join().includes('standby: true'));
    leaving.abort(new Error('enough'));
    await assert.rejects(starting, /enough/);
    globalThis.signal = undefined;
    const next = await import('./app.mjs?next');
    await next.app.start({ standby: true });
    await old.stop();
    assert.equal(await next.onThread("app.get('/setting')"), 'on');
    await next.app.stop();`,
  );
});

t('a start that cannot work says why, and remote and pipelines: false start no thread', async () => {
  const failing =
    "{ name: 'failing', apply: ({ hooks }) => hooks.init.tap(() => { throw new Error('no database'); }) }";
  const others = {
    'lazy.mjs': `export const make = () => defineApp({ ownThread: import.meta.url, ${IN_MEMORY} });`,
    'moving.mjs': appWith("config: { ensemble: { inMemory: true, dataDir: 'data' + threadId } }"),
    'calling.mjs': appWith(IN_MEMORY, "await app.publish('code', { type: 'code' });"),
    'invalid.mjs': appWith("config: { ensemble: { inMemory: true, replicas: isMainThread ? 1 : 'many' } }"),
    'failing.mjs': appWith(`${IN_MEMORY} plugins: [${failing}]`),
  };
  const main = `const startWith = (ownThread) => defineApp({ ownThread }).start();
    const startIn = async (file) => (await import(file)).app.start();
    await assert.rejects(startWith(import.meta.url), /main.mjs is the program itself/);
    await assert.rejects(startWith(new URL('gone.mjs', import.meta.url)), /gone.mjs does not exist.*out of your bundle/);
    await assert.rejects(startWith(true), /expected import.meta.url or __filename, found true/);
    await assert.rejects((await import('./lazy.mjs')).make().start(), /lazy.mjs does not call defineApp with ownThread/);
    await assert.rejects(startIn('./moving.mjs'), /defines no app for data directory .*data0/);
    await assert.rejects(startIn('./calling.mjs'), /top level of .*calling.mjs awaits a call of the app/);
    await assert.rejects(startIn('./invalid.mjs'), (error) => error instanceof ConfigError && error.problems[0].key === 'ensemble.replicas');
    await assert.rejects(startIn('./failing.mjs'), (error) => error instanceof PluginError && error.cause.message === 'no database');
    assert.equal(fs.existsSync('data'), false);

    let url;
    const ensemble = { inMemory: true, ui: { host: '127.0.0.1', port: 0 } };
    const web = defineApp({ ownThread: import.meta.url, pipelines: false, config: { ensemble }, onReady: ({ page }) => (url = page) });
    await web.start();
    const client = defineApp({ ownThread: import.meta.url, remote: { url } });
    await client.status();
    await client.stop();
    await web.stop();`;
  await passes(appWith(), main, others);
});

t('undefined gets a warning only where a bundler may have lost import.meta.url', async () => {
  await passes(
    appWith(),
    `fs.writeFileSync('bundle.cjs', 'exports.call = (define, options) => define(options);');
    const { call } = await import('./bundle.cjs');
    const log = (level, text) => lines.push(level + ': ' + text);
    defineApp({ log, ownThread: undefined });
    for (const options of [{}, { ownThread: false }, { ownThread: undefined, pipelines: false }]) call(defineApp, { log, ...options });
    assert.deepEqual(lines, []);
    call(defineApp, { log, ownThread: undefined });
    assert.match(lines.join(), /^warn: ownThread is undefined.*pass __filename.*pass false$/);`,
  );
});

t('a script that is no file can use the app', async () => {
  project = makePageProject({ text: '', files: new Map([['app.mjs', IMPORTS + appWith(IN_MEMORY)]]) });
  const main = "import { app, onThread } from './app.mjs'; console.log(await onThread('isMainThread')); app.stop();";
  running = new ThreadkeeperProcess([], { ...placeOfProject(), nodeArgs: ['--input-type=module', '--eval'], main });
  assert.equal([await running.ended, running.stdout], [0, 'false\n'], running.stderr);
});

t.run();
