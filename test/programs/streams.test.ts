// timeout: 600s
/** Programs with a definition: on the app's own thread, in a bundle, from CommonJS, and under the commands. */

import { resolve } from 'node:path';
import { buildSync } from 'esbuild';
import { modulesUntilFirstJob } from '../support/loaded-modules.ts';
import { makePageProject } from '../support/page-files.ts';
import { assert, suite } from '../support/suite.ts';
import { runThreadkeeper } from '../support/threadkeeper-process.ts';

const t = suite('programs/streams', { timeoutMs: 180_000 });

const STEPS = `definePipeline('totals', (from) =>
  from('numbers').keyBy(() => 'all').window({ tumbling: { sizeMs: 1000 } })
    .reduce((sum, value) => sum + value, 0).map(({ value }) => [value, isMainThread]).keep())`;
const DEFINITION = `import { isMainThread } from 'node:worker_threads';
  import { definePipeline } from 'threadkeeper/streams';
  export default ${STEPS};`;
const appWith = (options: string): string => `import { defineApp } from 'threadkeeper';
  import totals from './totals.mjs';
  export const app = defineApp({ handlers: [totals], log() {}, ${options} });`;
const MAIN = `import { app } from './app.mjs';
  import totals from './totals.mjs';
  await app.publish('numbers', [1, 2].map((data) => ({ type: 'number', time: '2024-01-01T00:00:00Z', data })));
  await app.advanceTime('totals', '2024-01-02T00:00:00Z');
  console.log(JSON.stringify(await app.stateOf(totals, 'all')));
  await app.stop();`;

async function inProject(files: Readonly<Record<string, string>>, use: (cwd: string) => Promise<void>): Promise<void> {
  const all = { 'totals.mjs': DEFINITION, 'app.mjs': appWith(''), 'main.mjs': MAIN, ...files };
  const project = makePageProject({ text: '', files: new Map(Object.entries(all)) });
  try {
    await use(project.path);
  } finally {
    project.remove();
  }
}

async function printed(cwd: string, main: string | undefined, ...args: readonly string[]): Promise<string> {
  const { stdout, stderr } = await runThreadkeeper(args, { cwd, env: { TMPDIR: cwd }, ...(main && { main }) });
  return stdout + stderr;
}

t("with ownThread, its steps run there, and config lint shows them without the app's code", async () => {
  const rc = JSON.stringify({ pipelines: [{ name: 'totals', handling: { onPoison: 'skip' } }] });
  await inProject({ 'app.mjs': appWith('ownThread: import.meta.url'), '.threadkeeperrc.json': rc }, async (cwd) => {
    assert.is(await printed(cwd, 'main.mjs'), '[3,false]\n');
    const lint = await printed(cwd, undefined, 'config', 'lint');
    assert.match(lint, /^steps {4}totals: from numbers → keyBy → window → map → keep\nok: no problems/);
  });
});

t('it runs from a minified bundle that has the entry point inside', async () => {
  await inProject({}, async (cwd) => {
    const streams = resolve(import.meta.dirname, '../../plugins/streams/index.js');
    const options = { bundle: true, minify: true, format: 'esm', platform: 'node', logLevel: 'silent' } as const;
    const places = { absWorkingDir: cwd, entryPoints: ['main.mjs'], outfile: 'bundle.mjs' };
    buildSync({ ...options, ...places, alias: { 'threadkeeper/streams': streams }, external: ['threadkeeper'] });
    assert.is(await printed(cwd, 'bundle.mjs'), '[3,true]\n');
  });
});

t('a variable can choose the path in the rc file', async () => {
  const rc = JSON.stringify({ propagator: 'log', pipelines: [`./\${env:STEPS}.mjs`] });
  await inProject({ '.threadkeeperrc.json': rc }, async (cwd) => {
    const { stdout } = await runThreadkeeper(['config', 'lint'], { cwd, env: { STEPS: 'totals' } });
    assert.match(stdout, /^steps {4}totals: from numbers/m);
    assert.match(await printed(cwd, undefined, 'config', 'lint'), /variable STEPS, found that it is not set/);
  });
});

t('CommonJS can require it, and config lint checks a path in the rc file', async () => {
  const required = `const { definePipeline } = require('threadkeeper/streams');\nmodule.exports = ${STEPS};`;
  const rc = (...pipelines: readonly unknown[]) => JSON.stringify({ propagator: 'log', pipelines });
  const files = {
    'totals.cjs': required,
    'good.json': rc('./totals.cjs'),
    'absent.json': rc('./absent.js'),
    'taken.json': rc('./totals.cjs', { name: 'totals', topic: 'other' }),
  };
  await inProject(files, async (cwd) => {
    const lint = (file: string) => printed(cwd, undefined, 'config', 'lint', file);
    assert.match(await lint('good.json'), /^steps {4}totals: from numbers → keyBy → window → map → keep$/m);
    assert.match(await lint('absent.json'), /pipelines\[0\]: expected .* from definePipeline, found \.\/absent\.js/);
    assert.match(await lint('taken.json'), /topic: expected nothing, because the definition of totals sets that/);
  });
});

t('an app that does not import it loads none of it', () => {
  const loaded = modulesUntilFirstJob(resolve(import.meta.dirname, '../../..'));
  const within = (folder: string) => loaded.filter((url) => url.includes(folder));
  assert.ok(within('plugins/job/').length > 0);
  assert.equal([...within('plugins/streams/'), ...within('plugins/operators/')], []);
});

t.run();
