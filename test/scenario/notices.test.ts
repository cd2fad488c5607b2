/** Notices on a virtual clock: each kind appears, is logged once and goes away. Ordinary streams get none. */

import { defineTopic, fields, number } from 'threadkeeper/plugin';
import { definePipeline } from 'threadkeeper/streams';
import { testTopology, VirtualClock } from 'threadkeeper/testing';
import type { CloudEvent, EventInit } from '../../core/events/envelope/envelope.ts';
import { partitionOfKey } from '../../core/hooks/index.ts';
import { assert, suite } from '../support/suite.ts';
import { HOUR_MS, MINUTE_MS, pastAt, reading, type Topology, windowOf } from '../support/time-topology.ts';

const t = suite('scenario/notices');

let topology: Topology;
t.after.each(() => topology.close());

/** One key for each of four partitions. */
const KEYS = [0, 1, 2, 3].map((one) => [...'abcdefghijklmnop'].find((key) => partitionOfKey(key, 4) === one) ?? '');
const FOUR = { propagator: { use: 'log', options: { partitions: 4 } } };

async function open(operators: readonly object[], more: object = {}): Promise<void> {
  topology = await testTopology({
    propagator: 'log',
    pipelines: [{ name: 'p', topic: 'in', operators, to: 'out' }],
    ...more,
  });
}

function publish(count: number, eventOf: (n: number) => Partial<EventInit>, topic = 'in') {
  const events = Array.from({ length: count }, (_, n) => ({ type: 'reading', partitionkey: 'k', ...eventOf(n) }));
  return topology.publish(topic, events);
}

const notices = () => topology.status().notices ?? [];
const details = () => notices().map(({ detail }) => detail);
const logged = (text: string) => topology.lines.filter((line) => line.includes(text)).length;

/** @returns the only notice */
function only(code: string) {
  const [notice, ...others] = notices();
  assert.equal([notice?.code, others], [code, []]);
  assert.is(logged(`${notice?.detail}. ${notice?.advice}`), 1);
  return notice;
}

const filter = (where: object) => ({ use: 'filter', options: { where } });
const SIDES = { left: { part: 'type', is: 'order' }, right: { part: 'type', is: 'payment' } };
const join = (more: object = {}) => ({ use: 'join', options: { ...SIDES, withinMs: HOUR_MS, ...more } });

t('a part that a thousand events lack is named with the nearest name, until an event has it', async () => {
  await open([filter({ part: 'data.celcius', above: 30 })]);
  await publish(999, () => ({ data: { celsius: 35, place: 'hall' } }));
  assert.equal(notices(), []);
  await publish(500, () => ({ data: { celsius: 35, place: 'hall' } }));
  assert.is(logged('data.celcius'), 1);
  assert.equal(only('absent-part'), {
    code: 'absent-part',
    pipeline: 'p',
    label: 'Absent part',
    detail:
      'operator filter: none of its last 1,000 events has data.celcius. The nearest name that they have is data.celsius',
    advice: 'If the name is wrong, correct it. To repair earlier results, then run: threadkeeper events reprocess p',
  });
  await publish(1, () => ({ data: { celcius: 35 } }));
  assert.equal(notices(), []);
});

t('a field that its producer renames is noticed, in the operator that reads it', async () => {
  const aggregates = { total: { by: 'sum', of: 'data.cents' } };
  await open([{ use: 'map', options: { type: 'sale' } }, windowOf(1, { aggregates })]);
  await publish(500, () => ({ data: { cents: 1 } }));
  await publish(1100, () => ({ data: { amount: 1, unit: 'cent' } }));
  assert.equal(details(), [
    'operator window: none of its last 1,000 events has data.cents. They have data.amount, data.unit',
  ]);
});

const READERS = {
  dedupe: { by: ['data.user'] },
  join: { ...SIDES, left: { part: 'data.user', is: 'ada' }, right: { part: 'type', is: 'reading' }, withinMs: 1 },
  lookup: { table: { part: 'data.user', is: 'ada' } },
  map: { data: { name: 'data.user', unit: { value: 'data.other' } } },
  route: { rules: [{ where: { not: { any: [{ part: 'data.user', is: 'ada' }] } }, to: 'out' }] },
  sample: { rate: 1, by: 'data.user' },
  split: { part: 'data.user' },
  tee: { to: 'out', where: { part: 'data.user', is: 'ada' } },
  window: { tumbling: { sizeMs: 1000 }, by: 'data.user' },
};

for (const [use, options] of Object.entries(READERS)) {
  t(`${use} notices a part that is one level deeper`, async () => {
    await open([{ use, options }]);
    await publish(1000, () => ({ data: { body: { user: 'ada' } } }));
    const absent = notices()
      .filter(({ code }) => code === 'absent-part')
      .map(({ detail }) => detail);
    assert.equal(absent, [
      `operator ${use}: none of its last 1,000 events has data.user. The nearest name that they have is data.body.user`,
    ]);
  });
}

t('a part without its prefix is noticed, also on a topic in memory', async () => {
  await open([filter({ part: 'size', above: 1 })], { propagator: 'memory' });
  await publish(1000, () => ({ data: { size: 0 } }));
  assert.match(only('absent-part')?.detail ?? '', /they have is data\.size$/);
});

t('no notice for a filter that rarely passes anything, or for a field that only some events have', async () => {
  const [isError, isSevere] = [
    { part: 'type', is: 'error' },
    { part: 'data.code', atLeast: 500 },
  ];
  const tee = (where: object) => ({ use: 'tee', options: { to: 'out', where } });
  await open([
    tee({ all: [isError, isSevere] }),
    tee({ all: [isSevere, isError] }),
    tee({ part: 'data.refund', exists: true }),
    tee({ part: 'data.coupon', is: 'x' }),
    filter({ part: 'data.n', below: 0 }),
  ]);
  // The gaps between coupons grow to more than a thousand events.
  const hasCoupon = (n: number) => [700, 1600, 4000].includes(n);
  await publish(6000, (n) => ({ data: { n, ...(hasCoupon(n) && { coupon: 'x' }) } }));
  assert.equal([notices(), topology.lines], [[], []]);
});

t('a side of a join that nothing matches is noticed once events have waited in vain', async () => {
  await open([join()]);
  await publish(1500, (n) => ({ type: 'order', partitionkey: `k${n}`, time: pastAt(n / 100) }));
  assert.equal(notices(), [], 'the payments of a burst may still come');
  await publish(1, () => ({ type: 'order', time: pastAt(61) }));
  const { detail } = only('empty-join-side') ?? {};
  assert.is(detail, 'operator join: none of its last 1,000 events is of its right side, so it finds no pairs');
  await publish(1, () => ({ type: 'payment', time: pastAt(61) }));
  assert.equal(notices(), []);
});

t('a misspelt side is noticed at once, and so are two that nothing matches', async () => {
  await open([join({ right: { part: 'type', is: 'paymnet' } })]);
  await publish(1000, (n) => ({ type: n % 2 === 0 ? 'order' : 'payment', partitionkey: `k${n}` }));
  assert.match(only('empty-join-side')?.detail ?? '', /right side.*have these types: payment$/);
  await publish(1000, () => ({}));
  assert.is(notices().length, 2);
});

t('the join of a definition has the notice too, under the name of its step', async () => {
  const [orders, payments] = ['orders', 'payments'].map((name) => defineTopic(name, fields({ n: number() })));
  const paid = definePipeline('paid', (from) =>
    from(orders as NonNullable<typeof orders>)
      .join(from(payments as NonNullable<typeof payments>), { withinMs: MINUTE_MS, name: 'settled' })
      .to('out'),
  );
  topology = await testTopology({ handlers: [paid] });
  await publish(1100, (n) => ({ partitionkey: `k${n}`, time: pastAt(n), data: { n } }), 'orders');
  const { pipeline, detail = '' } = only('empty-join-side') ?? {};
  assert.is(pipeline, 'paid');
  assert.match(detail, /^step settled: none of its last 1,000 events is of its right side/);
});

/** An event in each of these partitions. */
const readings = (minute: number, keys = KEYS, topic = 'in') =>
  topology.publish(
    topic,
    keys.map((key) => reading(key, minute)),
  );

t('a partition that keeps a window open is noticed, until the advice has closed it', async () => {
  await open([windowOf(1)], FOUR);
  await readings(0);
  await readings(10, KEYS.slice(1));
  assert.equal(notices(), [], 'its next event may be a moment away');
  await topology.advance(MINUTE_MS);
  assert.is(
    only('quiet-partition')?.detail,
    `partition 0 gets no events, so windows or joins that are due at ${pastAt(1)} stay open. Other partitions have reached ${pastAt(10)}`,
  );
  await topology.pause('p');
  assert.equal(notices(), []);
  await topology.resume('p');
  only('quiet-partition');
  await topology.advanceTime('p', pastAt(10));
  assert.equal(notices(), []);
});

t('a definition has that notice too, until the partition gets an event', async () => {
  const counts = definePipeline('counts', (from) =>
    from('in')
      .window({ tumbling: { sizeMs: MINUTE_MS } })
      .aggregate({ count: { by: 'count' } })
      .to('out'),
  );
  topology = await testTopology({ ...FOUR, handlers: [counts] });
  await readings(0);
  await readings(10, KEYS.slice(2));
  await topology.advance(MINUTE_MS);
  assert.match(only('quiet-partition')?.detail ?? '', /^partitions 0, 1 get no events/);
  await readings(10, KEYS.slice(0, 2));
  assert.equal(notices(), []);
});

const ORDINARY: Readonly<Record<string, readonly [operator: object, play: () => Promise<unknown>]>> = {
  'a backfill': [
    windowOf(1),
    async () => {
      for (const partitionkey of KEYS) {
        await publish(600, (n) => ({ partitionkey, time: pastAt(n) }));
        await topology.advance(2 * MINUTE_MS);
        assert.equal(notices(), []);
      }
    },
  ],
  'a quiet night with one late event, and one that is on time': [
    windowOf(1),
    async () => {
      await readings(10);
      await readings(0, KEYS.slice(0, 1));
      await readings(240, KEYS.slice(1, 2));
    },
  ],
  'a window of a day, whose sparse partition is hours behind': [
    { use: 'window', options: { days: {} } },
    async () => {
      await readings(23 * 60);
      await readings(33 * 60, KEYS.slice(1));
    },
  ],
  'a partition that idleMs will close': [
    windowOf(1, { idleMs: HOUR_MS }),
    async () => {
      await readings(0);
      await readings(10, KEYS.slice(1));
    },
  ],
  'a join that has nothing to emit': [
    join({ withinMs: 1000, left: { part: 'type', is: 'reading' } }),
    async () => {
      await readings(0);
      await readings(10, KEYS.slice(1));
    },
  ],
};

for (const [name, [operator, play]] of Object.entries(ORDINARY)) {
  t(`no notice for ${name}`, async () => {
    await open([operator], FOUR);
    await play();
    await topology.advance(2 * MINUTE_MS);
    assert.equal(notices(), []);
  });
}

t('a hold that has given way is a notice until its feeder moves, also if that emits nothing', async () => {
  // The hold takes this clock for a real one, so it waits for handlers that wait.
  const clock = Object.defineProperty(new VirtualClock(), 'isVirtual', { value: false });
  const use = async (event: CloudEvent, { signal }: { signal: AbortSignal }) => {
    if (event.partitionkey !== 'stuck') return { events: [{ topic: 'in', event }] };
    await clock.wait(100_000, signal);
    return {};
  };
  const pipelines = [
    { name: 'convert', topic: 'raw', handler: { use, concurrency: 4, timeoutMs: HOUR_MS } },
    { name: 'p', topic: 'in', operators: [windowOf(1)], to: 'out' },
  ];
  await open([], { clock, pipelines });
  for (const episode of [1, 2]) {
    const minute = 10 * episode;
    await topology.publish('raw', [reading('stuck', minute), reading('k', minute), reading('k', minute + 2)]);
    await topology.advance(61_000);
    assert.is(logged('no longer waits for pipeline convert'), episode);
    assert.equal(
      notices().map(({ code, pipeline }) => `${pipeline} ${code}`),
      ['p hold-gave-way'],
    );
    await topology.advance(40_000);
    await topology.advance(1000);
    assert.equal(notices(), []);
  }
});

t('a topic that forgets ids early is a notice, until they would have expired anyway', async () => {
  const topics = { in: { dedupeMs: 10 * MINUTE_MS, dedupeCount: 100 } };
  await open([{ use: 'map' }], { topics });
  await publish(100, () => ({}));
  await topology.advance(10 * MINUTE_MS + 1);
  await publish(100, () => ({}));
  assert.equal(notices(), []);
  await topology.advance(5 * MINUTE_MS);
  await publish(2, () => ({}));
  const { topic, pipeline, detail = '' } = only('dedupe-forgets') ?? {};
  assert.equal([topic, pipeline], ['in', undefined]);
  assert.match(detail, /after 5 minutes, although dedupeMs is 600000, .* only 100 ids \(dedupeCount\)/);
  await topology.advance(5 * MINUTE_MS + 1);
  assert.equal(notices(), []);
});

const progress = () => notices().map((one) => [one.code, one.pipeline, one.progress]);

t('a reprocess shows its progress, and ends although newer events wait', async () => {
  const clock = new VirtualClock();
  const use = (_: CloudEvent, { signal }: { signal: AbortSignal }) => clock.wait(1000, signal);
  await open([], { clock, pipelines: [{ name: 'p', topic: 'in', handler: { use, concurrency: 1 } }] });
  await publish(20, () => ({}));
  await topology.advance(20_000);
  await topology.pause('p');
  await topology.reprocess('p', { from: { offset: 10 } });
  assert.equal(progress(), [['reprocessing', 'p', { done: 0, total: 10 }]]);
  await publish(20, () => ({}));
  await topology.resume('p');
  await topology.advance(4000);
  assert.equal(details(), ['it is being reprocessed, and has handled 40% of its events again']);
  await topology.advance(6000);
  assert.equal([notices(), logged('a reprocess has deleted its state')], [[], 1]);
});

t('the reprocess of a definition that merges counts both inputs', async () => {
  const both = definePipeline('both', (from) => from('a').merge(from('b')).keep());
  topology = await testTopology({ handlers: [both] });
  for (const topic of ['a', 'b']) await publish(5, (n) => ({ data: n }), topic);
  await topology.pause('both');
  await topology.reprocess('both');
  assert.equal(progress(), [['reprocessing', 'both', { done: 0, total: 10 }]]);
  await topology.resume('both');
  assert.equal(notices(), []);
});

t.run();
