// timeout: 2400s
/** examples/next, from the packed package, with Turbopack and with webpack. */

import { readFileSync } from 'node:fs';
import { filesOnPage, tryFramework } from '../platforms/frameworks.ts';
import { tryService } from '../platforms/service-hosts.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('soak/next', { timeoutMs: 1_400_000 });

t('the manual shows its glue, which has at most 10 lines besides imports', () => {
  const files = filesOnPage('Next.js');
  assert.is(files.length, 4);
  for (const [name, code] of files) {
    assert.is(
      readFileSync(new URL(`../../../examples/next/${name}`, import.meta.url), 'utf8').replace(/^\/\*\*.*\n\n/, ''),
      code,
    );
  }
  assert.ok(files.flatMap(([, code]) => code.match(/^(?!import ).+/gm) ?? []).length <= 10);
});

t('through an edit, two builds and a stop in the middle of a step, the new code runs and nothing is lost', async () => {
  await tryFramework('Next.js');
});

t('through two hot reloads of examples/service, one version leads, and only the newest works', async () => {
  await tryService('Next.js');
});

t.run();
