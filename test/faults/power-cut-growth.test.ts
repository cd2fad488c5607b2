/**
 * The power fails at the syncs of a growth with open panes and pieces (E580). Each time the command can be repeated, and the results are
 * exact. On Kafka, the change logs are split. There, only `npm run soak -- seeds` takes every cut.
 */

import { mkdirSync, mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { findFreePorts } from '../support/free-ports.ts';
import { salesOf } from '../support/growing-operators.ts';
import { finalResults, grow, resultsInOnePartition, SITE_PIPELINES, startSite } from '../support/growth-results.ts';
import { seedsToPlay } from '../support/seeds.ts';
import { assert, suite } from '../support/suite.ts';
import { type PowerCut, powerCutsOf, restoreDisk } from '../support/sync-record.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper } from '../support/threadkeeper-process.ts';

const t = suite('faults/power cut in a growth', { timeoutMs: 900_000 });
const directory = makeTemporaryDirectory('power-cut-growth');
t.after(() => directory.remove());

/** The program has published the first 200. */
const SALES = salesOf(3, 300);
const IS_LONG = seedsToPlay(1).length > 1;

async function cutsOfGrowth(kafkaPort: number | null): Promise<readonly PowerCut[]> {
  const folder = mkdtempSync(join(directory.path, 'run'));
  const [root, record] = [join(folder, 'disk'), join(folder, 'record')];
  mkdirSync(root);
  const { stdout, stderr } = await runThreadkeeper(kafkaPort === null ? [root] : [root, String(kafkaPort)], {
    main: fileURLToPath(new URL('../kills/growth-program.js', import.meta.url)),
    nodeArgs: ['--import', new URL('../support/recorded-syncs.js', import.meta.url).href],
    env: { SYNC_RECORD: record },
  });
  assert.match(stdout, /^done$/m, stderr);
  return powerCutsOf(record, root).filter(({ acknowledged }) => acknowledged.includes('open'));
}

async function checkCuts(kafkaPort: number | null, every: number): Promise<void> {
  const root = join(directory.path, 'after');
  const wanted = await resultsInOnePartition(SITE_PIPELINES, SALES);
  // The first cut is before the growth and the last one after it, however many syncs lie between them.
  const all = await cutsOfGrowth(kafkaPort);
  const cuts = all.filter((_, at) => at === 0 || (all.length - 1 - at) % every === 0);
  const counts = new Set<number | null>();
  for (const [index, cut] of cuts.entries()) {
    restoreDisk(cut, root);
    const { runtime, close } = await startSite(root, kafkaPort);
    try {
      for (const { name } of SITE_PIPELINES) await runtime.catchUp(name);
      const count = runtime.pipelines.services.topics.named('in').propagator.partitionCount();
      counts.add(count);
      if (cut.acknowledged.includes('grown')) assert.is(count, 3);
      await runtime.publish('in', SALES.slice(200, 250));
      await grow(runtime, 3);
      await runtime.publish('in', SALES.slice(250));
      assert.equal(await finalResults(runtime, wanted.length), wanted, `cut ${index} of ${cuts.length}`);
    } finally {
      await close();
    }
  }
  assert.equal([...counts].sort(), [2, 3]);
  console.log(`${cuts.length} cuts`);
}

t('on the event log, a cut at any sync of a growth changes no result', async () => {
  await checkCuts(null, 1);
});

t('nor does it on Kafka', async () => {
  const [kafkaPort = 0] = await findFreePorts(1);
  await checkCuts(kafkaPort, IS_LONG ? 1 : 30);
});

t.run();
