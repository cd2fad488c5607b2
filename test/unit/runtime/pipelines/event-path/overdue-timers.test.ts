/** Timers that came due in a downtime go before the events that follow the start, wherever their firings have waited (E86). */

import { PathRig } from '../../../../support/path-rig.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('pipeline/overdue timers');
t.after.each(() => PathRig.closeAll());

const SLOW_MS = 10_000;
const ORDERS = { 'first come, first served': {}, 'with priorities': { priorities: true } };

/** One slot. An event's data has the timers that it sets, and the events of the type `slow` keep the others waiting. */
async function start(settings: object) {
  const calls: string[] = [];
  const rig = await PathRig.start({
    hasState: true,
    settings: { concurrency: 1, ...settings },
    topic: { partitions: 1 },
    handler: (clock) => ({
      async handle({ id, type, data }, { signal }) {
        if (type === 'slow') await clock.wait(SLOW_MS, signal);
        else calls.push(id);
        return { timers: Object.fromEntries(Object.entries(data ?? {}).map(([name, afterMs]) => [name, { afterMs }])) };
      },
      onTimer: ({ name }) => void calls.push(name),
    }),
  });
  return { rig, calls };
}

for (const [order, settings] of Object.entries(ORDERS)) {
  t(`${order}: all timers go first, although only one had come due before the downtime`, async () => {
    const { rig, calls } = await start(settings);
    await rig.publish(['set:k'], { data: { a: 1000, b: 30_000, c: 31_000 } });
    await rig.publish(['x', 'y'], { type: 'slow' });
    await rig.clock.advance(5000);
    await rig.restart(60_000);
    await rig.publish(['new:k']);
    await rig.clock.advance(60_000);
    assert.equal(calls, ['set', 'a', 'b', 'c', 'new']);
  });

  t(`${order}: a timer goes first, although an event has moved it since its firing began to wait`, async () => {
    const { rig, calls } = await start(settings);
    await rig.publish(['set:k'], { data: { a: 1000 } });
    await rig.publish(['x'], { type: 'slow' });
    await rig.publish(['move:k'], { data: { a: 30_000 } });
    await rig.publish(['y', 'z'], { type: 'slow' });
    await rig.clock.advance(SLOW_MS + 5000);
    await rig.restart(60_000);
    await rig.publish(['new:k']);
    await rig.clock.advance(60_000);
    assert.equal(calls, ['set', 'move', 'a', 'new']);
  });

  t(`${order}: a timer stays first when its partition is assigned again`, async () => {
    const { rig, calls } = await start(settings);
    await rig.publish(['set:k'], { data: { a: 30_000 } });
    await rig.publish(['x', 'y'], { type: 'slow' });
    await rig.restart(60_000);
    await rig.publish(['new:k']);
    await rig.reassign();
    await rig.clock.advance(60_000);
    assert.equal(calls, ['set', 'a', 'new']);
  });
}

t.run();
