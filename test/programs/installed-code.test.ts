/** The code of an installed package: its cache in an image, and a deploy that destroys it under a running app. */

import { execFileSync } from 'node:child_process';
import { cpSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('programs/installed code');
const ROOT = resolve(import.meta.dirname, '../../..');
const CLI = 'dist/runtime/app/cli/main.js';
const place = makeTemporaryDirectory('installed');

const APP = `const { defineApp } = await import('threadkeeper');
  const { defineJob, runsOf } = await import('threadkeeper/workflow');
  const job = defineJob({ name: 'mail', retry: { attempts: 1 }, run: ({ data }) => data.to.length });
  const app = defineApp({ handlers: [job], config: { ensemble: { dataDir: 'data' } }, log() {} });
  const jobs = runsOf(app, job);
  const send = async (data) => await jobs.result((await jobs.start(data)).key);
  await send({ to: 'ada' });`;

const COUNT_CACHED = `import vm from 'node:vm';
  const { runInThisContext } = vm.Script.prototype;
  let [all, cached] = [0, 0];
  vm.Script.prototype.runInThisContext = function () {
    all += 1;
    if (this.cachedDataRejected === false) cached += 1;
    return runInThisContext.call(this);
  };
  ${APP}
  await app.stop();
  console.log(cached / all);`;

const DESTROY = `import fs from 'node:fs';
  ${APP}
  fs.writeFileSync('dist/packed/runtime/kit/library.pack', 'another release');
  fs.renameSync('dist', 'old');
  fs.unlinkSync('node_modules');
  console.log(await send({}).catch(({ message }) => message), (await jobs.counts()).failed);
  await app.stop();
  console.log('stopped');`;

t.before(() => {
  const filter = (path: string): boolean => !/\.(code|map|ts)$/.test(path);
  for (const part of ['package.json', 'dist/core', 'dist/runtime', 'dist/plugins', 'dist/packed'])
    cpSync(join(ROOT, part), join(place.path, part), { recursive: true, filter });
  symlinkSync(join(ROOT, 'node_modules'), join(place.path, 'node_modules'));
  writeFileSync(join(place.path, 'count.js'), COUNT_CACHED);
  writeFileSync(join(place.path, 'destroy.js'), DESTROY);
  writeFileSync(join(place.path, 'agent.cjs'), '');
  writeFileSync(join(place.path, 'doctor.json'), JSON.stringify({ ensemble: { inMemory: true, clientPort: 0 } }));
});
t.after(() => place.remove());

function run(args: readonly string[], variables: NodeJS.ProcessEnv = {}): string {
  const env = { ...process.env, ...variables };
  return execFileSync(process.execPath, args, { cwd: place.path, env, encoding: 'utf8', timeout: 150_000 });
}

t('each Dockerfile fills the cache after it sets the flags, and while it may still write', () => {
  for (const file of ['Dockerfile', 'app/Dockerfile']) {
    const text = readFileSync(join(ROOT, 'examples/deploy', file), 'utf8');
    assert.match(text, /NODE_OPTIONS=.*^RUN node_modules\/.bin\/threadkeeper warm-cache$/ms);
    assert.not.match(text, /^USER .*warm-cache|warm-cache.*^(FROM|ENV) /ms);
  }
});

t('after warm-cache, the first start finds its code, and doctor misses it only for other flags', () => {
  const image = { NODE_OPTIONS: '--max-semi-space-size=8 --require ./agent.cjs --max-old-space-size=256' };
  const doctor = [CLI, 'doctor', 'doctor.json'];
  assert.match(run(doctor, image), /code cache .* is missing/);
  assert.is(run([CLI, 'warm-cache'], { ...image, THREADKEEPER_REPLICAS: 'ignored' }), '');
  assert.match(run(doctor, image), 'the code cache is filled');
  assert.match(run(doctor, { NODE_OPTIONS: '--stack-trace-limit=7' }), /code cache .* is missing/);
  const share = Number(run(['count.js'], image));
  assert.ok(share > 0.98, `${share}`);
});

t('an app whose files a deploy has overwritten and removed still handles its first failure, and stops', () => {
  assert.match(run(['destroy.js']), /reading 'length'.* 1\nstopped\n$/s);
});

t.run();
