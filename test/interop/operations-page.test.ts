/** The commands of the pages on operations, which need openssl and curl. */

import { runSection } from '../support/page-commands.ts';
import { readPage } from '../support/page-files.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('interop/operations page');
const page = readPage('docs/security.md');
/** Where three replicas would say no more. */
const ALONE = { THREADKEEPER_REPLICAS: '1' };

t('TLS: the shell connects with the certificate', async () => {
  assert.match(await runSection(page, 'TLS', ALONE), /^\[zookeeper\]$/m);
});

t('authentication: only the owner can read a private znode', async () => {
  const output = await runSection(page, 'Authentication', ALONE);
  const [, hash = 'none'] = /"superDigest": "super:([^"]+)"/.exec(page.text) ?? [];
  assert.ok(output.startsWith(`${hash}\n`), output);
  assert.match(output, /^sasl: billing$/m);
  assert.match(output, /^secret$/m);
});

t('backup and restore: both ways bring back what was there', async () => {
  const output = await runSection(readPage('docs/backups.md'), 'Single backups');
  assert.is(output.match(/^hello$/gm)?.length, 2);
});

t('monitoring: it is ready, and has metrics', async () => {
  const output = await runSection(readPage('docs/monitoring.md'), 'Health and metrics', ALONE);
  assert.match(output, /^ok$/m);
  assert.match(output, /^threadkeeper_serving 1$/m);
});

t.run();
