/** `advance` skips the ticks that would do nothing, and a test cannot tell. */

import { defineOperator } from 'threadkeeper/plugin';
import { definePipeline } from 'threadkeeper/streams';
import { type TestTopologyOptions, testTopology, VirtualClock } from 'threadkeeper/testing';
import type { Ticker } from '../../core/hooks/steps.ts';
import { propertiesOf } from '../../core/kit/properties.ts';
import { Prng } from '../simulation/prng.ts';
import { seedsToPlay } from '../support/seeds.ts';
import { assert, suite } from '../support/suite.ts';
import { HOUR_MS, MINUTE_MS, type Topology, windowOf } from '../support/time-topology.ts';

const t = suite('scenario/skipped-ticks', { timeoutMs: 120_000 });
const DAY_MS = 24 * HOUR_MS;

class CountingClock extends VirtualClock {
  ticks = 0;
  skips = true;

  override waitForTick(ms: number, signal: AbortSignal, ticker: Ticker): Promise<void> {
    this.ticks += 1;
    return this.skips ? super.waitForTick(ms, signal, ticker) : this.wait(ms, signal);
  }
}

let clock: CountingClock;
let topology: Topology;

async function open(options: TestTopologyOptions, skips = true): Promise<void> {
  clock = Object.assign(new CountingClock(), { skips });
  topology = await testTopology({ propagator: 'log', ...options, clock });
}

t.after.each(() => topology.close());

const counting = (...operators: readonly unknown[]) => [{ name: 'counts', topic: 'in', operators, to: 'out' }];
const reading = (timeMs: number, partitionkey = 'k', type = 'reading') => ({
  type,
  partitionkey,
  time: new Date(timeMs).toISOString(),
  data: 1,
});

t('a year over hourly windows takes a few ticks for each window, and each closes on time', async () => {
  await open({ pipelines: counting(windowOf(60, { idleMs: MINUTE_MS })) });
  for (let day = 0; day < 366; day += 1) {
    await topology.publish('in', reading(clock.now()));
    await topology.advance(DAY_MS);
  }
  const expected = Array.from({ length: 366 }, (_, day) => day * DAY_MS + HOUR_MS);
  assert.equal(
    topology.events('out').map(({ atMs }) => atMs),
    expected,
  );
  assert.ok(clock.ticks < 15 * 366, `${clock.ticks} ticks`);
});

t("a definition reaches a month's end in a few ticks", async () => {
  const usage = definePipeline('usage', (from) =>
    from('in', { idleMs: HOUR_MS })
      .window({ months: {} })
      .aggregate({ calls: { by: 'count' } })
      .to('out'),
  );
  await open({ handlers: [usage] });
  await topology.publish('in', [reading(clock.now()), reading(clock.now())]);
  await topology.advance(32 * DAY_MS);
  const results = topology.events('out').map(({ atMs, event }) => [atMs, propertiesOf(event.data).calls]);
  assert.equal(results, [[31 * DAY_MS, 2]]);
  assert.ok(clock.ticks < 20, `${clock.ticks} ticks`);
});

t('your own tick is called each second, also beside a window', async () => {
  const seen: number[] = [];
  const watcher = defineOperator({
    name: 'watcher',
    create: () => ({
      apply: (event) => [{ event, topic: null }],
      tick({ runningMs }) {
        seen.push(runningMs);
        return [];
      },
    }),
  });
  await open({ topics: { in: { partitions: 1 } }, pipelines: counting({ use: watcher }, windowOf(60)) });
  await topology.advance(MINUTE_MS);
  assert.equal(
    seen,
    Array.from({ length: 60 }, (_, at) => 1000 * (at + 1)),
  );
});

t('a condition of advance that goes by the time is asked after each tick', async () => {
  await open({ pipelines: counting(windowOf(60)) });
  await clock.advance(DAY_MS, () => clock.elapsedMs() >= 10_000);
  assert.is(clock.elapsedMs(), 10_000);
});

function randomOptions(random: Prng): TestTopologyOptions {
  const time = () => ({
    idleMs: random.pick([undefined, 1, 7000, 7000, 45_500]),
    outOfOrderMs: random.pick([0, 2500]),
  });
  const window = () => {
    const lateMs = random.pick([0, 0, 20_000]);
    const kind = random.pick<object>([
      { tumbling: { sizeMs: 30_000 }, lateMs },
      { hopping: { sizeMs: 40_000, everyMs: 15_000 }, lateMs },
      { session: { gapMs: 12_300 } },
    ]);
    return {
      use: 'window',
      options: { ...kind, ...time(), ...random.pick([{}, {}, { hold: false }, { hold: true }]) },
    };
  };
  const sides = { left: { part: 'type', is: 'order' }, right: { part: 'type', is: 'payment' } };
  const join = { use: 'join', options: { ...sides, withinMs: 20_000, unmatched: 'both', ...time() } };
  const steps = definePipeline('steps', (from) =>
    from('in', time())
      .process<number, number>({
        handle: () => ({ timers: { alarm: { afterMs: 25_000 } } }),
        onTimer: () => ({ emit: [1] }),
      })
      .scan((total, value) => total + value, 0, { ttlMs: 50_000 })
      .window({ hopping: { sizeMs: 20_000, everyMs: 10_000 } }, { lateMs: random.pick([0, 9000]) })
      .aggregate({ most: { by: 'max', of: (value) => value } })
      .to('stepped'),
  );
  const beat = { name: 'beat', topic: 'in', generator: { use: 'interval', options: { everyMs: 70_500 } } };
  return {
    topics: { in: { partitions: random.pick([1, 3]) } },
    handlers: [steps],
    pipelines: [
      { name: 'first', topic: 'in', operators: random.pick([[window()], [join], [join, window()]]), to: 'middle' },
      { name: 'second', topic: 'middle', operators: [window()], to: 'out' },
      ...random.pick([[], [], [beat]]),
    ],
  };
}

async function playSeed(seed: number, skips: boolean) {
  const random = new Prng(seed);
  await open(randomOptions(random), skips);
  for (let step = 0; step < 10; step += 1) {
    const event = () =>
      reading(
        clock.now() - random.pick([0, 0, 3000, 40_000]),
        random.pick(['a', 'b', 'c']),
        random.pick(['order', 'payment']),
      );
    await topology.publish('in', Array.from({ length: random.between(1, 3) }, event));
    const isPaused = random.below(6) === 0;
    if (isPaused) await topology.pause('first');
    if (random.below(10) === 0) clock.set(clock.now() + random.pick([-20_000, 20_000]));
    await topology.advance(random.pick([300, 5000, 33_333, 100_000]));
    if (isPaused) await topology.resume('first');
  }
  await topology.advance(3 * MINUTE_MS);
  const seen = {
    events: ['middle', 'out', 'stepped'].map((topic) => topology.events(topic)),
    lines: [...topology.lines],
  };
  await topology.close();
  return { seen, ticks: clock.ticks };
}

t('results, their times and the log are the same with and without skipping', async () => {
  const ticks = { all: 0, left: 0 };
  for (const seed of seedsToPlay(4)) {
    const [slow, quick] = [await playSeed(seed, false), await playSeed(seed, true)];
    assert.equal(quick.seen, slow.seen, `seed ${seed}`);
    ticks.all += slow.ticks;
    ticks.left += quick.ticks;
  }
  assert.ok(ticks.left < ticks.all / 2, JSON.stringify(ticks));
});

t.run();
