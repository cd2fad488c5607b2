// timeout: 600s
/** docs/api is what TypeDoc writes today, and every export has a description. It is here because it installs TypeDoc. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { API_DIRECTORY, apiReference, entryPoints, readPages } from '../manual/api-reference.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('install/api-reference');

t('every export has a description, and docs/api is up to date', async () => {
  const work = makeTemporaryDirectory('api');
  try {
    // One more entry point shows that the check can fail.
    const probe = join(work.path, 'probe-source.d.ts');
    writeFileSync(
      probe,
      '/** Has one. */\nexport type Described = 1;\n/** @throws always */\nexport function bare(): void;\n',
    );
    const { pages, undescribed } = await apiReference(work.path, new Map([...entryPoints(), ['probe', probe]]));
    assert.equal(undescribed, ['probe: bare']);
    const committed = readPages(API_DIRECTORY);
    const names = new Set([...pages.keys(), ...committed.keys()]);
    const stale = [...names].filter(
      (name) => pages.get(name)?.replace('- [probe](probe.md)\n', '') !== committed.get(name),
    );
    assert.equal(stale, ['probe.md'], 'run `npm run api`');
  } finally {
    work.remove();
  }
});

t('each page begins with its main names, and shows neither unnamed parameters nor wiring', () => {
  for (const [name, page] of readPages(API_DIRECTORY)) {
    if (name !== 'README.md') assert.ok(/^# .*\n\n\| start with /.test(page), `${name} has no introduction`);
    assert.equal(page.match(/__namedParameters|# (?:lend|betweenReloads)\(/g), null, name);
  }
});

t.run();
