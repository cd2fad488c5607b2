/** What the runner says about files that end in ways the ledger inside them cannot report. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { moduleUrl } from '../../../runtime/kit/own-files.ts';
import { assert, suite } from '../../support/suite.ts';
import { makeTemporaryDirectory } from '../../support/temporary-directory.ts';
import type { TestFile } from '../../support/test-files.ts';
import { type FileResult, runTestFiles } from '../../support/test-process.ts';

process.env.LEAK_GRACE_MS = '500';
const runner = suite('support/test-process');
const directory = makeTemporaryDirectory('runner');
runner.after(() => directory.remove());

/** Stands still for ever, as an endless loop does, and leaves the processor to others. */
const HANG = 'Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);';
const SUITE = JSON.stringify(moduleUrl('../../support/suite.ts', import.meta.url));
const LEDGER = "console.log('ledger: 2 registered, 2 passed, 0 failed, 0 unfinished');";

function put(name: string, source: string, timeoutMs = 120_000): TestFile {
  const compiled = join(directory.path, `${name}.mjs`);
  writeFileSync(compiled, source);
  return { name, compiled, timeoutMs };
}

async function runFiles(...files: readonly TestFile[]): Promise<FileResult[]> {
  const results: FileResult[] = [];
  await runTestFiles(files, { cwd: directory.path }, (result) => results.push(result));
  return results;
}

async function runSource(...parameters: Parameters<typeof put>): Promise<FileResult> {
  const [result] = await runFiles(put(...parameters));
  assert.ok(result);
  return result;
}

runner('a file counts as its last ledger line says', async () => {
  const { passed, failed, problems } = await runSource('good', LEDGER);
  assert.equal({ passed, failed, problems }, { passed: 2, failed: 0, problems: [] });
});

runner('an unfinished test is a failed one', async () => {
  const ledger = "console.log('ledger: 3 registered, 1 passed, 1 failed, 1 unfinished'); process.exitCode = 1;";
  const { passed, failed } = await runSource('unfinished', ledger);
  assert.equal({ passed, failed }, { passed: 1, failed: 2 });
});

runner('a file without a ledger fails, whatever its exit code', async () => {
  const { failed, problems } = await runSource('silent', '');
  assert.equal([failed, ...problems], [1, 'printed no ledger and ended with 0']);
});

runner('a bad exit code fails a file with a clean ledger', async () => {
  const { passed, failed, problems } = await runSource('exit-code', `${LEDGER} process.exitCode = 7;`);
  assert.equal([passed, failed, ...problems], [2, 1, 'ended with 7']);
});

runner('a file that never ends is killed when its time is up', async () => {
  const { failed, problems } = await runSource('endless', HANG, 300);
  assert.equal([failed, ...problems], [2, 'did not end within 0.3 s', 'printed no ledger and ended with SIGTERM']);
});

runner('a file that is out of time has shown what failed, and names the test that was running', async () => {
  const source = `import { assert, suite } from ${SUITE};
    const test = suite('late');
    test('fails', () => assert.equal([1], [2]));
    test('waits', () => new Promise((resolve) => setTimeout(resolve, 1e9)));
    test('comes later', () => {});
    test.run();`;
  const { passed, failed, problems, output } = await runSource('late', source, 5000);
  assert.equal({ passed, failed, problems }, { passed: 0, failed: 4, problems: ['did not end within 5 s'] });
  assert.match(output, /FAIL "late: fails" after \d+ ms: .*deeply equal.*\n +at .*late/s);
  assert.match(output, '"late: waits" was still running');
});

runner('a process that hangs after its ledger is killed, and counts as its ledger says', async () => {
  const { passed, failed, problems } = await runSource('hangs-at-exit', `${LEDGER} ${HANG}`);
  assert.equal({ passed, failed, problems }, { passed: 2, failed: 0, problems: [] });
});

runner('a ledger in the middle of the output ends nothing', async () => {
  const { passed, failed, problems } = await runSource('goes-on', `${LEDGER} console.log('more'); ${HANG}`, 10_000);
  assert.equal({ passed, failed }, { passed: 2, failed: 1 });
  assert.equal(problems, ['did not end within 10 s']);
});

runner('a child process left behind is named and killed', async () => {
  const { failed, problems, output } = await runSource(
    'child',
    `import { spawn } from 'node:child_process';
     const child = spawn(process.execPath, ['-e', 'setInterval(() => {}, 1000)'], { stdio: 'ignore' });
     child.unref();
     console.log('child ' + child.pid);
     ${LEDGER}`,
  );
  const pid = Number(/child (\d+)/.exec(output)?.[1]);
  assert.is(failed, 1);
  assert.match(problems.join(), new RegExp(`^left child processes running: ${pid} `));
});

runner('a file that was not compiled fails', async () => {
  const compiled = join(directory.path, 'absent.mjs');
  const [result] = await runFiles({ name: 'absent', compiled, timeoutMs: 1000 });
  assert.equal([result?.failed, ...(result?.problems ?? [])], [1, `${compiled} is missing: build first`]);
});

/** A file with one suite of one test, which does what `body` says. */
function fileWithTest(name: string, body: string, timeoutMs?: number): TestFile {
  const source = `import { assert, suite } from ${SUITE};
    const test = suite('turns/${name}');
    test('${name} in process ' + process.pid, async () => { ${body} });
    test.run();
    console.log('${name} in process ' + process.pid);`;
  return put(name, source, timeoutMs);
}

runner('files share a process as long as they pass, and each is judged by itself', async () => {
  const results = await runFiles(
    fileWithTest('first', ''),
    fileWithTest('second', ''),
    fileWithTest('fails', 'assert.is(1, 2);'),
    fileWithTest('leaks', 'setInterval(() => {}, 1000);'),
    fileWithTest('ends', 'process.exit(0);'),
    put('throws', "throw new Error('on purpose');"),
    fileWithTest('hangs', HANG, 1000),
    fileWithTest('last', ''),
  );
  const verdicts = results.map(({ file, passed, failed }) => `${file.name} ${passed}/${failed}`);
  assert.equal(verdicts, [
    'first 1/0',
    'second 1/0',
    'fails 0/1',
    'leaks 1/1',
    'ends 0/1',
    'throws 0/1',
    'hangs 0/2',
    'last 1/0',
  ]);
  const outputs = results.map(({ output }) => output);
  const [first, second, third, fourth] = outputs.map((output) => /in process (\d+)/.exec(output)?.[1]);
  assert.equal([second, third], [first, first]);
  assert.is.not(fourth, first);
  assert.match(outputs[2] ?? '', 'fails in process');
  assert.not.match(outputs[2] ?? '', /(first|second) in process/);
});

runner('a file may leave a thread that keeps no process alive, and the next ones run', async () => {
  const thread =
    "new (await import('node:worker_threads')).Worker('setInterval(() => {}, 1000)', { eval: true }).unref();";
  const results = await runFiles(fileWithTest('first', thread), fileWithTest('second', ''), fileWithTest('third', ''));
  assert.equal(
    results.map(({ file, passed, failed }) => `${file.name} ${passed}/${failed}`),
    ['first 1/0', 'second 1/0', 'third 1/0'],
  );
});

runner.run();
