/** An install changes the files under a running app, whose next thread cannot load. Its work waits, and loses no attempt. */

import { cpSync, mkdirSync, readFileSync, renameSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { eventually } from '../support/eventually.ts';
import { THIS_CHECKOUT } from '../support/releases.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { ThreadkeeperProcess } from '../support/threadkeeper-process.ts';

const t = suite('faults/unloadable-threads');
const directory = makeTemporaryDirectory('unloadable-threads');
const cwd = directory.path;
const modules = join(cwd, 'node_modules');
const installed = join(modules, 'threadkeeper');
const PATIENT = { withinMs: 120_000 };
let app: ThreadkeeperProcess;

const HANDLERS = `import 'sharpen';
import { defineHandler } from 'threadkeeper/plugin';
import { defineJob } from 'threadkeeper/workflow';
const options = { file: import.meta.url, retry: { attempts: 1 } };
const work = ({ data }, { attempt }) => (data === 'exit' ? process.exit(1) : attempt);
export const job = defineJob({ name: 'job', ...options, threads: 2, run: work });
export const plain = defineHandler({ name: 'plain', ...options, create: () => ({ handle: (...args) => ({ reply: work(...args) }) }) });`;

/** The job's threads end for lack of work, and the handler's by a crash. */
const PROGRAM = `import { once } from 'node:events';
import { setTimeout as pause } from 'node:timers/promises';
import { defineApp } from 'threadkeeper';
import { runsOf } from 'threadkeeper/workflow';
import { job, plain } from './handlers.mjs';
const threads = [];
process.on('worker', (thread) => thread.resourceLimits.maxOldGenerationSizeMb === 200 && threads.push(thread));
const pipelines = [{ name: 'job', handler: { idleMs: 1, memoryMiB: 200 } }];
const app = defineApp({ handlers: [job, plain], config: { pipelines } });
const jobs = runsOf(app, job);
await app.start();
while (threads.some(({ threadId }) => threadId >= 0)) await pause(20);
await Promise.all([once(process, 'SIGUSR2'), console.log('idle')]);
await app.request('plain', { type: 'work', data: 'exit' }).catch(() => {});
const reply = app.request('plain', { type: 'work' }, { timeoutMs: 300_000 });
const { key } = await jobs.start();
for (const name of ['job', 'plain']) {
  while ((await app.statusOf(name)).threadRestarts < 4 || (await app.statusOf(name)).stall === null) await pause(20);
  console.log(name, (await app.statusOf(name)).stall.detail);
}
console.log('waiting');
console.log('attempts', await jobs.result(key), await reply);
await app.stop();`;

const REMOVING_PROGRAM = `import { renameSync } from 'node:fs';
import { defineApp } from 'threadkeeper';
const app = defineApp({ config: { ensemble: { inMemory: true } } });
await app.start();
renameSync('node_modules', 'node_modules.away');
try {
  console.log('replicas', (await app.status()).replicas.length);
  await app.stop();
} finally {
  renameSync('node_modules.away', 'node_modules');
}`;

t.before(() => {
  mkdirSync(join(modules, 'sharpen'), { recursive: true });
  writeFileSync(join(modules, 'sharpen/index.js'), '');
  const filter = (path: string) => !/\/dist\/test$|\.(map|ts|code|tsbuildinfo)$/.test(path);
  for (const name of ['package.json', 'dist'])
    cpSync(join(THIS_CHECKOUT, name), join(installed, name), { recursive: true, filter });
  symlinkSync(join(THIS_CHECKOUT, 'node_modules'), join(installed, 'node_modules'));
  writeFileSync(join(cwd, 'handlers.mjs'), HANDLERS);
  writeFileSync(join(cwd, 'main.mjs'), PROGRAM);
  writeFileSync(join(cwd, 'removing.mjs'), REMOVING_PROGRAM);
});
t.after.each(() => app.kill9());
t.after(() => directory.remove());

/** @returns a function that puts it back */
function remove(path: string): () => void {
  renameSync(path, `${path}.away`);
  return () => renameSync(`${path}.away`, path);
}

function installOtherRelease(): () => void {
  const pack = join(installed, 'dist/packed/runtime/kit/library.pack');
  // The pack ends with its digest.
  const other = `${readFileSync(pack, 'latin1').slice(0, -1)}x`;
  const undo = remove(pack);
  writeFileSync(pack, other, 'latin1');
  return undo;
}

for (const [situation, change, cause] of [
  ["the handler's package is missing", () => remove(join(modules, 'sharpen')), 'sharpen'],
  ['all packages are missing', () => remove(modules), 'Cannot find'],
  ['another release is installed', installOtherRelease, 'another release of Threadkeeper was installed'],
] as const) {
  t(`while ${situation}, work waits and says why, and then runs as its first attempt`, async () => {
    app = new ThreadkeeperProcess([], { cwd, main: 'main.mjs' });
    await printed('idle');
    const undo = change();
    process.kill(app.pid, 'SIGUSR2');
    await printed('waiting').finally(undo);
    assert.is(await app.ended, 0, app.stderr);
    for (const name of ['job', 'plain']) assert.match(app.stdout, new RegExp(`${name} no thread can load.*${cause}`));
    assert.match(app.stderr, new RegExp(`its work waits: .*${cause}`));
    assert.match(app.stdout, 'attempts 1 1');
  });
}

t('a replica that serves needs no further package to respond and to stop', async () => {
  app = new ThreadkeeperProcess([], { cwd, main: 'removing.mjs' });
  assert.is(await app.ended, 0, app.stderr);
  assert.match(app.stdout, 'replicas 1');
  assert.not.match(app.stderr, 'replica');
});

async function printed(text: string): Promise<void> {
  await eventually(() => app.stdout.includes(text), PATIENT).catch(() => assert.unreachable(app.stdout + app.stderr));
}

t.run();
