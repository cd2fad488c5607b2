/** The hold: `window` and `join` wait for events that are on their way through the app's pipelines, and for nothing else. */

import type { CloudEvent, EventInit } from '../../core/events/envelope/envelope.ts';
import { StateFullError } from '../../core/events/operators/state-table.ts';
import { defineOperator } from '../../core/hooks/define.ts';
import { partitionOfKey } from '../../core/hooks/index.ts';
import { findingsOfPipeline } from '../../runtime/app/services/health/pipeline-findings.ts';
import { type TestTopology, testTopology, VirtualClock } from '../../runtime/app/testing.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('scenario/hold');
const opened: TestTopology[] = [];
t.after.each(async () => {
  for (const topology of opened.splice(0)) await topology.close();
});

const ORIGIN_MS = Date.UTC(2020, 0, 1);
const timeAt = (second: number) => new Date(ORIGIN_MS + second * 1000).toISOString();
const at = (second: number, partitionkey = 'k', type = 't') => ({
  type,
  time: timeAt(second),
  partitionkey,
  data: { at: timeAt(second) },
});
const FOUR = { propagator: { use: 'log', options: { partitions: 4 } } };
/** One key for each of four partitions. */
const KEYS = [0, 1, 2, 3].map((one) => [...'abcdefghijklmnop'].find((key) => partitionOfKey(key, 4) === one) ?? '');

const window = (options: object = {}) => ({
  use: 'window',
  options: { tumbling: { sizeMs: 10_000 }, by: 'type', ...options },
});
const counting = (options: object = {}, ...before: object[]) => ({
  name: 'w',
  topic: 'a',
  operators: [...before, window(options)],
  to: 'counts',
});
const copying = (name = 'copy', topic = 'raw', to = 'a') => ({ name, topic, operators: [{ use: 'map' }], to });

/** The hold takes this clock for a real one, so it waits for handlers that wait. */
function realClock(): VirtualClock {
  return Object.defineProperty(new VirtualClock(), 'isVirtual', { value: false });
}

/** @param waitOf  how long the handler takes for an event */
function converting(
  clock: VirtualClock,
  waitOf: (event: CloudEvent) => number,
  convert = (event: CloudEvent): EventInit => event,
) {
  const use = async (event: CloudEvent, { signal }: { signal: AbortSignal }) => {
    await clock.wait(waitOf(event), signal);
    return { events: [{ topic: 'a', event: convert(event) }] };
  };
  return { name: 'convert', topic: 'raw', handler: { use, concurrency: 4, timeoutMs: 3_600_000 } };
}

async function open(pipelines: readonly object[], more: object = {}): Promise<TestTopology> {
  const topology = await testTopology({ propagator: 'log', topics: { a: {} }, pipelines, ...more });
  opened.push(topology);
  return topology;
}

/** Each result as `<second of its start>:<count>`. */
function countsIn(topology: TestTopology, topic = 'counts'): string {
  const textOf = ({ start, count }: { start: string; count: number }) =>
    `${(Date.parse(start) - ORIGIN_MS) / 1000}:${count}`;
  return topology
    .events(topic)
    .map(({ event }) => textOf(event.data as never))
    .join(' ');
}

const lateIn = async (topology: TestTopology, name = 'w') => (await topology.statusOf(name)).discarded?.late ?? 0;
const findings = async (topology: TestTopology) =>
  findingsOfPipeline(await topology.statusOf('w'))
    .map(({ code, detail }) => `${code}: ${detail}`)
    .join();
/** 40 seconds of events in four partitions, and one that closes their windows. */
const BACKLOG = [...Array.from({ length: 4000 }, (_, n) => at(n / 100, KEYS[n % 4])), at(45)];

async function playBacklog(
  topology: TestTopology,
  feeder: string,
  events: readonly EventInit[] = BACKLOG,
): Promise<void> {
  await topology.pause(feeder);
  await topology.publish('raw', events);
  await topology.resume(feeder);
}

const ROUTES = {
  'a pipeline that pours partitions together': [copying(), counting()],
  'two such pipelines in a row': [copying('copy', 'raw', 'b'), copying('next', 'b'), counting()],
  'a pipeline before a merge': [
    copying('copy', 'raw', 'b'),
    { ...counting(), generator: { use: 'merge', options: { inputs: [{ topic: 'b' }] } } },
  ],
  'a time from the data': [copying(), counting({}, { use: 'map', options: { time: 'data.at' } })],
};

for (const [route, pipelines] of Object.entries(ROUTES)) {
  t(`a backlog is exact behind ${route}, once publish has resolved`, async () => {
    const topology = await open(pipelines, { topics: { raw: FOUR, a: {}, b: {} } });
    await playBacklog(topology, 'copy');
    assert.is(countsIn(topology), '0:1000 10:1000 20:1000 30:1000');
  });
}

t('with hold: false, the same backlog has late events', async () => {
  const topology = await open([copying(), counting({ hold: false })], { topics: { raw: FOUR, a: {} } });
  await playBacklog(topology, 'copy');
  assert.ok((await lateIn(topology)) > 0);
});

t(
  'behind one writer that keeps the order, what was late outside stays late, until a program publishes beside it',
  async () => {
    const topology = await open([copying(), counting()]);
    await playBacklog(topology, 'copy', [at(1), at(15), at(2)]);
    assert.equal([countsIn(topology), await lateIn(topology)], ['0:1', 1]);
    const backlog = Array.from({ length: 3000 }, () => at(16));
    await Promise.all([topology.publish('raw', backlog), topology.publish('a', at(25))]);
    assert.is(countsIn(topology), '0:1 10:3001');
  },
);

t('a window waits for a slow call, status names it, and results come as the beginning finishes', async () => {
  const clock = realClock();
  const waits: Record<string, number> = { slow: 5000, slower: 20_000 };
  const topology = await open([converting(clock, ({ partitionkey = '' }) => waits[partitionkey] ?? 1), counting()], {
    clock,
  });
  const fill = (second: number) => Array.from({ length: 40 }, () => at(second));
  await topology.publish('raw', [at(1, 'slow'), ...fill(2), ...fill(12), at(13, 'slower'), ...fill(25)]);
  await topology.advance(4000);
  assert.is(countsIn(topology), '');
  const cause = 'pipeline convert has events left';
  assert.equal((await topology.statusOf('w')).held, [{ partition: 0, watermarkMs: null, pipeline: 'convert', cause }]);
  await topology.advance(1100);
  assert.is(countsIn(topology), '0:41');
  await topology.advance(15_100);
  assert.equal([countsIn(topology), (await topology.statusOf('w')).held], ['0:41 10:41', undefined]);
});

t('it waits for the events of a slow key that have moved to the index', async () => {
  for (const limits of [{}, { perTenant: { concurrent: 1 } }]) {
    const clock = realClock();
    const convert = converting(clock, ({ partitionkey }) => (partitionkey === 'busy' ? 300 : 0));
    const topology = await open(
      [{ ...convert, inFlightMax: 16, handler: { ...convert.handler, limits } }, counting()],
      { clock },
    );
    const busy = Array.from({ length: 60 }, (_, n) => at(n / 10, 'busy'));
    await topology.publish('raw', [...busy, at(7), at(15)]);
    await topology.advance(25_000);
    assert.is(countsIn(topology), '0:61');
  }
});

t(
  'after a restart, it waits for a handler that does not declare its output, and closed windows stay closed',
  async () => {
    const clock = realClock();
    const pipelines = [converting(clock, ({ partitionkey }) => (partitionkey === 'slow' ? 5000 : 1)), counting()];
    const before = await open(pipelines, { clock });
    await before.publish('raw', [at(1), at(11)]);
    await before.advance(500);
    await before.publish('raw', [at(12, 'slow'), at(25)]);
    await before.advance(500);
    assert.is(countsIn(before), '0:1');
    await before.close();
    const after = await open(pipelines, { clock, znodes: before.znodes });
    await after.publish('a', at(2));
    await after.advance(6000);
    assert.equal([countsIn(after), await lateIn(after)], ['10:2', 1]);
  },
);

t('idleMs does not count while a feeder has events left, and a long wait is a finding', async () => {
  const topology = await open([copying(), counting({ idleMs: 2000 })]);
  await topology.publish('raw', at(1));
  await topology.pause('copy');
  await topology.publish('raw', at(2));
  await topology.advance(75_000);
  assert.is(countsIn(topology), '');
  assert.match(await findings(topology), /input-waits: its time has waited .* copy is paused/);
  await topology.resume('copy');
  await topology.advance(10_000);
  assert.equal([countsIn(topology), await findings(topology)], ['0:2', '']);
});

t('a window over windows waits for the window of a quiet partition, and that is no finding', async () => {
  const first = {
    name: 'first',
    topic: 'raw',
    to: 'a',
    operators: [window({ by: 'partitionkey', idleMs: 90_000 }), { use: 'map', options: { time: 'data.start' } }],
  };
  const topology = await open([first, counting()], { topics: { raw: FOUR, a: {} } });
  await topology.publish('raw', [at(1, KEYS[0]), ...[2, 12, 22].map((second) => at(second, KEYS[1]))]);
  await topology.advance(80_000);
  assert.equal([countsIn(topology), await findings(topology)], ['', '']);
  assert.is((await topology.statusOf('w')).held?.[0]?.cause, 'pipeline first has an earlier result to emit');
  await topology.advance(11_000);
  assert.is(countsIn(topology), '0:2 10:1');
});

const side = (type: string) => ({ part: 'type', is: type });
const join = (options: object) => ({
  use: 'join',
  options: { left: side('l'), right: side('r'), withinMs: 1000, ...options },
});

t("a window waits for a join's unmatched event", async () => {
  const joining = {
    name: 'j',
    topic: 'raw',
    to: 'a',
    operators: [join({ unmatched: 'left', withinMs: 30_000, idleMs: 5000 })],
  };
  const topology = await open([joining, counting()]);
  await topology.publish('raw', [at(1, 'alone', 'l'), at(12, 'k', 'l'), at(13, 'k', 'r')]);
  await topology.advance(30_000);
  assert.equal([countsIn(topology), await lateIn(topology)], ['0:1', 0]);
});

t('a held join finds every partner, and perKeyMax counts only the events near each other', async () => {
  const joining = {
    name: 'w',
    topic: 'a',
    to: 'pairs',
    operators: [{ use: 'map', options: { time: 'data.at' } }, join({ perKeyMax: 2 })],
  };
  const topology = await open([copying(), copying('other', 'more'), joining]);
  const sideAt = (type: string) => Array.from({ length: 1500 }, (_, n) => at(n * 5, 'k', type));
  await Promise.all([topology.pause('copy'), topology.pause('other')]);
  await topology.publish('raw', sideAt('l'));
  await topology.publish('more', sideAt('r'));
  await Promise.all([topology.resume('copy'), topology.resume('other')]);
  assert.equal([topology.events('pairs').length, topology.deadLetters().length], [1500, 0]);
});

t('it gives way to a call that is stuck for a minute while later events came, and says so', async () => {
  const clock = realClock();
  const topology = await open(
    [converting(clock, ({ partitionkey }) => (partitionkey === 'stuck' ? 100_000 : 1)), counting()],
    { clock },
  );
  await topology.publish('raw', [at(1, 'stuck'), at(2), at(15)]);
  await topology.advance(59_000);
  assert.is(countsIn(topology), '');
  await topology.advance(2000);
  assert.is(countsIn(topology), '0:1');
  await topology.publish('raw', at(25));
  await topology.advance(500);
  assert.is(countsIn(topology), '0:1 10:1');
  assert.is(topology.lines.filter((line) => line.includes('no longer waits for pipeline convert')).length, 1);
});

t('it gives way before a full state fails an event, and says so', async () => {
  const clock = realClock();
  let isFull = false;
  const apply = (event: CloudEvent) => {
    const wasFull = isFull;
    isFull = false;
    if (wasFull) throw new StateFullError();
    return [{ event, topic: null }];
  };
  const use = defineOperator({ name: 'filling', create: () => ({ apply }) });
  const convert = converting(clock, ({ partitionkey }) => (partitionkey === 'slow' ? 5000 : 1));
  const topology = await open([convert, counting({}, { use })], { clock });
  await topology.publish('raw', [at(1, 'slow'), at(2), at(15)]);
  await topology.advance(100);
  isFull = true;
  await topology.publish('raw', at(16));
  await topology.advance(100);
  assert.equal([countsIn(topology), topology.deadLetters()], ['0:1', []]);
  assert.match(topology.lines.join(), 'partition 0 is full, so its time no longer waits');
});

t('with lateMs, a window emits at once, and stays open to revisions for what is on its way', async () => {
  const clock = realClock();
  const convert = converting(clock, ({ partitionkey }) => (partitionkey === 'slow' ? 5000 : 1));
  const topology = await open([convert, counting({ lateMs: 1000 })], { clock });
  await topology.publish('raw', [at(1, 'slow'), at(2), at(55)]);
  await topology.advance(10);
  assert.is(countsIn(topology), '0:1');
  await topology.advance(6000);
  await topology.publish('raw', at(3));
  await topology.advance(10);
  assert.equal([countsIn(topology), await lateIn(topology)], ['0:1 0:2', 1]);
});

for (const [options, counts] of [
  [{ late: 'late' }, '0:1'],
  [{ late: 'late', hold: true }, ''],
  [{ lateMs: 1, hold: true }, ''],
] as const) {
  t(`a window with ${JSON.stringify(options)} is ${counts === '' ? 'held' : 'prompt'}`, async () => {
    const clock = realClock();
    const topology = await open(
      [converting(clock, ({ partitionkey }) => (partitionkey === 'slow' ? 5000 : 1)), counting(options)],
      { clock },
    );
    await topology.publish('raw', [at(1, 'slow'), at(2), at(15)]);
    await topology.advance(1000);
    assert.is(countsIn(topology), counts);
  });
}

t('a long backlog holds nothing if its events get their time when they are emitted', async () => {
  const clock = realClock();
  const topology = await open(
    [
      converting(
        clock,
        () => 1000,
        () => ({ type: 't' }),
      ),
      counting(),
    ],
    { clock },
  );
  await topology.publish(
    'raw',
    Array.from({ length: 100 }, () => at(0)),
  );
  await topology.advance(21_000);
  assert.equal(
    topology.events('counts').map(({ atMs }) => Math.round(atMs / 1000)),
    [10, 20],
  );
});

t('a backfill holds nothing while it is behind the watermark, or paused while other events come', async () => {
  const clock = realClock();
  const topology = await open([converting(clock, () => 100), counting()], { clock });
  const play = async (second: number): Promise<string> => {
    await topology.publish('a', at(second));
    await topology.advance(300);
    return countsIn(topology);
  };
  await play(1001);
  await topology.publish(
    'raw',
    Array.from({ length: 100 }, (_, second) => at(second)),
  );
  await topology.advance(300);
  assert.is(await play(1011), '1000:1');
  await topology.pause('convert');
  await topology.close();
  const after = await open([converting(clock, () => 100), counting()], { clock, znodes: topology.znodes });
  await after.publish('a', at(1021));
  await after.advance(300);
  assert.is(countsIn(after), '1010:1');
});

t('a feeder that emits rarely, a loop and a topic on memory delay nothing', async () => {
  const rare = { ...copying(), operators: [{ use: 'filter', options: { where: side('t') } }] };
  const loop = { name: 'loop', topic: 'counts', to: 'a', operators: [{ use: 'map' }] };
  const onMemory = { ...copying('volatile', 'volatile'), propagator: 'memory' };
  const topology = await open([rare, loop, onMemory, counting({ idleMs: 2000 })]);
  await Promise.all([topology.pause('loop'), topology.pause('volatile')]);
  await topology.publish('volatile', at(1));
  await topology.publish('raw', [at(1), at(15), at(16, 'k', 'noise')]);
  for (let second = 0; second < 6; second += 1) {
    await topology.publish('raw', at(17, 'k', 'noise'));
    await topology.advance(1000);
  }
  assert.equal(
    topology.events('counts').map(({ atMs }) => atMs),
    [0, 5000],
  );
});

t('in one process, the hold writes nothing to the ensemble', async () => {
  const commitsWith = async (hold: boolean): Promise<number> => {
    const topology = await open([copying(), counting({ hold })], { topics: { raw: FOUR, a: {} } });
    let commits = 0;
    topology.znodes.interfere(() => {
      commits += 1;
      return 'none';
    });
    for (const second of [1, 2, 3]) await topology.publish('raw', at(second));
    await topology.advance(10_000);
    return commits;
  };
  const free = await commitsWith(false);
  assert.equal([free > 0, await commitsWith(true)], [true, free]);
});

t('in a test, a handler that waits for the clock holds nothing', async () => {
  const clock = new VirtualClock();
  const topology = await open(
    [converting(clock, ({ partitionkey }) => (partitionkey === 'slow' ? 5000 : 0)), counting()],
    { clock },
  );
  await topology.publish('raw', [at(1, 'slow'), at(2), at(15)]);
  await topology.advance(1);
  assert.is(countsIn(topology), '0:1');
});

t("a user's operator beside a held window still gets one tick per second", async () => {
  let ticks = 0;
  const tick = () => {
    ticks += 1;
    return [];
  };
  const use = defineOperator({ name: 'own', create: () => ({ apply: (event) => [{ event, topic: null }], tick }) });
  const topology = await open([copying(), counting({}, { use })]);
  for (const second of [1, 11, 21]) await topology.publish('raw', at(second));
  await topology.advance(3000);
  assert.equal([countsIn(topology), ticks], ['0:1 10:1', 3]);
});

t.run();
