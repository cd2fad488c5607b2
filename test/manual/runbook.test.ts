/** The runbook is up to date. */

import { readFileSync } from 'node:fs';
import { assert, suite } from '../support/suite.ts';
import { withRunbook } from './runbook.ts';

const t = suite('manual/runbook');

t('the runbook says what the table of findings says', () => {
  const page = readFileSync(new URL('../../../docs/reference/runbook.md', import.meta.url), 'utf8');
  assert.ok(page === withRunbook(page), 'the runbook is out of date: npm run manual');
});

t.run();
