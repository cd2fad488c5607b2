/** State that cannot move to disk fills the heap, and never ends the process (E572). State that can move leaves room (E687). */

import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { propertiesOf } from '../../core/kit/properties.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('faults/full-tables', { timeoutMs: 240_000 });

async function withSmallHeap(program: string, flags: string[], ...args: string[]): Promise<unknown> {
  const file = join(import.meta.dirname, '../support', program);
  const { stdout } = await promisify(execFile)(process.execPath, ['--max-old-space-size=128', ...flags, file, ...args]);
  return JSON.parse(stdout);
}

for (const [values, length] of [
  ['large values', 25_000],
  ["values that leave a quarter of each of V8's pages empty", 11_500],
] as const) {
  t(
    `${values} in several pipelines are refused once the heap is nearly full, and only until there is room`,
    async () => {
      assert.equal(await withSmallHeap('full-tables.js', [], `${length}`), { half: 0, isRefused: true, later: 0 });
    },
  );
}

t('state that is still in the young generation counts', async () => {
  // The size is the default of Node.js 24. Without marking, no early collection helps by chance.
  const flags = ['--min-semi-space-size=64', '--max-semi-space-size=64', '--no-incremental-marking'];
  assert.equal(await withSmallHeap('burst-tables.js', flags, '1'), { isHalfStored: true, isRefused: true, cleared: 1 });
});

t('many pipelines can clear their state in a full heap at once', async () => {
  assert.equal(await withSmallHeap('burst-tables.js', [], '12'), { isHalfStored: true, isRefused: true, cleared: 12 });
});

t("a full cache does not make the collections for another pipeline's events full ones", async () => {
  // The young generation is that of Node.js 24.
  const flags = ['--max-old-space-size=256', '--max-semi-space-size=64'];
  const { alone, beside } = propertiesOf(await withSmallHeap('cached-tables.js', flags));
  assert.ok(Number(beside) <= 2 * Number(alone) + 4, `${beside} full collections beside it, and ${alone} without it`);
});

t.run();
