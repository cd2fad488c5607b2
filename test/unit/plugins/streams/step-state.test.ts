/** Whose state is whose after a deploy, for steps whose code looks the same. */

import { callsOf } from '../../../../plugins/streams/builder.ts';
import { graphOf } from '../../../../plugins/streams/graph.ts';
import { whyUnclear } from '../../../../plugins/streams/step-state.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('unit/plugins/streams/step-state');

function counting(types: readonly string[], suffix = '') {
  const calls = callsOf((from) => {
    for (const type of types)
      from('events')
        .filter((_, { event }) => event.type === type)
        .scan((count) => count + 1, 0)
        .to(type + suffix);
  });
  const stateful = graphOf(calls).nodes.filter(({ plan }) => plan.hasState);
  return { isMerged: false, steps: stateful.map((node) => ({ ...node, generation: 0, isRemoved: false })) };
}

t('steps from one loop that change places are unclear', () => {
  assert.match(String(whyUnclear(counting(['views', 'clicks']), counting(['clicks', 'views']))), /whose state/);
});

t('they continue if they stay in place, also with other topics', () => {
  const before = counting(['views', 'clicks']);
  assert.is(whyUnclear(before, counting(['views', 'clicks'])), null);
  assert.is(whyUnclear(before, counting(['views', 'clicks'], '-counted')), null);
});

t.run();
