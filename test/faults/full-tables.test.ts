/** State that cannot move to disk fills the heap, and never ends the process (E572). */

import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { assert, suite } from '../support/suite.ts';

const t = suite('faults/full-tables', { timeoutMs: 240_000 });

for (const [values, length] of [
  ['large values', 25_000],
  ["values that leave a quarter of each of V8's pages empty", 11_500],
] as const) {
  t(
    `${values} in several pipelines are refused once the heap is nearly full, and only until there is room`,
    async () => {
      const program = join(import.meta.dirname, '../support/full-tables.js');
      const { stdout } = await promisify(execFile)(process.execPath, [
        '--max-old-space-size=128',
        program,
        `${length}`,
      ]);
      assert.equal(JSON.parse(stdout), { half: 0, isRefused: true, later: 0 });
    },
  );
}

t.run();
