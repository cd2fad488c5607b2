/** A slow batch of operators lets the host run, and still counts each event once. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { defineOperator } from '../../../../../../core/hooks/define.ts';
import { TURN_MS } from '../../../../../../runtime/kit/take-turn.ts';
import { eventually } from '../../../../../support/eventually.ts';
import { startTestPipelines, testPlugin } from '../../../../../support/pipelines.ts';
import { newWorld, world } from '../../../../../support/plugins/model-propagator.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/pipelines/operators: long batches');
const EVENTS = 40;

t('a batch takes several turns of the event loop', async () => {
  newWorld();
  const turns = new Set<Promise<void>>();
  let turn: Promise<void> | null = null;
  const slow = defineOperator({
    name: 'slow',
    create: () => ({
      apply(event, { state }) {
        turn ??= nextTurn().then(() => {
          turn = null;
        });
        turns.add(turn);
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2 * TURN_MS);
        state.put('count', Number(state.get('count') ?? 0) + 1);
        return [{ event: { ...event, data: state.get('count') }, topic: null }];
      },
    }),
  });
  const propagator = { use: testPlugin('model-propagator') };
  const config = { pipelines: [{ name: 'p', topic: 'in', propagator, operators: [{ use: slow }], to: 'out' }] };
  const { pipelines } = await startTestPipelines(config, world.znodes);
  try {
    const seen: unknown[] = [];
    const counts = Array.from({ length: EVENTS }, (_, at) => at + 1);
    pipelines.events('out').subscribe(({ data }) => seen.push(data));
    await pipelines.publish(
      'in',
      counts.map(() => ({ type: 't', partitionkey: 'k' })),
    );
    await eventually(() => seen.length >= EVENTS);
    assert.equal(seen, counts);
    // Even on a busy thread, a turn has room for at most eight of them.
    assert.ok(turns.size >= EVENTS / 8, `${turns.size} turns`);
  } finally {
    await pipelines.close();
  }
});

t.run();
