/** Real processes with a heap of 64 MB. soak/small-server/main.ts has the same loads at full size. */

import { runLoad } from '../soak/small-server/run-load.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('faults/small server');
const LIMIT = { heapMiB: 64 };

t('more runs wait and continue than the heap could hold, and status shows the evictions', async () => {
  const { figures } = await runLoad('waiting', 30, LIMIT);
  assert.is(figures.crashes, 0);
  assert.ok(figures.evictions);
});

t('after steps have exhausted the heap together, the next start finishes them, and says why it is slow', async () => {
  const { figures, log } = await runLoad('hungry', 12, LIMIT);
  assert.is(figures.crashes, 1);
  assert.match(log, 'the last process may have run out of memory');
});

t('a burst of publishes waits in order, and what cannot wait is refused and not published', async () => {
  // About 60,000 calls can wait, depending on the collector. By 160,000, the caller's own promises fill the heap.
  const { figures } = await runLoad('burst', 100_000, LIMIT);
  const { crashes, accepted = 0, refused, handled, disordered, gaps } = figures;
  assert.equal([crashes, handled, disordered, gaps], [0, accepted, 0, 0]);
  assert.ok(accepted > 4000 && refused, `${accepted} were accepted`);
});

t('pipelines whose batches are larger than their part of the budget get each event once, in order', async () => {
  const { handled, disordered } = (await runLoad('backlogs', 6, LIMIT)).figures;
  assert.equal([handled, disordered], [360, 0]);
});

t("status counts the evictions on a handler's own thread", async () => {
  assert.ok((await runLoad('cached', 100, LIMIT)).figures.evictions);
});

t('when the host blocks the thread during a commit, the log says so and does not blame the disk', async () => {
  const { log } = await runLoad('blocked', 5500, LIMIT);
  assert.match(log, 'the main thread was blocked');
  assert.not.match(log, 'a disk is full');
});

t.run();
