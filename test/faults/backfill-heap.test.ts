/** A backfill's state and values spill to disk, and its switch takes them in pages (E758). */

import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('a backfill in a small heap', { timeoutMs: 240_000 });
const directory = makeTemporaryDirectory('backfill-heap');

t.after(() => directory.remove());

t('it computes state and values that are larger than the heap', async () => {
  const args = ['--max-old-space-size=96', join(import.meta.dirname, 'backfill/heap-program.js')];
  const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: directory.path });
  assert.equal(JSON.parse(stdout), { changed: 5000, isNew: true });
});

t.run();
