/** Which tools our own tests need. */
import { resolve } from 'node:path';
import { toolsFor } from '../../ci/tools.ts';
import { assert, suite } from '../../support/suite.ts';

const t = suite('ci/tools');
const root = resolve(import.meta.dirname, '../../../..');

t('a test needs what it or a helper of it uses, and nothing else', () => {
  const tests = ['interop/acknowledge.test.ts', 'interop/incidents.test.ts', 'interop/registry/generated.test.ts'];
  assert.equal(toolsFor(root, tests), ['seaweedfs', 'clients', 'monitoring']);
  assert.equal(toolsFor(root, ['faults/power-cut.test.ts']), []);
});

t.run();
