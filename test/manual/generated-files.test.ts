/** The generated files of the manual say what the code says. */

import { readdirSync, readFileSync } from 'node:fs';
import { assert, suite } from '../support/suite.ts';
import { generatedFiles } from './generated-files.ts';

const t = suite('manual/generated files');
const ROOT = new URL('../../../', import.meta.url);

t('none is stale, and the appendix has no other page', async () => {
  const files = await generatedFiles();
  const stale = [...files].filter(([path, text]) => readFileSync(new URL(path, ROOT), 'utf8') !== text);
  assert.is(stale.length, 0, `${stale.map(([path]) => path).join(', ')}: out of date. Run npm run manual`);
  const pages = readdirSync(new URL('docs/appendix', ROOT)).map((name) => `docs/appendix/${name}`);
  assert.equal(
    pages.filter((path) => !files.has(path)),
    [],
  );
});

t.run();
