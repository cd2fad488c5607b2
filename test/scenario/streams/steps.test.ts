/** What each step of a definition does at its edges, in the test kit. */

import { definePipeline, type From, type PipelineDefinition, type Stream } from '../../../plugins/streams/index.ts';
import { type TestTopology, testTopology, VirtualClock } from '../../../runtime/app/testing.ts';
import { assert, suite } from '../../support/suite.ts';
import { add, at, numbers, START_MS, SUM, TEN_SECONDS, timeAt, topicOf } from './support.ts';

const t = suite('scenario/streams/steps');
let topology: TestTopology;

async function run(...handlers: readonly PipelineDefinition[]): Promise<void> {
  topology = await testTopology({ handlers });
}

const valuesIn = (topic: string): readonly unknown[] => topology.events(topic).map(({ event }) => event.data);
const failures = (): readonly string[] =>
  topology.deadLetters().map(({ cause }) => cause.message.replace(/^.*?: /, ''));
const prices = topicOf<number | null>('prices');

t.after.each(() => topology?.close());

t("usage is kept so far, and billed when the month ends in the customer's time zone", async () => {
  const calls = topicOf<{ at: string; customer: string; zone: string; user: string; units: number }>('calls');
  const usage = definePipeline('usage', (from) =>
    from(calls, { time: (call) => call.at })
      .keyBy((call) => call.customer)
      .window({ months: { timezone: (call) => call.zone } }, { early: true })
      .aggregate({
        units: { by: 'sum', of: (call) => call.units },
        users: { by: 'distinct', of: (call) => call.user },
        most: { by: 'percentile', of: (call) => call.units, p: 100 },
      })
      .keep()
      .filter((month) => month.final)
      .map(({ key, end, units, users }) => [key, end, units, users])
      .to('bills', { type: 'bill' }),
  );
  await run(usage);
  const call = (when: string, user: string, units: number) => ({
    type: 'call',
    data: { at: when, customer: 'acme', zone: 'Asia/Tokyo', user, units },
  });
  await topology.publish(calls, [call('2023-11-03T00:00:00Z', 'ada', 2), call('2023-11-30T14:00:00Z', 'bob', 3)]);
  const soFar = await topology.stateOf(usage, 'acme');
  assert.equal([soFar?.units, soFar?.users, Math.round(soFar?.most ?? 0), soFar?.final], [5, 2, 3, false]);
  await topology.publish(calls, call('2023-11-30T16:00:00Z', 'ada', 7));
  assert.equal(valuesIn('bills'), [['acme', '2023-11-30T15:00:00.000Z', 5, 2]]);
  assert.is((await topology.stateOf(usage, 'acme'))?.units, 7);
});

t('a function that throws makes a dead letter with the name of its step, and leaves no trace', async () => {
  let isBroken = true;
  const lists = definePipeline('lists', (from) => {
    const seen = from(numbers).scan((list, value) => (list.push(value) > 0 ? list : list), [] as number[]);
    seen.to('early');
    return seen.map((list) => (isBroken && list.includes(2) ? assert.unreachable('no twos') : list.join())).to('late');
  });
  await run(lists);
  await topology.publish(numbers, [at(0, 'a', 1), at(1, 'a', 2), at(2, 'a', 3), at(3, 'b', 4)]);
  assert.equal(
    [valuesIn('early'), valuesIn('late')],
    [
      [[1], [1, 3], [4]],
      ['1', '1,3', '4'],
    ],
  );
  assert.equal(failures(), ['step map: no twos']);
  isBroken = false;
  await topology.redrive('lists');
  assert.is(valuesIn('late').at(-1), '1,3,2');
});

t('a result that fails is a dead letter by itself, and its redrive continues behind its step', async () => {
  let isBroken = true;
  const check = (sum: number) => (isBroken && sum === 3 ? assert.unreachable('three') : sum);
  const sums = definePipeline('sums', (from) =>
    from(numbers)
      .window(TEN_SECONDS)
      .aggregate(SUM)
      .scan((total, { sum }) => total + sum, 0)
      .map(check)
      .to('out'),
  );
  const other = definePipeline('other', (from) => from(numbers).to('copies'));
  await run(sums, other);
  await topology.publish(numbers, [at(0, 'a', 1), at(1, 'a', 2), at(2, 'b', 5), at(10, 'a', 10), at(20, 'a', 0)]);
  assert.equal([valuesIn('out'), failures()], [[5, 10], ['step map: three']]);
  isBroken = false;
  await topology.redrive('sums');
  assert.equal(
    [valuesIn('out'), valuesIn('copies')],
    [
      [5, 10, 13],
      [1, 2, 5, 10, 0],
    ],
  );
});

t('process gets values and timers in the order of time, a late value at once, and a failed timer again', async () => {
  let isBroken = true;
  const order = definePipeline('order', (from) =>
    from(numbers, { outOfOrderMs: 5000 })
      .process({
        handle: (value) => ({ emit: [`value ${value}`], timers: { [`t${value}`]: { afterMs: 2000, data: value } } }),
        onTimer: ({ data }) => (isBroken && data === 3 ? assert.unreachable('three') : { emit: [`timer ${data}`] }),
      })
      .to('out'),
  );
  await run(order);
  await topology.publish(numbers, [at(3, 'a', 3), at(1, 'a', 1), at(2, 'a', 2)]);
  assert.equal(valuesIn('out'), []);
  await topology.publish(numbers, [at(20, 'a', 20), at(0, 'a', 0)]);
  assert.equal(valuesIn('out'), ['value 1', 'value 2', 'timer 1', 'value 3', 'timer 2', 'value 0', 'timer 0']);
  isBroken = false;
  await topology.redrive('order');
  assert.is(valuesIn('out').at(-1), 'timer 3');
});

t('lookup gives a late value the row of its time, and a row may be in the future', async () => {
  const priced = definePipeline('priced', (from) =>
    from(numbers)
      .lookup(from(prices))
      .map(({ right }) => [right])
      .to('out'),
  );
  await run(priced);
  await topology.publish(prices, [at(1, 'a', 10), at(5, 'a', 50), at(8, 'a', null), at(1e7, 'a', 99)]);
  await topology.publish(numbers, [at(0, 'a', 0), at(5, 'a', 0), at(9, 'a', 0), at(2, 'a', 0)]);
  await topology.advanceTime('priced', timeAt(2e7));
  await topology.publish(numbers, at(20, 'b', 0));
  assert.equal(valuesIn('out'), [[null], [50], [null], [10], [null]]);
  assert.equal((await topology.statusOf('priced')).discarded ?? {}, {});
});

t('combineLatest emits each change, ignores an older value, and deletes a side with null', async () => {
  const both = definePipeline('both', (from) =>
    from(numbers)
      .combineLatest(from(prices))
      .map(({ left, right }) => [left, right])
      .to('out'),
  );
  await run(both);
  await topology.publish(numbers, at(1, 'a', 1));
  await topology.publish(prices, [at(2, 'a', 20), at(1, 'a', 10), at(3, 'a', null)]);
  assert.equal(valuesIn('out'), [
    [1, null],
    [1, 20],
    [1, null],
  ]);
});

t('for a day, no older value brings back a key that combineLatest has lost on both sides', async () => {
  const both = definePipeline('both', (from) =>
    from(numbers)
      .combineLatest(from(prices))
      .map(({ left, right }) => [left, right])
      .to('out'),
  );
  const clock = new VirtualClock(START_MS + 60_000);
  topology = await testTopology({ handlers: [both], clock });
  await topology.publish(prices, [at(5, 'a', null), at(3, 'a', 30), at(5, 'b', null), at(5, 'c', null)]);
  await topology.publish(numbers, at(6, 'a', 1));
  assert.equal(valuesIn('out').slice(2), [
    [null, null],
    [1, null],
  ]);
  await topology.publish(prices, at(6, 'c', 60));
  clock.set(clock.now() + 86_400_000);
  await topology.advance(2000);
  await topology.publish(prices, [at(3, 'a', 30), at(3, 'b', 31), at(3, 'c', 32)]);
  assert.equal(valuesIn('out').slice(5), [[null, 31]]);
});

t('keep has the value with the latest time, until its ttlMs is over in event time', async () => {
  const latest = definePipeline('latest', (from) => from(numbers).keep({ ttlMs: 10_000 }));
  await run(latest);
  await topology.publish(numbers, [at(5, 'a', 5), at(3, 'a', 3), at(14, 'b', 14)]);
  assert.is(await topology.stateOf(latest, 'a'), 5);
  await topology.publish(numbers, at(15, 'b', 15));
  const states = [];
  for await (const { key, state } of topology.states(latest)) states.push([key, state]);
  assert.equal(states, [['b', 15]]);
});

t('for a day, no older value brings back a key that null has deleted', async () => {
  const latest = definePipeline('latest', (from) => from(prices).keep());
  const clock = new VirtualClock(START_MS + 60_000);
  topology = await testTopology({ handlers: [latest], clock });
  await topology.publish(prices, [at(1, 'a', 1), at(5, 'a', null), at(2, 'a', null), at(3, 'a', 3)]);
  await topology.publish(prices, [at(5, 'b', null), at(6, 'b', 6), at(5, 'c', null), at(4, 'c', 4)]);
  const states = [];
  for await (const { key, state } of topology.states(latest)) states.push([key, state]);
  assert.equal(states, [['b', 6]]);
  clock.set(clock.now() + 86_400_000);
  await topology.advance(120_000);
  await topology.publish(prices, at(3, 'a', 3));
  assert.equal([await topology.stateOf(latest, 'a'), await topology.stateOf(latest, 'b'), failures()], [3, 6, []]);
});

t('keep follows the results of a state that has got a value out of order', async () => {
  const chains: Readonly<Record<string, (values: Stream<number>) => Stream<unknown>>> = {
    scan: (values) => values.scan(add, 0),
    early: (values) =>
      values
        .window(TEN_SECONDS, { early: true, lateMs: 60_000 })
        .aggregate(SUM)
        .map(({ sum }) => sum),
    process: (values) =>
      values.process<number, number>({
        handle: (value, { state = 0 }) => ({ state: state + value, emit: [state + value] }),
      }),
    combined: (values) =>
      values
        .filter((value) => value === 4)
        .combineLatest(values.scan(add, 0))
        .map(({ right }) => right),
  };
  await run(
    ...Object.entries(chains).map(([name, chain]) => definePipeline(name, (from) => chain(from(numbers)).keep())),
  );
  await topology.publish(numbers, [at(18, 'a', 4), at(12, 'a', 2), at(3, 'a', 1)]);
  const kept = await Promise.all(Object.keys(chains).map((name) => topology.stateOf(name, 'a')));
  assert.equal(kept, [7, 6, 7, 7]);
});

t('idleMs closes a window over windows, and late and early values go to the topic for discarded ones', async () => {
  const nested = definePipeline('nested', (from) =>
    from(numbers, { idleMs: 2000, aheadMs: 60_000, discarded: 'discarded' })
      .window(TEN_SECONDS)
      .aggregate(SUM)
      .window({ tumbling: { sizeMs: 20_000 } })
      .reduce((sums, { sum }) => sums.concat(sum), [] as number[])
      .map(({ value }, { time }) => [time - START_MS, value])
      .to('out'),
  );
  await run(nested);
  await topology.publish(numbers, [at(1, 'a', 1), at(12, 'a', 2), at(3, 'a', 30), at(90_000, 'a', 40)]);
  await topology.advance(12_000);
  assert.equal(valuesIn('out'), [[19_999, [1, 2]]]);
  const discarded = topology.events('discarded').map(({ event }) => [event.data, event.discardcause]);
  assert.equal(discarded, [
    [30, 'late'],
    [40, 'too-early'],
  ]);
});

t('many results at once arrive whole, through a later window', async () => {
  const many = definePipeline('many', (from) =>
    from(numbers)
      .window(TEN_SECONDS)
      .aggregate(SUM)
      .keyBy(() => 'all')
      .window(TEN_SECONDS)
      .aggregate({ keys: { by: 'count' } })
      .keep(),
  );
  await run(many);
  await topology.publish(numbers, [...Array.from({ length: 900 }, (_, key) => at(1, `k${key}`, 1)), at(10, 'a', 1)]);
  assert.is((await topology.stateOf(many, 'all'))?.keys, 900);
});

t('branches cannot change the values of each other, and their events have different ids', async () => {
  const boxes = topicOf<{ count: number }>('boxes');
  const branches = definePipeline('branches', (from) => {
    const all = from(boxes);
    all.map((box) => Object.assign(box, { count: 0 })).to('out');
    all.merge(all).to('out');
  });
  await run(branches);
  await topology.publish(boxes, { type: 'box', id: 'x', data: { count: 1 } });
  assert.equal(valuesIn('out'), [{ count: 0 }, { count: 1 }, { count: 1 }]);
  assert.is(new Set(topology.events('out').map(({ event }) => event.id)).size, 3);
});

/** As a program in JavaScript would call it. */
type Loose = {
  readonly [method in
    | 'map'
    | 'scan'
    | 'keyBy'
    | 'to'
    | 'keep'
    | 'window'
    | 'aggregate'
    | 'reduce'
    | 'join'
    | 'process']: (...args: unknown[]) => Loose;
};
const loosely = (build: (stream: Loose) => unknown) =>
  definePipeline('p', (from: From) => void build(from('in') as unknown as Loose));

const BAD_VALUES: readonly (readonly [RegExp, (stream: Loose) => Loose])[] = [
  [/^step map: .* promise.* handler/, (s) => s.map(() => Promise.reject(new Error('unheard')))],
  [/^step map: .* undefined/, (s) => s.map(() => undefined)],
  [/^step keyBy: .* found undefined/, (s) => s.keyBy(() => {})],
  [/^step scan: the total is a Set/, (s) => s.scan(() => new Set(), 0)],
  [/^step scan: the total\.at is a Date, which would not come back/, (s) => s.scan(() => ({ at: new Date(0) }), 0)],
  [
    /^step window: .*sum\.of is "1", not a number/,
    (s) => s.window(TEN_SECONDS).aggregate({ sum: { by: 'sum', of: String } }),
  ],
  [/^step process: .* found events/, (s) => s.process({ handle: () => ({ events: [] }) })],
  [/^step to: does not match .* topic numbers/, (s) => s.map(String).to(numbers)],
];

t('a wrong value fails its event, and says why', async () => {
  for (const [message, build] of BAD_VALUES) {
    await topology?.close();
    await run(loosely((stream) => build(stream).to('out')));
    await topology.publish('in', at(0, 'a', 1));
    assert.match(failures().join(), message);
  }
});

const BAD_DEFINITIONS: readonly (readonly [RegExp, (stream: Loose) => unknown])[] = [
  [/^pipeline p: map: .* async .* handler/, (s) => s.map(async () => 1).to('out')],
  [/values of step map go nowhere/, (s) => s.map(String)],
  [/only one keep/, (s) => s.keep().keep()],
  [/two steps have the name a/, (s) => s.scan(add, 0, { name: 'a' }).scan(add, 0, { name: 'a' }).keep()],
  [/scan: .*ttl/, (s) => s.scan(add, 0, { ttl: 5 }).keep()],
  [/join: .* pass from\(topic\)/, (s) => s.join(numbers, { withinMs: 1 }).keep()],
  [
    /window: .*sizeMs/,
    (s) =>
      s
        .window({ tumbling: { sizeMs: 0 } })
        .aggregate(SUM)
        .keep(),
  ],
  [
    /reduce needs a third argument/,
    (s) =>
      s
        .window({ session: { gapMs: 1 } })
        .reduce(add, 0)
        .keep(),
  ],
  [
    /early or amended results of step window /,
    (s) => s.window(TEN_SECONDS, { lateMs: 1 }).aggregate(SUM).window(TEN_SECONDS).aggregate(SUM).keep(),
  ],
];

t('a definition that cannot work is refused', () => {
  for (const [message, build] of BAD_DEFINITIONS) assert.throws(() => loosely(build), message);
});

t('an event expires only before its first step, so keep holds what the steps have counted', async () => {
  const totals = definePipeline('totals', (from) =>
    from(numbers, { outOfOrderMs: 5000, idleMs: 5000 })
      .process({ handle: (value) => ({ emit: [value] }) })
      .scan(add, 0)
      .keep(),
  );
  const clock = new VirtualClock(START_MS);
  topology = await testTopology({ handlers: [totals], clock });
  await topology.publish(numbers, [
    { ...at(0, 'a', 1), expiresat: timeAt(-1) },
    { ...at(0, 'a', 2), expiresat: timeAt(1) },
  ]);
  await topology.advance(60_000);
  assert.is(await topology.stateOf(totals, 'a'), 2);
});

t.run();
