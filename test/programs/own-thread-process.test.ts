/** With `ownThread`: what carries the main thread's calls, and how the app's thread reaches what belongs to the whole process. */

import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { makePageProject } from '../support/page-files.ts';
import { assert, suite } from '../support/suite.ts';
import type { TemporaryDirectory } from '../support/temporary-directory.ts';
import { type CommandOptions, ThreadkeeperProcess } from '../support/threadkeeper-process.ts';

const t = suite('programs/own-thread-process');
let project: TemporaryDirectory;
let running: ThreadkeeperProcess;

const IMPORTS = `import assert from 'node:assert/strict';
import fs from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { defineApp } from 'threadkeeper';
import { defineHandler } from 'threadkeeper/plugin';
const until = async (isTrue) => { while (!(await isTrue())) await pause(10); };
`;

/** The app's handler runs the code that it gets as data. */
function run(config: object, main: string, options: CommandOptions = {}): ThreadkeeperProcess {
  const app = `const handle = async ({ data }) => ({ reply: await eval(data) });
    const handlers = [defineHandler({ name: 'code', create: () => ({ handle }) })];
    export const app = defineApp({ ownThread: import.meta.url, handlers, connectTimeoutMs: 300_000, config: ${JSON.stringify(config)} });
    export const onThread = (data) => app.request('code', { type: 'code', data });`;
  const files = new Map([
    ['app.mjs', IMPORTS + app],
    ['main.mjs', `${IMPORTS}import { app, onThread } from './app.mjs';\n${main}`],
  ]);
  project = makePageProject({ text: '', files });
  running = new ThreadkeeperProcess([], {
    cwd: project.path,
    env: { TMPDIR: project.path },
    main: 'main.mjs',
    ...options,
  });
  return running;
}

t.after.each(async () => {
  await running.kill9();
  project.remove();
});

t('calls, watches, locks and consumers need no HTTP, and a closed stdout does not end the process', async () => {
  const main = `const [requests, seen] = [[], []];
    (await import('node:diagnostics_channel')).subscribe('http.client.request.start', ({ request }) => requests.push(request.path));
    app.watch('/setting').subscribe(({ data }) => seen.push(String(data)));
    app.consume('code', { group: 'readers', from: 'start' }, () => seen.push('consumed')).subscribe();
    await app.lock('/lock', () => app.set('/setting', 'on'));
    await onThread("console.log('unread')");
    const keyed = (data) => ({ type: 'code', partitionkey: 'ada', data });
    for (const data of ['globalThis.order = [1]', 'order.push(2)']) app.publish('code', keyed(data));
    assert.deepEqual(await app.request('code', keyed('order')), [1, 2]);
    await until(() => seen.includes('on') && seen.includes('consumed'));
    assert.equal(await app.stop(), true);
    assert.deepEqual(requests, []);`;
  run({}, main).stopReading();
  assert.is(await running.ended, 0, running.stderr);
  assert.match(running.stderr, 'stdout cannot be written');
});

t("the generator stdin reads the process's input, which keeps nothing alive after the stop", async () => {
  const config = {
    ensemble: { inMemory: true },
    pipelines: [{ name: 'code', generator: { use: 'stdin', options: { format: 'json' } } }],
  };
  const main = `await app.start();
    for (const name of ['first', 'second']) {
      fs.writeFileSync('input', JSON.stringify(\`fs.writeFileSync('\${name}', '')\`) + '\\n');
      await until(() => fs.existsSync(name));
    }
    assert.equal(await app.stop(), true);`;
  assert.is(await run(config, main, { shell: 'mkfifo input && exec "$@" <>input' }).ended, 0, running.stderr);
});

t("a lost data directory ends the whole process, after the thread's listeners of exit", async () => {
  const main = `await onThread("void process.on('exit', () => fs.writeFileSync('flushed', ''))");
    fs.writeFileSync('data/threadkeeper.lock.99', '');
    setInterval(() => {}, 1000);`;
  assert.is(await run({}, main).ended, 1, running.stderr);
  assert.match(running.stderr, /another process has taken over .*; exiting immediately/);
  assert.not.match(running.stderr, 'has died');
});

t('an exit does not interrupt the thread in a callback, unless it has waited for a second', async () => {
  const work =
    "fs.writeFileSync('begun', ''); while (!fs.existsSync('exiting')); Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 100); fs.writeFileSync('ended', '')";
  const main = `onThread(${JSON.stringify(work)});
    await until(() => fs.existsSync('begun'));
    const exitMs = performance.now();
    process.on('exit', () => performance.now() - exitMs >= 1000 && fs.writeFileSync('waited', ''));
    fs.writeFileSync('exiting', '');
    process.exit(7);`;
  assert.is(await run({ ensemble: { inMemory: true } }, main).ended, 7, running.stderr);
  assert.ok(['ended', 'waited'].some((name) => existsSync(join(project.path, name))));
});

for (const code of [0, 1])
  t(`process.exit(${code}) ${code === 0 ? 'is no crash' : 'is a crash'} for the next start`, async () => {
    run({}, `await onThread('1'); process.exit(${code});`);
    assert.is(await running.ended, code, running.stderr);
    const files = readdirSync(join(project.path, 'data/.health'));
    assert.is(files.filter((name) => name.startsWith('worker-')).length, code);
  });

t.run();
