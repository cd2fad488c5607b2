/** `catchUp` right after `publish` ends with the event's commit, and does not wait for a timer. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { defineHandler } from '../../core/hooks/index.ts';
import type { Clock } from '../../core/hooks/steps.ts';
import { definePipeline } from '../../plugins/streams/index.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('scenario/prompt-catch-up');
const FIRST_PAUSE_MS = 5;

const handler = defineHandler({
  name: 'counts',
  state: true,
  create: () => ({ handle: (_, { state = 0 }) => nextTurn({ state: Number(state) + 1 }) }),
});
const definition = definePipeline('counts', (from) =>
  from('clicks')
    .scan((count: number) => count + 1, 0)
    .keep(),
);

for (const [kind, pipeline] of Object.entries({ handler: { name: 'counts', topic: 'clicks', handler }, definition }))
  t(`a ${kind} is caught up although the first pause never ends`, async () => {
    const ensemble = { replicas: 1, clientPort: 0, inMemory: true };
    const config: object = { ensemble, propagator: 'log', pipelines: [pipeline] };
    const runtime = await start({ config, log() {} });
    const { seams } = runtime.pipelines.services;
    const { clock } = seams;
    const wait: Clock['wait'] = (ms, ...rest) => clock.wait(ms === FIRST_PAUSE_MS ? 3_600_000 : ms, ...rest);
    try {
      await runtime.catchUp('counts');
      Object.assign(seams, { clock: { ...clock, wait } });
      for (let count = 1; count <= 50; count += 1) {
        await runtime.publish('clicks', { type: 'click', partitionkey: 'ada' });
        await runtime.catchUp('counts');
        assert.is(await runtime.stateOf('counts', 'ada'), count);
      }
    } finally {
      Object.assign(seams, { clock });
      await runtime.close();
    }
  });

t.run();
