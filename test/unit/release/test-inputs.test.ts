/** When an old test file counts as equal to today's. */

import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { TestInputs } from '../../release/test-inputs.ts';
import { assert, suite } from '../../support/suite.ts';
import { makeTemporaryDirectory } from '../../support/temporary-directory.ts';

const t = suite('release/test inputs');
const TEST = 'test/scenario/shop.test.ts';
const USED = {
  [TEST]: [
    `import { help } from '../support/helper.ts';`,
    `import type { Shape } from '../support/shape.ts';`,
    `import { start } from '../../runtime/start.ts';`,
    `help('docs/shop.md', testPlugin('faulty'), '../../../examples/queue.mjs');`,
  ].join('\n'),
  'test/support/helper.ts': `export * from './deep.ts';\nconst pages = ['README.md'];`,
  'test/support/deep.ts': `fork(new URL('./child.js', import.meta.url));`,
  'test/support/child.ts': '',
  'test/support/plugins/faulty.ts': '',
  'docs/shop.md': '',
  'examples/queue.mjs': `import { part } from './part.mjs';`,
  'examples/part.mjs': '',
  'examples/shop/package.json': '',
};
const UNUSED = { 'test/support/shape.ts': '', 'runtime/start.ts': '', 'README.md': '', 'examples/other.mjs': '' };

function changedAfter(edit: (change: string) => void): string | undefined {
  const { path, remove } = makeTemporaryDirectory('inputs');
  const [release, change] = [join(path, 'release'), join(path, 'change')];
  try {
    for (const [name, text] of Object.entries({ ...USED, ...UNUSED })) {
      for (const file of [join(release, name), join(change, name)]) {
        mkdirSync(dirname(file), { recursive: true });
        writeFileSync(file, text);
      }
    }
    edit(change);
    return new TestInputs(release).findChanged(change, TEST, /^examples\/shop\//);
  } finally {
    remove();
  }
}

t('an edit or a removal of the file, or of a helper, page or example that it runs, is a change', () => {
  for (const name of Object.keys(USED)) {
    assert.is(
      changedAfter((change) => writeFileSync(join(change, name), 'edited')),
      name,
    );
    assert.is(
      changedAfter((change) => rmSync(join(change, name))),
      name,
    );
  }
});

t('an edit of the product, of types, or of another page or example is not', () => {
  for (const name of Object.keys(UNUSED))
    assert.is(
      changedAfter((change) => writeFileSync(join(change, name), 'edited')),
      undefined,
    );
});

t.run();
