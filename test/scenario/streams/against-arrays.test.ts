/** Random definitions give what a plain computation over arrays gives. `SEEDS=200` plays more. */

import { defineApp } from '../../../runtime/app/index.ts';
import { testTopology, VirtualClock } from '../../../runtime/app/testing.ts';
import { eventually } from '../../support/eventually.ts';
import { seedsToPlay } from '../../support/seeds.ts';
import { assert, suite } from '../../support/suite.ts';
import { makeTemporaryDirectory } from '../../support/temporary-directory.ts';
import { END_MS, randomCase } from './random-chains.ts';

const t = suite('scenario/streams/against-arrays', { timeoutMs: 600_000 });

type Case = ReturnType<typeof randomCase>;

const topicsOf = ({ inputs }: Case, partitions: number) => inputs.map((topic) => [topic, { partitions }] as const);

function assertExpected({ expected, definition }: Case, found: readonly unknown[]): void {
  const sorted = found.map(String).sort();
  const [missing, extra] = [
    expected.filter((one) => !sorted.includes(one)),
    sorted.filter((one) => !expected.includes(one)),
  ];
  const steps = definition.outline?.steps.join('\n');
  assert.equal(
    { missing, extra, count: sorted.length },
    { missing: [], extra: [], count: expected.length },
    `${definition.name}\n${steps}`,
  );
}

for (const partitions of [1, 4]) {
  t(`in the test kit, with ${partitions} partitions`, async () => {
    for (const seed of seedsToPlay(12)) {
      const one = randomCase(seed, `seed-${seed}`);
      const topics = Object.fromEntries(topicsOf(one, partitions));
      const topology = await testTopology({ handlers: [one.definition], topics, clock: new VirtualClock(END_MS) });
      try {
        for (const { topic, events } of one.batches) await topology.publish(topic, events);
        await topology.advanceTime(one.definition.name, END_MS);
        assert.equal(topology.deadLetters(), []);
        assertExpected(
          one,
          topology.events(one.output).map(({ event }) => event.data),
        );
      } finally {
        await topology.close();
      }
    }
  });
}

t('in a real app, with 1 and with 4 partitions', async () => {
  const directory = makeTemporaryDirectory('streams');
  const seeds = seedsToPlay(4).slice(0, 12);
  const cases = [1, 4].flatMap((count) =>
    seeds.map((seed) => ({ ...randomCase(seed, `seed-${seed}-in-${count}`), count })),
  );
  const topics = Object.fromEntries(cases.flatMap((one) => topicsOf(one, one.count)));
  const handlers = cases.map(({ definition }) => definition);
  const app = defineApp({ handlers, cwd: directory.path, config: { topics }, log() {} });
  const play = async (one: Case): Promise<void> => {
    const found: unknown[] = [];
    app.events(one.output).subscribe(({ data }) => found.push(data));
    for (const { topic, events } of one.batches) await app.publish(topic, events);
    await app.advanceTime(one.definition.name, END_MS);
    await eventually(() => found.length >= one.expected.length, { withinMs: 30_000 }).catch(() => {}); // the comparison says more
    assertExpected(one, found);
  };
  try {
    await app.start();
    await Promise.all(cases.map(play));
  } finally {
    await app.stop();
    directory.remove();
  }
});

t('the seeds have every step, and both separate and merged partitions', () => {
  const cases = Array.from({ length: 12 }, (_, at) => randomCase(at + 1, 'any'));
  assert.is(new Set(cases.flatMap(({ kinds }) => kinds)).size, 12);
  assert.is(new Set(cases.slice(0, 4).map(({ definition }) => definition.outline?.isMerged)).size, 2);
});

t.run();
