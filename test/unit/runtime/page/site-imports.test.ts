/** The page's modules are compiled by themselves, so the repository's rules for imports don't see them. */

import { readdirSync, readFileSync } from 'node:fs';
import { packageUrl } from '../../../../runtime/kit/own-files.ts';
import { findCycles } from '../../../support/source-graph.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('page/site-imports');
const SITE = packageUrl('runtime/page/');

function importsOf(name: string) {
  const found = readFileSync(new URL(name, SITE), 'utf8').matchAll(/(?:from |import\()'\.\/([\w-]+)\.js'/g);
  return Array.from(found, ([, module]) => ({ target: `${module}.tsx` }));
}

t('the modules of the page have no import cycles, types included', () => {
  const names = readdirSync(SITE).filter((name) => name.endsWith('.tsx'));
  assert.ok(importsOf('main.tsx').length > 10);
  assert.equal(findCycles(new Map(names.map((name) => [name, { imports: importsOf(name) }]))), []);
});

t.run();
