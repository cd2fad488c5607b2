/** Which tests of the protocols a change needs. */
import { resolve } from 'node:path';
import { COVERED, unaffectedBy, unaffectedSince } from '../../support/protocol-tests.ts';
import { listProjectFiles } from '../../support/source-graph.ts';
import { assert, suite } from '../../support/suite.ts';

const t = suite('support/protocol-tests');
const ROOT = resolve(import.meta.dirname, '../../../..');
const ALL = unaffectedBy([]);

const isOfKafka = (name: string) => name.includes('/kafka/');
const neededBy = (path: string) => ALL.filter((name) => !unaffectedBy([path]).includes(name));

t('a change needs the tests that cover it, and no others', () => {
  assert.equal(neededBy('plugins/job/handler.ts'), []);
  assert.equal(
    neededBy('core/ensemble/zab/leading.ts'),
    ALL.filter((name) => !isOfKafka(name)),
  );
  assert.equal(neededBy('core/events/kafka/frames.ts'), ALL.filter(isOfKafka));
  assert.equal(neededBy('test/interop/writes.test.ts'), ['interop/writes.test.ts']);
  assert.equal(neededBy('docs/moving-zookeeper.md'), ['interop/migration-page.test.ts']);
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
