/** Only transitions.ts changes a run's head, and a hold keeps its advice as data. */

import { readdirSync, readFileSync } from 'node:fs';
import { propertiesOf } from '../../../../plugins/runs/errors.ts';
import { defineWorkflow, runsOf } from '../../../../plugins/workflow/index.ts';
import { emptyHead, type RunHead } from '../../../../plugins/workflow/stored/head.ts';
import { beginCancel, beginReturn } from '../../../../plugins/workflow/stored/transitions.ts';
import { testTopology } from '../../../../runtime/app/testing.ts';
import { packageUrl } from '../../../../runtime/kit/own-files.ts';
import { assert, suite } from '../../../support/suite.ts';
import { unchecked } from '../../../support/unchecked.ts';
import { takeViolations } from '../../../support/violations.ts';

const t = suite('plugins/workflow, transitions');
const SOURCES = packageUrl('plugins/workflow/');
/** The compiler lets these calls change a read-only field. */
const HIDDEN_WRITE = /(?:Object\.assign|Reflect\.\w+)\(\s*[\w.]*\b(?:head|stuck)\b/;

t('no other file gets around the read-only type of a head', () => {
  const paths = readdirSync(SOURCES, { recursive: true, encoding: 'utf8' }).filter((path) => path.endsWith('.ts'));
  const writers = paths.filter((path) => HIDDEN_WRITE.test(readFileSync(new URL(path, SOURCES), 'utf8')));
  assert.equal(writers, ['stored/transitions.ts']);
});

t('a transition from the wrong phase changes nothing, and counts as a broken invariant', () => {
  const head: RunHead = { ...emptyHead('flow'), status: 'running' };
  beginReturn(head);
  const before = { ...head };
  assert.throws(() => beginCancel(head, 'too late', 0), /a run that is returning cannot take/);
  assert.equal([head, takeViolations().length], [before, 1]);
});

function flowOf(version: number) {
  return defineWorkflow({
    name: 'flow',
    version,
    async run(_, context) {
      if (context.version === version) await context.step('check', () => {});
      await context.waitFor('go');
    },
  });
}

const OLD_MESSAGE =
  'the code does not ask for step "check": keep the old path for version 1. ' +
  'If the run began on the new path before the version was raised, retry it with version 2';
const HOLDS = {
  'whatever its message says': { error: 'other words' },
  'also if an earlier release has stored it': { error: OLD_MESSAGE, retryVersion: undefined },
};

for (const [name, change] of Object.entries(HOLDS))
  t(`a hold advises a version for its retry, ${name}`, async () => {
    const first = await testTopology({ propagator: 'log', handlers: [flowOf(1)] });
    await runsOf(first, flowOf(1)).start(null, { key: 'k' });
    await first.close();
    const { clock, znodes } = first;
    const topology = await testTopology({ propagator: 'log', handlers: [flowOf(2)], clock, znodes, seed: 2 });
    try {
      await runsOf(topology, flowOf(2)).send('k', 'go');
      for await (const stored of topology.states('flow', { raw: true })) {
        const head: RunHead = unchecked(stored.state);
        const state = { ...head, held: { error: change.error }, stuck: { ...head.stuck, ...change } };
        await topology.setState('flow', 'k', { state }, { raw: true });
      }
      const { error, retryVersion } = propertiesOf(await topology.peek('flow', 'k', { type: 'position' }));
      assert.equal([error, retryVersion], [change.error, 2]);
    } finally {
      await topology.close();
    }
  });

t.run();
