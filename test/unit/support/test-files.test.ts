/** Which files a run consists of. */
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { assert, suite } from '../../support/suite.ts';
import { makeTemporaryDirectory } from '../../support/temporary-directory.ts';
import { findTestFiles, groupFiles, ONE_SERVER } from '../../support/test-files.ts';

const finding = suite('support/test-files');
const root = makeTemporaryDirectory('find');
finding.before(() => {
  put('test/unit/core/zxid.test.ts', '/** zxids */\n');
  put('test/unit/core/path.test.ts', '');
  put('test/scenario/long.test.ts', '// timeout: 900s\n/** long */\n');
  put('test/faults/kill.test.ts', '');
  put('test/interop/zk-cli.test.ts', '');
  put('test/support/suite.ts', '');
  put('dist/test/unit/left-over.test.js', '');
});
finding.after(() => root.remove());

function put(path: string, text: string): void {
  mkdirSync(dirname(join(root.path, path)), { recursive: true });
  writeFileSync(join(root.path, path), text);
}

function names(...filters: string[]): string[] {
  return findTestFiles(root.path, filters).map((file) => file.name);
}

finding('a plain run takes what npm test is, and no output without a source', () => {
  assert.equal(names(), ['scenario/long.test.ts', 'unit/core/path.test.ts', 'unit/core/zxid.test.ts']);
});

finding('a filter takes the files whose path contains it, whatever their folder', () => {
  assert.equal(names('interop'), ['interop/zk-cli.test.ts']);
  assert.equal(names('zxid', 'kill'), ['faults/kill.test.ts', 'unit/core/zxid.test.ts']);
  assert.equal(names('left-over'), []);
});

finding('a whole name takes only that file', () => {
  put('test/page/faults/kill.test.ts', '');
  assert.equal(names('faults/kill.test.ts'), ['faults/kill.test.ts']);
});

finding('the first line of a source may give the file more time than the usual ten minutes', () => {
  const timeouts = findTestFiles(root.path, ['core/path', 'long']).map((file) => file.timeoutMs);
  assert.equal(timeouts, [900_000, 600_000]);
});

finding('unit tests share a process', () => {
  const groups = groupFiles(findTestFiles(root.path, [])).map((group) => group.map(({ name }) => name));
  assert.equal(groups, [['scenario/long.test.ts'], ['unit/core/path.test.ts', 'unit/core/zxid.test.ts']]);
});

finding('files that ask for the same server share a process, and all of them are there', () => {
  for (const name of ['apache-server', 'client-cli', 'events-move']) put(`test/interop/${name}.test.ts`, '');
  const groups = groupFiles(findTestFiles(root.path, ['interop'])).map((group) => group.map(({ name }) => name));
  assert.equal(groups, [
    ['interop/apache-server.test.ts', 'interop/client-cli.test.ts'],
    ['interop/events-move.test.ts'],
    ['interop/zk-cli.test.ts'],
  ]);
  assert.equal(missing(ONE_SERVER.flat()), []);
});

/** Of the project's own tests. */
function missing(names: readonly string[]): readonly string[] {
  const sources = resolve(import.meta.dirname, '../../../../test');
  return names.filter((name) => !existsSync(join(sources, `${name}.test.ts`)));
}

function putTable(seconds: Readonly<Record<string, readonly [processor: number, wall: number]>>): void {
  const rows = Object.entries(seconds).map(([name, row]) => `${row.join('\t')}\t1\t${name}.test.ts`);
  put('test/durations.tsv', rows.join('\n'));
}

finding('the longest files come first, each in a process of its own', () => {
  putTable({ 'unit/core/zxid': [1, 60], 'unit/core/path': [1, 1], 'scenario/long': [1, 2] });
  const groups = groupFiles(findTestFiles(root.path, [])).map((group) => group.map(({ name }) => name));
  assert.equal(groups, [['unit/core/zxid.test.ts'], ['scenario/long.test.ts'], ['unit/core/path.test.ts']]);
});

finding('npm test leaves out what the table calls slow, unless it tests a main feature', () => {
  put('test/scenario/jobs.test.ts', '');
  putTable({ 'unit/core/zxid': [6, 6], 'unit/core/path': [3, 3], 'scenario/long': [3, 3], 'scenario/jobs': [9, 9] });
  assert.equal(names(), ['scenario/jobs.test.ts', 'unit/core/path.test.ts']);
});

finding('a source is paired with its output under dist', () => {
  const [file] = findTestFiles(root.path, ['zxid']);
  assert.is(file?.compiled, join(root.path, 'dist/test/unit/core/zxid.test.js'));
});

finding.run();
