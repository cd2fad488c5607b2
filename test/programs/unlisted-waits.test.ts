/** `advance` in a process that seems quiet. */

import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { assert, suite } from '../support/suite.ts';

const t = suite('programs/unlisted waits');

t(
  "advance waits for an unref'd thread or timer, also after another job has hung, or the test has held it back",
  async () => {
    const program = fileURLToPath(new URL('unlisted-waits-app.js', import.meta.url));
    const { stdout } = await promisify(execFile)(process.execPath, [program]);
    assert.equal(JSON.parse(stdout), {
      thread: 'done',
      timer: 'done',
      hung: 'failed',
      'after a hang': 'done',
      'released to a thread': 'running, then done',
      'released to a timer': 'running, then done',
      'released after its second': 'running, then done',
    });
  },
);

t.run();
