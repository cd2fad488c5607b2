/** A job kills its process at once, and each next process restores the backup onto an empty disk (E148). */

import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('faults/crash on empty disks');
const LIFE = fileURLToPath(new URL('../kills/empty-disk-life.js', import.meta.url));

/** @param first  the job that waits in the backup */
function crashesUntilFailure(first: 'killer' | 'parent'): number {
  const directory = makeTemporaryDirectory('empty-disks');
  const live = (life: string) =>
    spawnSync(process.execPath, [LIFE, directory.path, life, first], { encoding: 'utf8', timeout: 90_000 });
  try {
    assert.is(live('setup').status, 0);
    for (let crashes = 0; crashes < 10; crashes += 1) {
      const { signal, stdout, stderr } = live(`disk-${crashes}`);
      if (signal === 'SIGKILL') continue;
      assert.match(stdout, 'the process ended 2 times', stdout + stderr);
      return crashes;
    }
    return Infinity;
  } finally {
    directory.remove();
  }
}

t('the job fails after seven crashes, with the default attempts', () => {
  assert.is(crashesUntilFailure('killer'), 7);
});

t('if another job starts it, it fails after at most eight crashes, and that job finishes', () => {
  const crashes = crashesUntilFailure('parent');
  assert.ok(crashes <= 8, `${crashes} crashes`);
});

t.run();
