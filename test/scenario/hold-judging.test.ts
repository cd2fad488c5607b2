/** How the hold and `merge` judge a feeder: by the times and the types of its events. And what they say while they cannot. */

import type { CloudEvent, EventInit } from 'threadkeeper';
import { defineHandler, defineOperator } from 'threadkeeper/plugin';
import { definePipeline, type From } from 'threadkeeper/streams';
import { type TestTopology, testTopology, VirtualClock } from 'threadkeeper/testing';
import { assert, suite } from '../support/suite.ts';

const t = suite('scenario/hold-judging');

let topology: TestTopology;
let clock: VirtualClock;
// The hold takes it for a real clock, so it waits for handlers that wait.
t.before.each(() => {
  clock = Object.defineProperty(new VirtualClock(), 'isVirtual', { value: false });
});
t.after.each(() => topology.close());

const WINDOW = { use: 'window', options: { tumbling: { sizeMs: 2000 }, by: 'specversion' } };
const counting = (...before: object[]) => ({ name: 'w', topic: 'a', operators: [...before, WINDOW], to: 'counts' });
const is = (type: string) => ({ part: 'type', is: type });
const keeping = (where: object) => ({ use: 'filter', options: { where } });

async function open(pipelines: readonly object[], more: object = {}): Promise<void> {
  topology = await testTopology({ clock, propagator: 'log', topics: { raw: {}, a: {}, b: {} }, pipelines, ...more });
}

async function restart(pipelines: readonly object[]): Promise<void> {
  await topology.close();
  await open(pipelines, { znodes: topology.znodes });
}

const timeAt = (ms: number) => new Date(ms).toISOString();
const backlog = (length: number) => Array.from({ length }, (_, n) => ({ type: 'plain', partitionkey: `k${n}` }));
const closed = () => topology.events('counts').length;
const overdue = () => (topology.status().notices ?? []).filter(({ code }) => code === 'result-overdue');
const late = async () => (await topology.statusOf('w')).discarded?.late ?? 0;

/** Another writer publishes each second. */
async function playLive(seconds: number, topic = 'a', lagMs = 0): Promise<void> {
  for (let second = 0; second < seconds; second += 1) {
    await topology.publish(topic, { type: 'live', time: timeAt(clock.now() - lagMs) });
    await topology.advance(1000);
  }
}

interface Sender {
  /** Of the event that it emits for each input of the type `rare`. Undefined: none. */
  readonly timeOf?: (event: CloudEvent, startedMs: number) => string | undefined;
  readonly callMs?: (event: CloudEvent) => number;
  readonly concurrency?: number;
  readonly options?: object;
}

const NOW: Sender = { timeOf: () => timeAt(clock.now()) };
const KEPT: Sender = { timeOf: ({ time }) => time };

function sender({ timeOf, callMs = () => 300, concurrency = 1, options }: Sender) {
  const use = defineHandler({
    name: 'sender',
    options: { '~standard': { version: 1, vendor: 'test', validate: (value: unknown) => ({ value }) } },
    flow: () => ({ outputs: [{ topic: 'a', option: 'to', gets: 'some' }] }),
    create: () => ({
      async handle(event, { signal }) {
        const startedMs = clock.now();
        await clock.wait(callMs(event), signal);
        const time = timeOf?.(event, startedMs);
        const sent: EventInit = { type: 'sent', ...(time !== undefined && { time }) };
        return event.type === 'plain' ? {} : { events: [{ topic: 'a', event: sent }] };
      },
    }),
  });
  return { name: 'sender', topic: 'raw', handler: { use, options, concurrency, timeoutMs: 3_600_000 } };
}

async function emitOnce(): Promise<void> {
  await topology.publish('raw', { type: 'rare' });
  await topology.advance(1000);
}

t('a backlog holds nothing once its handler has emitted the current time for a fresh input', async () => {
  await open([sender(NOW), counting()]);
  await topology.publish('raw', [{ type: 'rare' }, ...backlog(100)]);
  await playLive(7);
  assert.is(closed(), 3);
});

t('a call that hangs delays results only briefly, if its handler reads the clock', async () => {
  await open([sender({ ...NOW, callMs: ({ type }) => (type === 'rare' ? 300 : 1_000_000) }), counting()]);
  await topology.publish('raw', [{ type: 'rare' }, ...backlog(1)]);
  await playLive(9);
  assert.is(closed(), 3);
});

t('a handler that reads the clock as its calls begin makes nothing late', async () => {
  await open([sender({ timeOf: (_, startedMs) => timeAt(startedMs), callMs: () => 700, concurrency: 10 }), counting()]);
  for (let step = 0; step < 40; step += 1) {
    await topology.publish('raw', { type: 'rare', partitionkey: `k${step}`, time: timeAt(clock.now() - 5) });
    await topology.publish('a', { type: 'live' });
    await topology.advance(200);
  }
  assert.equal([closed(), await late()], [3, 0]);
});

for (const [place, operators] of Object.entries({ alone: [], 'behind an operator': [keeping({ all: [] })] })) {
  t(`the first slow call of a handler that reads the clock before it waits is not late, ${place}`, async () => {
    const callMs = ({ data }: CloudEvent) => Number(data);
    const pipelines = [{ ...sender({ timeOf: (_, startedMs) => timeAt(startedMs), callMs }), operators }, counting()];
    const call = async (data: number, seconds: number): Promise<void> => {
      await topology.publish('raw', { type: 'rare', data, time: timeAt(clock.now() - 5) });
      await playLive(seconds);
    };
    await open(pipelines);
    await call(50, 2);
    await call(6000, 9);
    assert.equal([closed(), await late()], [5, 0]);
    await restart(pipelines);
    await call(7000, 9);
    for (const ms of [50, 50]) await call(ms, 1);
    await call(20_000, 22);
    assert.is(await late(), 0);
  });
}

t('a call that hangs does not hold for long, if only one has seemed to wait after it read the clock', async () => {
  const callMs = ({ type }: CloudEvent) => (type === 'rare' ? 50 : 1_000_000);
  await open([sender({ timeOf: (_, startedMs) => timeAt(startedMs), callMs }), counting()]);
  await topology.publish(
    'raw',
    [{ type: 'rare' }, ...backlog(1)].map((event) => ({ ...event, time: timeAt(clock.now() - 5) })),
  );
  await playLive(20);
  assert.ok(closed() >= 2);
});

t('a backlog still holds if one time has only happened to be within its call', async () => {
  const timeOf = ({ time }: CloudEvent) => timeAt(Date.parse(time ?? '') + 100);
  await open([sender({ timeOf }), counting()]);
  await topology.publish('raw', [{ type: 'rare' }, { type: 'rare' }, ...backlog(20), { type: 'rare' }]);
  await playLive(9);
  assert.equal([closed(), await late()], [4, 0]);
});

const JOIN = {
  use: 'join',
  options: { left: is('order'), right: is('payment'), withinMs: 3_600_000, unmatched: 'left', idleMs: 1000 },
};
const joining = (to: string, ...after: object[]) => ({ name: 'orders', topic: 'raw', operators: [JOIN, ...after], to });

t('an open join holds nothing once the handler after it has emitted the current time', async () => {
  await open([{ ...sender(NOW), operators: [JOIN] }, counting()]);
  await topology.publish('raw', [{ type: 'order', partitionkey: 'ada' }, { type: 'rare' }]);
  await playLive(7);
  assert.is(closed(), 3);
});

const DAY = { use: 'window', options: { days: { timezone: 'UTC' }, idleMs: 1000 } };
const ownFilter = defineOperator({
  name: 'filter',
  options: { '~standard': { version: 1, vendor: 'test', validate: (value: unknown) => ({ value }) } },
  create: () => ({ apply: (event) => [{ event, topic: null }] }),
});
const defined = (type?: string) => ({
  handlers: [
    definePipeline('orders', (from) => {
      const orders = from('raw', { idleMs: 1000 });
      const payments = orders.filter(() => false);
      orders.join(payments, { withinMs: 3_600_000, unmatched: 'left' }).to('a', type === undefined ? {} : { type });
    }),
  ],
});
const LIVE_ONLY = counting(keeping(is('live')));
const merging = { generator: { use: 'merge', options: { inputs: [{ topic: 'b' }] } } };

/** Each has an order in its state, and says whether the window has to wait for that. */
const STORED: Record<string, readonly [holds: boolean, pipelines: readonly object[], more?: object]> = {
  'a join whose type the filter drops': [false, [joining('a'), LIVE_ONLY]],
  'a day with the time of its start': [
    false,
    [{ ...joining('a'), operators: [DAY, { use: 'map', options: { time: 'data.start' } }] }, LIVE_ONLY],
  ],
  'a join whose type a pipeline in between drops': [
    false,
    [joining('b'), { name: 'next', topic: 'b', operators: [keeping({ not: is('join') })], to: 'a' }, counting()],
  ],
  'a join before a merge and a filter': [false, [joining('b'), { ...LIVE_ONLY, ...merging }]],
  'a filter that also reads the data': [
    false,
    [joining('a'), counting(keeping({ all: [is('live'), { part: 'data.x', exists: false }] }))],
  ],
  "a definition's join": [false, [LIVE_ONLY], defined()],
  "a definition's join that gets the filter's type": [true, [LIVE_ONLY], defined('live')],
  'a join without a filter': [true, [joining('a'), counting()]],
  "a join that a map gives the filter's type": [
    true,
    [joining('a', { use: 'map', options: { type: 'live' } }), LIVE_ONLY],
  ],
  'a filter that may pass it for its data': [
    true,
    [joining('a'), counting(keeping({ any: [is('live'), { part: 'data.left', exists: true }] }))],
  ],
  "a user's operator that is called filter": [
    true,
    [joining('a'), counting({ use: ownFilter, options: { where: is('live') } })],
  ],
};

for (const [name, [holds, pipelines, more]] of Object.entries(STORED)) {
  t(`a live window ${holds ? 'waits' : 'does not wait'} with ${name}`, async () => {
    await open(pipelines, more);
    await topology.publish('raw', { type: 'order', partitionkey: 'ada', data: {} });
    await playLive(5);
    assert.is(closed(), holds ? 0 : 2);
  });
}

t('a window still waits for the events that pass a join, if it drops only the pairs', async () => {
  await open([joining('a'), LIVE_ONLY]);
  await topology.pause('orders');
  await topology.publish(
    'raw',
    [0, 5000, 1].map((ms) => ({ type: 'live', time: timeAt(ms) })),
  );
  await topology.resume('orders');
  await topology.advance(500);
  assert.equal([closed(), await late()], [1, 0]);
});

t('a join does not wait for a stored result that belongs to neither of its sides', async () => {
  const options = { left: is('live'), right: is('other'), by: 'specversion', withinMs: 1000, unmatched: 'left' };
  await open([joining('a'), { ...counting(), operators: [{ use: 'join', options }] }]);
  await topology.publish('raw', { type: 'order', partitionkey: 'ada' });
  await playLive(5);
  assert.is(closed(), 3);
});

for (const [name, habit] of Object.entries({ 'the current time': NOW, 'no time': {} })) {
  t(`that a handler emits ${name} is known after a restart, until its options change`, async () => {
    await open([sender(habit), counting()]);
    await emitOnce();
    await restart([sender(habit), counting()]);
    await topology.publish('raw', backlog(100));
    await playLive(4);
    assert.is(closed(), 2);
    await restart([sender({ ...habit, options: { changed: true } }), counting()]);
    const before = closed();
    await playLive(4);
    assert.is(closed(), before);
  });
}

t('after a restart with another function, its backlog is exact', async () => {
  const emitting = (event: EventInit) => ({ events: [{ topic: 'a', event }] });
  const untimed = () => emitting({ type: 'sent' });
  const keepsTime = async (event: CloudEvent) => {
    await clock.wait(5000, new AbortController().signal);
    return emitting(event);
  };
  await open([{ name: 'sender', topic: 'raw', handler: untimed }, counting()]);
  await emitOnce();
  await restart([{ name: 'sender', topic: 'raw', handler: keepsTime }, counting()]);
  await topology.publish('raw', { type: 'rare' });
  await playLive(7);
  assert.equal([closed(), await late()], [3, 0]);
});

const TWO_INPUTS = {
  handlers: [
    definePipeline('w', (from) => {
      from('a')
        .merge(from('b'))
        .keyBy(() => 'all')
        .window({ tumbling: { sizeMs: 2000 } })
        .aggregate({ count: { by: 'count' } })
        .to('counts');
    }),
  ],
};

for (const [name, habit, results] of [
  ['the current time', NOW, 3],
  ['no time', {}, 3],
  ["its input's time", KEPT, 0],
] as const) {
  t(
    `a merge ${results === 0 ? 'waits' : 'does not wait'} for the backlog of a handler that emits ${name}`,
    async () => {
      await open([sender(habit)], TWO_INPUTS);
      await topology.publish('raw', [{ type: 'rare' }, ...backlog(100)]);
      await playLive(8, 'b');
      assert.is(closed(), results);
    },
  );
}

t(
  'a handler that has not emitted holds, and after ten seconds a notice and the log name it and the option',
  async () => {
    await open([sender(NOW), counting()]);
    await topology.publish('raw', backlog(60));
    await playLive(11);
    assert.equal([closed(), overdue()], [0, []]);
    await playLive(4);
    const [notice] = overdue();
    assert.is(notice?.pipeline, 'w');
    assert.match(`${notice?.detail}. ${notice?.advice}`, /pipeline sender has events left.*"hold": false/);
    await playLive(5);
    assert.equal([closed(), overdue()], [9, []]);
    assert.is(topology.lines.filter((line) => /overdue.*pipeline sender.*"hold": false/.test(line)).length, 1);
  },
);

t('the notice names an open join, also if the window only waits for idleMs', async () => {
  const idle = { use: 'window', options: { ...WINDOW.options, idleMs: 1000 } };
  await open([joining('a'), { ...counting(), operators: [idle] }]);
  await topology.publish('raw', { type: 'order', partitionkey: 'ada' });
  await playLive(1);
  await topology.advance(14_000);
  assert.match(overdue()[0]?.detail ?? '', 'pipeline orders has an earlier result to emit');
});

t('the notice comes for a window that was overtaken once, and has had no event since', async () => {
  await open([sender(NOW), counting()]);
  await topology.publish('raw', backlog(100));
  await playLive(3);
  await topology.advance(12_000);
  assert.is(overdue().length, 1);
});

t('the notice comes if live events wait in the merge of a definition', async () => {
  await open([sender(NOW)], TWO_INPUTS);
  await topology.publish('raw', backlog(100));
  await playLive(13, 'b');
  assert.match(overdue()[0]?.detail ?? '', /in its merge, because pipeline sender has events left/);
  assert.is(overdue()[0]?.advice, 'Let that feeder catch up, or have it write to another topic.');
});

t('the notice of a definition that is held names no option that it lacks', async () => {
  const build = (from: From) =>
    from('a')
      .window({ tumbling: { sizeMs: 1000 } })
      .aggregate({})
      .to('counts');
  await open([sender(NOW)], { handlers: [definePipeline('w', build)] });
  await topology.publish('raw', backlog(60));
  await playLive(15);
  assert.equal(
    overdue().map(({ advice }) => advice),
    ['Let that feeder catch up, or have it write to another topic.'],
  );
});

for (const [waiter, pipelines, more] of [
  ['hold', [counting()], {}],
  ['merge', [], TWO_INPUTS],
] as const) {
  t(`the notice of the ${waiter} comes for a live source whose events are all a minute old`, async () => {
    await open([sender(NOW), ...pipelines], more);
    await topology.publish('raw', backlog(100));
    await playLive(15, waiter === 'hold' ? 'a' : 'b', 60_000);
    assert.match(overdue()[0]?.detail ?? '', 'pipeline sender has events left');
  });
}

t('the notice comes once if old events keep passing the live ones in a merge, and ends with them', async () => {
  await open([sender(KEPT)], TWO_INPUTS);
  const old = backlog(60).map((event, n) => ({ ...event, type: 'rare', time: timeAt(clock.now() - 3_600_000 + n) }));
  await topology.publish('raw', old);
  await playLive(13, 'b');
  assert.match(overdue()[0]?.detail ?? '', /in its merge, because pipeline sender has events left/);
  await playLive(7, 'b');
  assert.equal([overdue(), topology.lines.filter((line) => line.includes('in its merge')).length], [[], 1]);
});

const BACKLOGS = {
  'an import': (n: number) => clock.now() - 86_400_000 + n * 1000,
  'a backlog that ends in the present': (n: number) => clock.now() - (100 - n) * 100,
};

for (const [name, timeOf] of Object.entries(BACKLOGS)) {
  t(`${name} raises no notice, although its results come only at its end`, async () => {
    const topics = { raw: { propagator: { use: 'log', options: { partitions: 4 } } }, a: {} };
    await open([sender(KEPT), counting({ use: 'map', options: { time: 'time' } })], { topics });
    const events = backlog(100).map((event, n) => ({ ...event, type: 'rare', time: timeAt(timeOf(n)) }));
    await topology.publish('raw', events);
    await topology.advance(25_000);
    assert.equal([closed(), (await topology.statusOf('w')).held?.length], [0, 1]);
    await topology.advance(7000);
    assert.equal([closed() > 0, await late()], [true, 0]);
    assert.not.match(topology.lines.join('\n'), 'overdue');
  });
}

t('a join that has no result to emit raises no notice', async () => {
  const options = { left: is('live'), right: is('other'), by: 'specversion', withinMs: 1000 };
  await open([sender(NOW), { ...counting(), operators: [{ use: 'join', options }] }]);
  await topology.publish('raw', backlog(100));
  await playLive(15);
  assert.equal([(await topology.statusOf('w')).held?.length, overdue()], [1, []]);
});

t.run();
