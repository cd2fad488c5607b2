/** A key whose timer was set in one partition, and whose events now arrive in another. */

import { HandlerRig, type RigOptions, range } from '../../../../../support/handler-rig.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/pipelines/base/state/moved keys');
t.after.each(() => HandlerRig.closeAll());

/** The timer is due after 5 seconds, while the first of the key's slow events runs. */
async function firingsIf(stopsAfterMs: number, key: string): Promise<number> {
  const firings: string[] = [];
  const on = (topic: string, partitions: number): RigOptions<unknown> => ({
    state: true,
    concurrency: 1,
    pipeline: { topic, inFlightMax: 1, propagator: { use: 'log', options: { partitions } } },
    handler: (clock) => ({
      async handle({ type }, { signal }) {
        if (type === 'slow') return await clock.wait(10_000, signal);
        return { timers: { ring: type === 'stop' ? null : { afterMs: 5000 } } };
      },
      onTimer: ({ name }) => void firings.push(name),
    }),
  });
  const rig = await HandlerRig.start(on('in', 1));
  await rig.publish([`arm:${key}`]);
  await rig.restart(on('wider', 4));
  const send = (type: string) => rig.topology.publish('wider', [{ type, partitionkey: key }]);
  for (const type of ['slow', 'slow', 'slow']) await send(type);
  await rig.topology.advance(stopsAfterMs);
  await send('stop');
  await rig.topology.advance(60_000);
  return firings.length;
}

t('the timer keeps its place among the events of the new partition, also behind a backlog', async () => {
  for (const key of range(6, (at) => `key-${at}`))
    assert.equal([await firingsIf(4000, key), await firingsIf(6000, key)], [0, 1], key);
});

t.run();
