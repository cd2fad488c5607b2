/** Timers and the outcomes of tasks wait in one queue for their partition's backlog (E86). Neither may crowd the other out. */

import { defineHandler } from '../../../../core/hooks/define.ts';
import { testTopology } from '../../../../runtime/testing/test-topology.ts';
import { VirtualClock } from '../../../../runtime/testing/virtual-clock.ts';
import { range } from '../../../support/handler-rig.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('pipeline/timers under load');

t('while a backlog of tasks lasts, a timer is late by that backlog, and not until the load ends', async () => {
  const clock = new VirtualClock();
  let hasFired = false;
  const use = defineHandler({
    name: 'busy',
    state: true,
    tasks: true,
    create: () => ({
      async handle({ type }, { signal }) {
        if (type === 'remind') return { timers: { reminder: { afterMs: 10_000 } } };
        await clock.wait(100, signal);
        return { tasks: { work: {} } };
      },
      runTask: () => null,
      onTask: () => undefined,
      onTimer() {
        hasFired = true;
      },
    }),
  });
  const propagator = { use: 'log', options: { partitions: 1 } };
  const pipelines = [{ name: 'p', topic: 'in', propagator, inFlightMax: 20, handler: { use, concurrency: 10 } }];
  const topology = await testTopology({ clock, pipelines });
  const publish = (keys: readonly string[], type = 'job') =>
    topology.publish(
      'in',
      keys.map((partitionkey) => ({ type, partitionkey })),
    );
  try {
    await publish(['ada'], 'remind');
    // The handler manages 100 events per second. So it stays 8 s behind, and the timer can fire after 18 s.
    await publish(range(800, (n) => `first/${n}`));
    for (let second = 0; second < 22; second += 1) {
      await publish(range(100, (n) => `${second}/${n}`));
      await clock.advance(1000);
    }
    assert.ok(hasFired);
  } finally {
    await topology.close();
  }
});

t.run();
