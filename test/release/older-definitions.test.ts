/** A job and a workflow that an older copy of the package has defined, in this runtime. */

import { pathToFileURL } from 'node:url';
import { testTopology } from 'threadkeeper/testing';
import { runsOf } from 'threadkeeper/workflow';
import { builtRelease, builtUnnumbered, entryFile } from '../support/releases.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('release/older-definitions');
const KEEP_MS = 60_000;

async function definitionsOf(root: string) {
  const older: typeof import('threadkeeper/workflow') = await import(pathToFileURL(entryFile(root, './workflow')).href);
  return [
    older.defineJob({ name: 'job', keepMs: KEEP_MS, run: () => 'done' }),
    older.defineWorkflow({
      name: 'workflow',
      keepMs: KEEP_MS,
      version: 1,
      run: (_, { step }) => step('work', () => 'done'),
    }),
  ];
}

const DEFINITIONS = {
  released: await definitionsOf(await builtRelease()),
  unnumbered: await definitionsOf(await builtUnnumbered()),
};

for (const [age, definitions] of Object.entries(DEFINITIONS))
  for (const definition of definitions)
    t(
      `the runs of the ${age} build's ${definition.name} are counted, cancelled by a selection, finished and deleted`,
      async () => {
        const topology = await testTopology({ handlers: [definition] });
        try {
          const runs = runsOf(topology, definition);
          if (age === 'unnumbered')
            await assert.rejects(runs.send('a', 'go', 1, { start: { data: null } }), /needs a workflow|an older copy/);
          await runs.pause();
          for (const key of ['a', 'b']) await runs.start(null, { key });
          assert.is(await runs.cancel({ prefix: 'a' }), 1);
          const { waiting, cancelled } = await runs.counts({ by: 'phase' });
          assert.equal([waiting, cancelled], [1, 1]);
          await runs.resume();
          assert.is(await runs.result('b'), 'done');
          await topology.advance(2 * KEEP_MS);
          assert.is(await runs.get('b'), undefined);
          assert.is(topology.lines.join().includes('an older copy of threadkeeper'), age === 'unnumbered');
        } finally {
          await topology.close();
        }
      },
    );

t.run();
