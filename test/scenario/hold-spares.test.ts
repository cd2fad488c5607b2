/** Apps whose windows are right without the hold. It must neither delay their results nor fail their events. */

import type { CloudEvent, EventInit } from 'threadkeeper';
import { defineHandler } from 'threadkeeper/plugin';
import { type TestTopology, testTopology, VirtualClock } from 'threadkeeper/testing';
import { Feeders } from '../../runtime/streams/feeders/feeders.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('scenario/hold-spares');

let topology: TestTopology;
let clock: VirtualClock;
// The hold takes it for a real clock, so it waits for handlers that wait.
t.before.each(() => {
  clock = Object.defineProperty(new VirtualClock(), 'isVirtual', { value: false });
});
t.after.each(() => topology.close());

async function open(feeders: readonly object[], options: object = {}, partitions = 1): Promise<void> {
  const window = { use: 'window', options: { tumbling: { sizeMs: 2000 }, by: 'specversion', ...options } };
  const topics = { raw: { propagator: { use: 'log', options: { partitions } } }, a: {} };
  const pipelines = [...feeders, { name: 'w', topic: 'a', operators: [window], to: 'counts' }];
  topology = await testTopology({ clock, propagator: 'log', topics, pipelines });
}

const emitting = (event: EventInit) => ({ events: [{ topic: 'a', event }] });
const backlog = (length: number) => Array.from({ length }, (_, n) => ({ type: 't', partitionkey: `k${n}` }));
const closedAt = () => topology.events('counts').map(({ atMs }) => Math.floor(atMs / 1000));
const nowText = () => new Date(clock.now()).toISOString();

/** Each call takes half a second. */
function slow(resultOf: (event: CloudEvent) => object): object {
  const use = async (event: CloudEvent, { signal }: { signal: AbortSignal }) => {
    await clock.wait(500, signal);
    return resultOf(event);
  };
  return { name: 'feeder', topic: 'raw', handler: { use, concurrency: 1 } };
}

/** Another writer publishes to the window's topic each second. */
async function playLive(seconds: number): Promise<void> {
  for (let second = 0; second < seconds; second += 1) {
    await topology.publish('a', { type: 't', time: nowText() });
    await topology.advance(1000);
  }
}

t('a backlog holds nothing if the handler reads the time of its events from the clock', async () => {
  await open([slow(() => emitting({ type: 't', time: nowText() }))], {}, 4);
  await topology.publish('raw', backlog(100));
  await topology.advance(6900);
  assert.equal(closedAt(), [2, 4, 6]);
});

t('a backlog holds nothing after the only event of a handler, which has no time', async () => {
  await open([slow(({ type }) => (type === 'alarm' ? emitting({ type }) : {}))], { idleMs: 1000 });
  await topology.publish('raw', [{ type: 'alarm' }, ...backlog(100)]);
  await topology.advance(4000);
  assert.is(closedAt().length, 1);
});

t('a backlog holds nothing if only timers emit', async () => {
  const use = defineHandler({
    name: 'reminder',
    state: true,
    create: () => ({
      async handle({ type }, { signal }) {
        if (type === 'order') return { state: 1, timers: { unpaid: { afterMs: 100 } } };
        await clock.wait(500, signal);
        return {};
      },
      onTimer: () => emitting({ type: 'reminder' }),
    }),
  });
  await open([{ name: 'feeder', topic: 'raw', handler: { use, concurrency: 1 } }]);
  await topology.publish('raw', { type: 'order', partitionkey: 'ada' });
  await topology.advance(1000);
  await topology.publish('raw', backlog(100));
  await playLive(4);
  assert.equal(closedAt(), [2, 4]);
});

t('a partition that waits for its turn for over a minute is not stuck, but one with a call that hangs is', async () => {
  const use = async (event: CloudEvent, { signal }: { signal: AbortSignal }) => {
    await clock.wait(event.type === 'hangs' ? 1_000_000 : 5000, signal);
    return emitting(event);
  };
  await open([{ name: 'feeder', topic: 'raw', handler: { use, concurrency: 2, timeoutMs: 2_000_000 } }], {}, 4);
  const from = (first: number) =>
    backlog(60).map((event, n) => ({ ...event, time: new Date((first + n) * 1000).toISOString() }));
  const hasGivenWay = () => topology.lines.some((line) => line.includes('no longer waits'));
  await topology.publish('raw', from(0));
  await topology.advance(151_000);
  assert.equal([closedAt().length, hasGivenWay()], [29, false]);
  assert.not.match(topology.lines.join('\n'), /has waited/);
  await topology.publish('raw', [{ type: 'hangs', time: new Date(60_000).toISOString() }, ...from(60)]);
  await topology.advance(100_000);
  assert.ok(hasGivenWay());
});

const declaring = (eventOf: (result: CloudEvent) => EventInit) => ({
  use: defineHandler({
    name: 'report',
    flow: () => ({ outputs: [{ topic: 'a', option: 'to', gets: 'some' }] }),
    create: () => ({ handle: (result) => emitting(eventOf(result)) }),
  }),
});
const summing = (sizeMs: number) => ({
  name: 'sums',
  topic: 'raw',
  operators: [{ use: 'window', options: { tumbling: { sizeMs }, by: 'type', idleMs: 60_000 } }],
});
const REPORTS = {
  'in its pipeline': (sums: object, handler: object) => [{ ...sums, handler }],
  'in the next pipeline': (sums: object, handler: object) => [
    { ...sums, to: 'sums' },
    { name: 'report', topic: 'sums', handler },
  ],
};

for (const [place, pipelinesOf] of Object.entries(REPORTS)) {
  t(`a day's open window does not hold another writer, before a handler ${place} that has not emitted`, async () => {
    const handler = declaring(() => ({ type: 'report' }));
    await open(pipelinesOf(summing(86_400_000), handler));
    await topology.publish('raw', { type: 't' });
    await playLive(5);
    assert.equal(closedAt(), [2, 4]);
  });

  for (const [part, expected] of [
    ['end', [2, 4]],
    ['start', []],
  ] as const) {
    t(`an open window holds by its ${part} if a handler ${place} gives that to its events`, async () => {
      const handler = declaring(({ data }) => ({ type: 'report', time: (data as Record<string, string>)[part] ?? '' }));
      await open(pipelinesOf(summing(86_400_000), handler));
      await topology.publish('raw', [{ type: 't', time: new Date(clock.now() - 1).toISOString() }, { type: 't' }]);
      await playLive(5);
      const ofToday = topology.events('counts').filter(({ event }) => (event.time ?? '') > '2024');
      assert.equal(
        ofToday.map(({ atMs }) => Math.floor(atMs / 1000)),
        expected,
      );
    });
  }
}

t('perKeyMax does not count the events that only the hold has kept', async () => {
  const side = (type: string) => ({ part: 'type', is: type });
  const options = { left: side('l'), right: side('r'), withinMs: 5000, outOfOrderMs: 5000, perKeyMax: 13 };
  const copy = { name: 'copy', topic: 'raw', operators: [{ use: 'map' }], to: 'b' };
  const join = { name: 'join', topic: 'b', operators: [{ use: 'join', options }], to: 'pairs' };
  await open([copy, join], {}, 2);
  const at = (second: number) => ({ type: 'l', partitionkey: 'k', time: new Date(second * 1000).toISOString() });
  await topology.publish('raw', [...Array.from({ length: 30 }, (_, second) => at(second)), at(24.5)]);
  await topology.advance(100);
  assert.equal(topology.deadLetters(), []);
});

/** What the broker of the feeder's topic does until it is back. */
const OUTAGES = {
  'does not respond': (back: Promise<void>) => back,
  refuses: () => Promise.reject(new Error('no broker')),
};

for (const [name, outage] of Object.entries(OUTAGES)) {
  t(`the hold gives way after a minute if the broker before a feeder ${name}, and catchUp ends before`, async () => {
    const { extentsOf } = Feeders.prototype;
    let comeBack = (): void => {};
    const back = new Promise<void>((resolve) => (comeBack = resolve));
    Feeders.prototype.extentsOf = async function (topics, signal) {
      if (topics.includes('raw')) await outage(back);
      return await extentsOf.call(this, topics, signal);
    };
    try {
      await open([{ name: 'copy', topic: 'raw', operators: [{ use: 'map' }], to: 'a' }]);
      await playLive(3);
      await topology.catchUp('w');
      assert.equal(closedAt(), []);
      assert.match((await topology.statusOf('w')).held?.[0]?.cause ?? '', /cannot look at .* feed it \(copy\)/);
      await topology.advance(62_000);
      assert.is(closedAt().length, 1);
      assert.is(topology.lines.filter((line) => line.includes('its time no longer waits')).length, 1);
    } finally {
      Feeders.prototype.extentsOf = extentsOf;
      comeBack();
    }
    await playLive(1);
    assert.is(closedAt().length, 2);
  });
}

t.run();
