/** What Node.js, bundlers and file tracers get from the built package. */

import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { buildSync } from 'esbuild';
import { modulesUntilFirstJob } from '../support/loaded-modules.ts';
import { makePageProject } from '../support/page-files.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('programs/packaging');
const ROOT = resolve(import.meta.dirname, '../../..');

const FILES = {
  'whole.js': `import { defineApp, defineTopic, NonRetryableError, start } from 'threadkeeper';
    import * as plugin from 'threadkeeper/plugin';
    console.log(defineTopic === plugin.defineTopic, NonRetryableError === plugin.NonRetryableError, typeof defineApp());
    start();`,
  'frames.js': `import vm from 'node:vm';
    // As in a sandbox, whose globals are not those of the thread.
    const { runInThisContext } = vm;
    if (process.argv[2]) vm.runInThisContext = (code) => (code === 'Object' ? null : runInThisContext(code));
    (await import('node:module')).syncBuiltinESMExports();
    const { defineHandler } = await import('threadkeeper/plugin');
    try { defineHandler({ name: 'a', concurrency: 0 }); } catch ({ stack }) { console.log(stack); }`,
  'noisy.js': `import { defineHandler } from 'threadkeeper/plugin';
    export default defineHandler({ name: 'noisy', retry: { attempts: 1 }, create: (_, { log }) => ({ handle() { log.info('hello'); throw new Error('oops'); } }) });`,
  'logs.js': `import { connect } from 'node:net';
    import { start } from 'threadkeeper';
    const wanted = new Set([/^info .noisy handler noisy. hello/, /^warn .noisy.*dead letter.*oops.*noisy.js/s, /^warn .replica 1. /]);
    const runtime = await start({
      config: { ensemble: { inMemory: true, replicas: 1, clientPort: 0 }, pipelines: [{ name: 'noisy', topic: 'a', handler: './noisy.js' }] },
      log: (...parts) => wanted.forEach((line) => line.test(parts.join(' ')) && wanted.delete(line) && wanted.size === 0 && runtime.close()),
    });
    await runtime.publish('a', { type: 'a' });
    connect(runtime.connectString.split(':')[1], '127.0.0.1').on('error', () => {}).end(Buffer.alloc(8, 255)).resume();
    process.on('exit', () => console.log(wanted.size));`,
  'parts.js': `import { connectRuntime } from 'threadkeeper/client';
    import { defineWorkflow } from 'threadkeeper/workflow';
    console.log(typeof connectRuntime, defineWorkflow({ name: 'order', startOn: 'placed', async run() {} }).name);`,
  'late.js': `import 'threadkeeper';
    Math.random = () => 7;
    const { load } = await import(new URL('../kit/library.js', import.meta.resolve('threadkeeper')));
    const { SYSTEM_SEAMS } = load('runtime/events/shared/seams.js');
    console.log(SYSTEM_SEAMS.random() < 1);`,
  'aliased.js': "import '@/lib/db';",
  'probe.js': `import { defineHandler } from 'threadkeeper/plugin';
    export const hasUndici = () => process.moduleLoadList.some((name) => name.includes('undici'));
    export default defineHandler({ name: 'probe', state: true, create: () => ({ handle: () => ({ state: 1, reply: hasUndici() }) }) });`,
  'main.js': `import { defineApp } from 'threadkeeper';
    import { hasUndici } from './probe.js';
    const app = defineApp({ handlers: [process.argv[2]], log() {} });
    const reply = await app.request('probe', { type: 'a', partitionkey: 'a' });
    await app.stop();
    console.log(reply, hasUndici());`,
};
const project = makePageProject({ text: '', files: new Map(Object.entries(FILES)) });
t.after(() => project.remove());

function run(...args: readonly string[]): string {
  const { stdout, stderr } = spawnSync(process.execPath, args, {
    cwd: project.path,
    encoding: 'utf8',
    timeout: 50_000,
  });
  return stdout + stderr;
}

function runBundled(file: string): string {
  buildSync({
    absWorkingDir: project.path,
    entryPoints: [file],
    outfile: 'bundle.cjs',
    bundle: true,
    platform: 'node',
    logLevel: 'silent',
  });
  return run('bundle.cjs');
}

t('an app with state loads no undici, and Node.js warns of nothing', () => {
  assert.is(run('main.js', './probe.js'), 'false false\n');
});

t('the package does not keep a mock of Math.random that a test sets after the import', () => {
  assert.is(run('late.js'), 'true\n');
});

t('a handler file with an import alias gets a hint', () => {
  assert.match(run('main.js', './aliased.js'), '@/lib looks like an import alias');
});

t('a bundle may have clients and workflows, and the main entry until a start, which names the line to add', () => {
  assert.is(runBundled('parts.js'), 'function order\n');
  assert.match(
    runBundled('whole.js'),
    /^true true object\n[\s\S]*^Error: threadkeeper was bundled.*\n.*serverExternalPackages/m,
  );
});

t('a stack frame names a file that has its line, also without the code cache', () => {
  for (const stack of [run('frames.js'), run('frames.js', 'uncached')]) {
    const [, url = '', line] = /(file:\S+):(\d+):\d+/.exec(stack) ?? [];
    assert.match(
      readFileSync(new URL(url), 'utf8').split('\n')[Number(line) - 1] ?? '',
      'throw new RangeError(`handler',
    );
  }
});

t('the option log gets the lines of handlers, pipelines and replicas, and the console gets none', () => {
  assert.is(run('logs.js'), '0\n');
});

t('under the permission model, an app runs or its error says what to do', () => {
  const flag = process.allowedNodeEnvironmentFlags.has('--permission') ? '--permission' : '--experimental-permission';
  const allowed = ['--allow-fs-read=*', '--allow-fs-write=*', '--allow-worker', '--allow-addons'];
  assert.match(run(flag, ...allowed, 'main.js', './probe.js'), /^false false|Start Node.js without --permission/);
});

t('the entry points are stubs, and the pipelines are only in the pack', () => {
  assert.match(readFileSync(new URL(import.meta.resolve('threadkeeper')), 'utf8'), /^\/\/ A stub/);
  assert.ok(existsSync(join(ROOT, 'dist/runtime/pipelines/pipelines.js')));
  assert.not(existsSync(join(ROOT, 'dist/packed/runtime/pipelines/pipelines.js')));
});

t('the pack and the bundles have only ASCII, and no comments', () => {
  for (const path of [
    'kit/library.pack',
    'ensemble/replica/replica-thread.bundle',
    'ensemble/replica/replica-thread.bundled.cjs',
  ]) {
    // The pack begins with a binary number.
    const text = readFileSync(join(ROOT, 'dist/packed/runtime', path), 'latin1').slice(4);
    assert.is(/[\x80-\xff].*|^ *\* @(param|throws).*|^\/\/ \S+\.js$/m.exec(text)?.[0], undefined, path);
  }
});

/** Features that an app with one job does not use. */
const UNUSED = [
  'core/ensemble/tree/',
  'core/events/schemas/',
  'plugins/generators/',
  'plugins/handlers/',
  'plugins/operators/',
  'plugins/propagators/kafka/',
  'plugins/workflow/life/',
  'plugins/workflow/replay/',
  'plugins/workflow/steps/',
  'runtime/app/api/page-server/',
  'runtime/app/config/zoo-cfg/',
  'runtime/app/data/backup/',
  'runtime/app/data/continuous-backup/',
  'runtime/app/start/own-thread/',
  'runtime/cli/',
  'runtime/client/recipes/',
  'runtime/events/kafka-api/',
  'runtime/events/registry/',
  'runtime/streams/operators/',
  'runtime/pipelines/event-path/source/',
  'runtime/pipelines/operations/reload/',
  'runtime/testing/',
];

t('until its first job has ended, the main thread runs no module of a feature that the app does not use', () => {
  const modules = modulesUntilFirstJob(ROOT);
  assert.ok(modules.includes('tapable') && modules.some((url) => url.endsWith('plugins/job/attempt.js')));
  for (const folder of UNUSED) assert.ok(existsSync(join(ROOT, folder)), `${folder} has moved`);
  // Of the SQL tables, only the settings and the entry that would load the rest.
  assert.equal(modules.flatMap((url) => /(?:runtime|core\/events)\/tables\/.*|kit\/sql\/.*/.exec(url) ?? []).sort(), [
    'core/events/tables/settings.js',
    'runtime/tables/app-tables.js',
    'runtime/tables/calls.js',
  ]);
  assert.equal(
    modules.filter((url) => UNUSED.some((folder) => url.includes(folder))),
    [],
  );
});

t('the list for tracers leads to every dependency but that of the command line', () => {
  const read = (path: string): string => readFileSync(join(ROOT, 'dist/packed/runtime/kit', path), 'utf8');
  const list = read('traced-files.cjs');
  const code = list + [...list.matchAll(/import\('(\..*?)'/g)].map(([, path = '']) => read(path)).join();
  const names = Object.keys(JSON.parse(read('../../../../package.json')).dependencies);
  assert.equal(
    names.filter((name) => !new RegExp(`(from |\\()['"]${name}['"/]`).test(code)),
    ['commander'],
  );
});

t.run();
