/** A job and a workflow that the last release has defined, in this runtime. */

import { pathToFileURL } from 'node:url';
import { testTopology } from 'threadkeeper/testing';
import { runsOf } from 'threadkeeper/workflow';
import { builtRelease, entryFile } from '../support/releases.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('release/older-definitions');
const entry = pathToFileURL(entryFile(await builtRelease(), './workflow'));
const older: typeof import('threadkeeper/workflow') = await import(entry.href);
const common = { name: 'old', keepMs: 60_000 };

for (const [kind, definition] of Object.entries({
  job: older.defineJob({ ...common, run: () => 'done' }),
  workflow: older.defineWorkflow({ ...common, version: 1, run: (_, { step }) => step('work', () => 'done') }),
}))
  t(`the runs of an older ${kind} are counted, cancelled by a selection, finished and deleted`, async () => {
    const topology = await testTopology({ handlers: [definition] });
    try {
      const runs = runsOf(topology, definition);
      await assert.rejects(runs.send('a', 'go', 1, { start: { data: null } }), /needs a workflow|an older copy/);
      await runs.pause();
      for (const key of ['a', 'b']) await runs.start(null, { key });
      assert.is(await runs.cancel({ prefix: 'a' }), 1);
      const { waiting, cancelled } = await runs.counts({ by: 'phase' });
      assert.equal([waiting, cancelled], [1, 1]);
      await runs.resume();
      assert.is(await runs.result('b'), 'done');
      await topology.advance(2 * common.keepMs);
      assert.is(await runs.get('b'), undefined);
      assert.match(topology.lines.join(), 'an older copy of threadkeeper');
    } finally {
      await topology.close();
    }
  });

t.run();
