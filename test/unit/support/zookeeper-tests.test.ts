/** Which tests against Apache ZooKeeper a change needs. */
import { resolve } from 'node:path';
import { listProjectFiles } from '../../support/source-graph.ts';
import { assert, suite } from '../../support/suite.ts';
import { COVERED, unaffectedBy, unaffectedSince } from '../../support/zookeeper-tests.ts';

const t = suite('support/zookeeper-tests');
const ROOT = resolve(import.meta.dirname, '../../../..');
const ALL = unaffectedBy([]);

const neededBy = (path: string) => ALL.filter((name) => !unaffectedBy([path]).includes(name));

t('a change needs the tests that cover it, and no others', () => {
  assert.equal(neededBy('plugins/job/handler.ts'), []);
  assert.equal(neededBy('core/ensemble/zab/leading.ts'), ALL);
  assert.equal(neededBy('test/interop/writes.test.ts'), ['interop/writes.test.ts']);
  assert.equal(neededBy('MIGRATION.md'), ['interop/migration-page.test.ts']);
});

t('without the history, no test is left out', () => {
  assert.equal(unaffectedSince('no-such-commit', ROOT), []);
});

t('every test and every covered path exists, so a rename cannot hide later changes', () => {
  const files = listProjectFiles(ROOT);
  const named = new Set([...ALL.map((name) => `test/${name}`), ...Object.values(COVERED).flat()]);
  assert.equal(
    [...named].filter((start) => !files.some((path) => path.startsWith(start))),
    [],
  );
});

t.run();
