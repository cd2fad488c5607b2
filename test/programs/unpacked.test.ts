/** The plain modules, which the condition `threadkeeper-unpacked` selects: ordinary tools work on them. */

import { execFileSync } from 'node:child_process';
import { appendFileSync, cpSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { NonRetryableError as OfEntryPoint } from 'threadkeeper';
import { NonRetryableError } from '../../core/events/results/failure.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('programs/unpacked');
const ROOT = resolve(import.meta.dirname, '../../..');
const CONDITION = '--conditions=threadkeeper-unpacked';
const project = makeTemporaryDirectory('unpacked');
const installed = join(project.path, 'node_modules/threadkeeper');
const CLI = join(installed, 'dist/runtime/app/cli/main.js');

const SOURCE = join(ROOT, 'core/hooks/define.ts');
const FAILS_AT = readFileSync(SOURCE, 'utf8')
  .split('\n')
  .findIndex((line) => line.includes('...checkConcurrency('));

const PATCH = `
import { writeSync } from 'node:fs';
import { isMainThread, workerData } from 'node:worker_threads';
writeSync(1, isMainThread ? 'main\\n' : workerData?.storage ? 'replica\\n' : 'handler\\n');`;

const FILES = {
  'job.mjs': `import { defineJob } from 'threadkeeper/workflow';
    export const job = defineJob({ name: 'mail', file: import.meta.url, threads: 1, run: () => 'sent' });`,
  'app.mjs': `import { defineApp } from 'threadkeeper';
    import { runsOf } from 'threadkeeper/workflow';
    import { job } from './job.mjs';
    const app = defineApp({ handlers: [job], log() {} }), jobs = runsOf(app, job);
    console.log(await jobs.result((await jobs.start({})).key));
    await app.stop();`,
};

const FAIL = `import { defineHandler } from 'threadkeeper/plugin';
  try { defineHandler({ name: 'a', concurrency: 0 }); } catch ({ stack }) { console.log(stack); }`;

/** As an editor does: finds the compiled line through the script's map, stops there, and reads an imported name. */
const DEBUGGER = `import { readFileSync } from 'node:fs';
  import { Session } from 'node:inspector';
  import { SourceMap } from 'node:module';
  const session = new Session();
  let script;
  session.connect();
  session.on('Debugger.scriptParsed', ({ params }) => params.url.endsWith('/hooks/define.js') && (script = params));
  session.post('Debugger.enable');
  const map = new SourceMap(JSON.parse(readFileSync(new URL(script.sourceMapURL, script.url))));
  const lineNumber = [...Array(script.endLine).keys()].find((line) => map.findEntry(line, 999).originalLine === ${FAILS_AT});
  session.post('Debugger.setBreakpointByUrl', { url: script.url, lineNumber });
  const [, name] = /^import { (\\w+)/m.exec(readFileSync(new URL(script.url), 'utf8'));
  session.once('Debugger.paused', ({ params: { callFrames: [{ callFrameId, location }] } }) => {
    const { originalSource, originalLine } = map.findEntry(location.lineNumber, location.columnNumber);
    session.post('Debugger.evaluateOnCallFrame', { callFrameId, expression: name }, (_, { exceptionDetails }) =>
      console.log(originalSource, originalLine, exceptionDetails ? 'hides' : 'shows', 'imports'));
  });`;

t.before(() => {
  const filter = (path: string): boolean => !/\.(code|map|ts)$/.test(path);
  for (const part of ['package.json', 'dist/core', 'dist/runtime', 'dist/plugins', 'dist/packed'])
    cpSync(join(ROOT, part), join(installed, part), { recursive: true, filter });
  symlinkSync(join(ROOT, 'node_modules'), join(installed, 'node_modules'));
  appendFileSync(join(installed, 'dist/core/kit/errors.js'), PATCH);
  for (const [name, text] of Object.entries(FILES)) writeFileSync(join(project.path, name), text);
});
t.after(() => project.remove());

function run(args: readonly string[], cwd = project.path, NODE_OPTIONS = ''): string {
  return execFileSync(process.execPath, args, {
    cwd,
    env: { ...process.env, NODE_OPTIONS },
    encoding: 'utf8',
    timeout: 150_000,
  });
}

t('a test gets the same class from an inner module as from an entry point', () => {
  assert.is(NonRetryableError, OfEntryPoint);
});

t('a stack trace names the line of the .ts file', () => {
  const output = run([CONDITION, '--enable-source-maps', '--input-type=module', '-e', FAIL], ROOT);
  assert.match(output, `${SOURCE}:${FAILS_AT + 1}:`);
});

t('a breakpoint in a .ts file stops there, and shows imported names', () => {
  const output = run([CONDITION, '--input-type=module', '-e', DEBUGGER + FAIL], ROOT);
  assert.match(output, `core/hooks/define.ts ${FAILS_AT} shows imports`);
});

t('without the condition, no thread and no command loads a plain module', () => {
  assert.is(run(['app.mjs']), 'sent\n');
  assert.match(run([CLI, '--version']), /^(?!main)/);
});

t('under the condition, a patched file runs on every thread and in commands, and nothing needs the pack', () => {
  rmSync(join(installed, 'dist/packed'), { recursive: true });
  for (const output of [run([CONDITION, 'app.mjs']), run(['app.mjs'], project.path, CONDITION)])
    assert.equal([...new Set(output.trim().split('\n'))].sort(), ['handler', 'main', 'replica', 'sent']);
  assert.match(run([CONDITION, CLI, '--version']), /^main\n/);
});

t.run();
