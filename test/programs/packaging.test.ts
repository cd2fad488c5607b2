/** What Node.js, bundlers and file tracers get from the built package. */

import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { buildSync } from 'esbuild';
import { makePageProject } from '../support/page-files.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('programs/packaging');
const ROOT = resolve(import.meta.dirname, '../../..');

const FILES = {
  'whole.js': "import { start } from 'threadkeeper'; console.log(typeof start);",
  'parts.js': `import { connectRuntime } from 'threadkeeper/client';
    import { defineWorkflow } from 'threadkeeper/workflow';
    console.log(typeof connectRuntime, defineWorkflow({ name: 'order', startOn: 'placed', async run() {} }).name);`,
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
  const { stdout, stderr } = spawnSync(process.execPath, args, { cwd: project.path, encoding: 'utf8' });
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

t('a handler file with an import alias gets a hint', () => {
  assert.match(run('main.js', './aliased.js'), '@/lib looks like an import alias');
});

t('a bundle may have clients and workflows, and one with the runtime names the line to add', () => {
  assert.is(runBundled('parts.js'), 'function order\n');
  assert.match(runBundled('whole.js'), /^Error: threadkeeper was bundled.*\n.*serverExternalPackages/m);
});

t('the entry points and the pipelines are in the pack', () => {
  for (const path of [
    'app/index',
    'app/runtime',
    'events/pipeline/pipelines',
    'events/pipeline/handler/handler-thread',
  ]) {
    assert.match(readFileSync(join(ROOT, `dist/runtime/${path}.js`), 'utf8').slice(0, 20), '// A stub', path);
  }
});

t('the list for tracers leads to every dependency but that of the command line', () => {
  const read = (path: string): string => readFileSync(join(ROOT, 'dist/runtime/kit', path), 'utf8');
  const list = read('traced-files.cjs');
  const code = list + [...list.matchAll(/import\('(\..*?)'/g)].map(([, path = '']) => read(path)).join();
  const names = Object.keys(JSON.parse(read('../../../package.json')).dependencies);
  assert.equal(
    names.filter((name) => !new RegExp(`(from |\\()['"]${name}['"/]`).test(code)),
    ['commander'],
  );
});

t.run();
