// timeout: 600s
/** The last release has stored a part of each window in each partition. This build joins them at its first start (E795). */

import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { builtRelease, THIS_CHECKOUT } from '../support/releases.ts';
import { assert, suite } from '../support/suite.ts';
import { powerCutsOf, restoreDisk } from '../support/sync-record.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper } from '../support/threadkeeper-process.ts';
import { readVisible } from '../support/topic-progress.ts';
import { AFTER, BEFORE, catchUp, openSites } from './gathering-app.ts';

const t = suite('release/gathering', { timeoutMs: 550_000 });
const directory = makeTemporaryDirectory('gathering');
t.after(() => directory.remove());

const CUTS_MAX = 16;

async function resultsAfter(dataDir: string, partitions: number, events: typeof BEFORE): Promise<readonly string[]> {
  const runtime = await openSites(THIS_CHECKOUT, dataDir, partitions);
  try {
    // The program has published one more event, which a cut may have lost.
    const stored = new Set<string>();
    await readVisible(runtime, 'in', ({ event }) => stored.add(event.id));
    await runtime.publish(
      'in',
      events.filter(({ id }) => !stored.has(id)),
    );
    await catchUp(runtime);
    const results: string[] = [];
    await readVisible(runtime, 'out', ({ event: { type, id, data } }) =>
      results.push(`${type} ${id} ${JSON.stringify(data)}`),
    );
    return results.sort();
  } finally {
    await runtime.close();
  }
}

t('after a power cut during that start, each window has one result, with the events of all partitions', async () => {
  const [root = '', record = '', after = '', alone = ''] = ['disk', 'record', 'after', 'alone'].map((name) =>
    join(directory.path, name),
  );
  const wanted = await resultsAfter(alone, 1, [...BEFORE, ...AFTER]);
  mkdirSync(root);
  const { stdout, stderr } = await runThreadkeeper([await builtRelease(), root], {
    main: join(import.meta.dirname, 'gathering-program.js'),
    nodeArgs: ['--import', new URL('../support/recorded-syncs.js', import.meta.url).href],
    env: { SYNC_RECORD: record },
  });
  assert.match(stdout, /^done$/m, stderr);
  const all = powerCutsOf(record, root).filter(({ acknowledged }) => acknowledged.includes('written'));
  // The last cut is after the join, however many syncs come before it.
  const cuts = all.filter((_, at) => (all.length - 1 - at) % Math.ceil(all.length / CUTS_MAX) === 0);
  for (const [index, cut] of cuts.entries()) {
    restoreDisk(cut, after);
    assert.equal(await resultsAfter(after, 4, AFTER), wanted, `cut ${index} of ${cuts.length}`);
  }
  console.log(`${cuts.length} of ${all.length} cuts`);
});

t.run();
