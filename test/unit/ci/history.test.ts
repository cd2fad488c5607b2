/** What CI learns from a real git repository. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { History } from '../../ci/history.ts';
import { TABLE } from '../../support/durations.ts';
import { assert, suite } from '../../support/suite.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from '../../support/temporary-directory.ts';

const t = suite('ci/history');
const SETTINGS = ['user.name=test', 'user.email=test@example.com', 'commit.gpgsign=false'].flatMap((one) => [
  '-c',
  one,
]);
let folder: TemporaryDirectory;
let history: History;
let first: string;

function git(...args: readonly string[]): void {
  execFileSync('git', [...SETTINGS, ...args], { cwd: folder.path, stdio: 'ignore' });
}

function put(files: Readonly<Record<string, string>>): void {
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder.path, path)), { recursive: true });
    writeFileSync(join(folder.path, path), text);
  }
}

function commit(files: Readonly<Record<string, string>>): void {
  put(files);
  git('add', '.');
  git('commit', '-m', 'Change');
}

t.before.each(() => {
  folder = makeTemporaryDirectory('history');
  history = new History(folder.path);
  git('init');
  commit({ [TABLE]: '# Last recorded run: aaa', 'test/a.test.ts': '', 'test/b.test.ts': '', 'test/c.test.ts': '' });
  first = history.head() ?? '';
});
t.after.each(() => folder.remove());

t('it lists the changed test files, and none whose change was undone', () => {
  commit({ 'test/a.test.ts': '1', 'test/c.test.ts': '1', 'test/helper.ts': '1', 'examples/e.test.ts': '1' });
  commit({ 'test/unit/new.test.ts': '2', 'test/c.test.ts': '' });
  put({ 'test/b.test.ts': '3' });
  assert.equal(history.testsChangedSince(first), ['a.test.ts', 'b.test.ts', 'unit/new.test.ts']);
});

t('a new table applies from the next change of code on, and not after changes of docs', () => {
  commit({ [TABLE]: '# Last recorded run: bbb' });
  commit({ 'docs/picture.svg': '1', 'core/README.md': '1', 'llms.txt': '1' });
  assert.is(history.durations().commit, 'aaa');
  put({ 'core/code.ts': '1' });
  assert.is(history.durations().commit, 'bbb');
  commit({});
  assert.is(history.durations().commit, 'bbb');
});

t('without the commit or without git, it knows of no changes, and still has the table', () => {
  assert.is(history.testsChangedSince('a'.repeat(40)), undefined);
  rmSync(join(folder.path, '.git'), { recursive: true });
  assert.is(history.testsChangedSince(first), undefined);
  assert.is(history.durations().commit, 'aaa');
});

t.run();
