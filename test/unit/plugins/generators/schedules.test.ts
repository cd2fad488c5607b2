/** `interval` and `cron` in whole pipelines. */

import { MapZnodes } from '../../../../runtime/testing/map-znodes.ts';
import { testTopology } from '../../../../runtime/testing/test-topology.ts';
import { VirtualClock } from '../../../../runtime/testing/virtual-clock.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('plugins/generators/schedules');
const HOUR = 3_600_000;

/** Starts one process after another, and returns all their events. */
async function eventsOf(generator: unknown, lives: readonly (readonly [upHours: number, downHours: number])[]) {
  const [clock, znodes, events] = [
    new VirtualClock(),
    new MapZnodes(),
    [] as { time?: unknown; partitionkey?: unknown }[],
  ];
  for (const [up, down] of lives) {
    const topology = await testTopology({
      clock,
      znodes,
      propagator: 'log',
      pipelines: [{ name: 'p', topic: 'in', generator }],
    });
    await topology.advance(up * HOUR);
    events.push(...topology.events('in').map(({ event }) => event));
    await topology.close();
    await clock.advance(down * HOUR);
  }
  return events;
}

const daily = { use: 'interval', options: { everyMs: 24 * HOUR } };
const midnights = (...days: number[]) => days.map((day) => `2024-01-0${day}T00:00:00.000Z`);

t('a daily interval fires each day, although no process lives that long', async () => {
  const events = await eventsOf(daily, Array(8).fill([10, 0]));
  assert.equal(
    events.map(({ time }) => time),
    midnights(2, 3, 4),
  );
});

t('after days of downtime, an interval fires once and keeps its time of day', async () => {
  const events = await eventsOf(daily, [
    [1, 80],
    [0, 0],
    [20, 0],
  ]);
  assert.equal(
    events.map(({ time }) => time),
    midnights(4, 5),
  );
});

t('with keyPerTick, the key of a tick is its time', async () => {
  for (const { use, options } of [daily, { use: 'cron', options: { schedule: '@daily', timezone: 'UTC' } }]) {
    const keysWith = async (more: object) =>
      (await eventsOf({ use, options: { ...options, ...more } }, [[49, 0]])).map(({ partitionkey }) => partitionkey);
    assert.equal(await keysWith({ keyPerTick: true }), midnights(2, 3));
    assert.equal(
      await keysWith({ keyPerTick: true, key: 'acme' }),
      midnights(2, 3).map((time) => `acme/${time}`),
    );
    assert.equal(await keysWith({ key: 'acme' }), ['acme', 'acme']);
  }
});

t.run();
