/** No single value or burst of results jams a definition, and no result is lost to another with its id. */

import { definePlugin } from '../../../core/hooks/index.ts';
import { definePipeline, type Stream } from '../../../plugins/streams/index.ts';
import { type TestTopology, testTopology } from '../../../runtime/app/testing.ts';
import { assert, suite } from '../../support/suite.ts';
import { at, numbers, SUM, TEN_SECONDS } from './support.ts';

const t = suite('scenario/streams/stalls', { timeoutMs: 120_000 });
let topology: TestTopology;

async function run(chain: (values: Stream<number>) => Stream<unknown>): Promise<void> {
  topology = await testTopology({ handlers: [definePipeline('chain', (from) => chain(from(numbers)).to('out'))] });
}

const values = (): readonly unknown[] => topology.events('out').map(({ event }) => event.data);
const ids = (): ReadonlySet<string> => new Set(topology.events('out').map(({ event }) => event.id));
const failures = (): readonly string[] =>
  topology.deadLetters().map(({ cause }) => cause.message.replace(/^.*?: /, ''));
const sums = (stream: Stream<number>) =>
  stream
    .window(TEN_SECONDS)
    .aggregate(SUM)
    .map(({ sum }) => sum);
const manyKeys = Array.from({ length: 200 }, (_, key) => at(0, `k${key}`, 1));
const threeWindows = [at(0, 'a', 1), at(10, 'a', 2), at(20, 'a', 3), at(30, 'a', 4)];

t.after.each(() => topology?.close());

t('publish resolves once all values that an event has made due are handled', async () => {
  topology = await testTopology({
    handlers: [
      definePipeline('waits', (from) =>
        from(numbers, { outOfOrderMs: 1000 })
          .process({ handle: (value) => ({ emit: [value] }) })
          .to('out'),
      ),
    ],
  });
  await topology.publish(numbers, [...manyKeys, ...manyKeys, ...manyKeys, at(10, 'a', 2)]);
  assert.is(values().length, 600);
});

t('results wait their turn if together they emit more than a transaction takes', async () => {
  await run((stream) => sums(stream).flatMap((sum) => Array<number>(21).fill(sum)));
  await topology.publish(numbers, [...manyKeys, at(10, 'a', 2), at(20, 'a', 3)]);
  assert.equal([failures(), ids().size, values().indexOf(2)], [[], 201 * 21, 200 * 21]);
});

t('so do unmatched values', async () => {
  await run((stream) => {
    const nothing = stream.filter(() => false);
    return stream.join(nothing, { withinMs: 1000, unmatched: 'left' }).flatMap(() => Array<number>(21).fill(0));
  });
  await topology.publish(numbers, [...manyKeys, at(10, 'a', 2)]);
  assert.equal([failures(), ids().size], [[], 200 * 21]);
});

t('results wait their turn if together they store more than a transaction takes', async () => {
  await run((stream) =>
    sums(stream)
      .window({ hopping: { sizeMs: 210_000, everyMs: 10_000 } })
      .aggregate(SUM)
      .map(({ sum }) => sum),
  );
  await topology.publish(numbers, [...manyKeys, at(10, 'a', 2)]);
  assert.equal([failures(), values()], [[], manyKeys.map(() => 1)]);
});

t('a result that stores too much by itself is the dead letter', async () => {
  await run((stream) =>
    sums(stream)
      .flatMap((sum) => (sum === 1 ? Array.from({ length: 2100 }, (_, index) => index) : [sum]))
      .dedupe(),
  );
  await topology.publish(numbers, threeWindows);
  assert.equal(values(), [2, 3]);
  assert.match(failures().join(), /^RangeError: more than 4000 changes of the state at once$/);
});

t('a result that JSON cannot hold is the dead letter, also for a topic without a schema', async () => {
  await run((stream) => sums(stream).map((sum) => [{ sum: 1n }, Number.NaN][sum - 1] ?? sum));
  await topology.publish(numbers, threeWindows);
  assert.equal(values(), [3]);
  assert.equal(failures(), ['step to: data.sum: JSON cannot hold a bigint', 'step to: data: JSON cannot hold NaN']);
});

t('first values from a wrong clock make no later value late', async () => {
  const future = 1000 * 86_400;
  const limited = definePipeline('limited', (from) => sums(from(numbers, { aheadMs: 60_000 })).to('out'));
  topology = await testTopology({ handlers: [limited] });
  await topology.publish(numbers, [at(future, 'a', 7), at(future + 1, 'a', 8), ...threeWindows]);
  assert.equal(values(), [1, 2, 3]);
});

t('values that meet in one merge after another have different ids', async () => {
  await run((stream) =>
    stream
      .merge(stream.map(() => 2))
      .merge(stream.map(() => 3))
      .dedupe(),
  );
  await topology.publish(numbers, at(0, 'a', 1));
  assert.equal(values().toSorted(), [1, 2, 3]);
});

t('a timer that is set again for the same time has another id', async () => {
  await run((stream) =>
    stream.process({ handle: () => ({ timers: { now: { afterMs: 0 } } }), onTimer: () => ({ emit: [1] }) }),
  );
  await topology.publish(numbers, [at(0, 'a', 1), at(0, 'a', 2)]);
  assert.is(ids().size, 2);
});

t('timers that set each other for the same time end in a dead letter', async () => {
  await run((stream) =>
    stream.process<number, number>({
      handle: (value) => ({ state: value, timers: { ping: { afterMs: 0 } } }),
      onTimer: ({ name }, { state = 0 }) =>
        state === 0
          ? { emit: [0] }
          : { state: state - 1, timers: { [name === 'ping' ? 'pong' : 'ping']: { afterMs: 0 } } },
    }),
  );
  await topology.publish(numbers, [at(0, 'a', 1001), at(0, 'b', 600), at(0, 'b', 600), at(1, 'a', 1)]);
  assert.equal(values(), [0, 0, 0]);
  assert.match(failures().join(), /^step process: timer ping sets timer pong to no later time, as 1000 [^,]*$/);
});

t('a batch ends early if its outputs are large, so that a backlog of totals does not fill the heap', async () => {
  const sizes: number[] = [];
  const batches = definePlugin({
    name: 'batches',
    apply: ({ hooks }) => hooks.handled.tap((events) => void sizes.push(events.length)),
  });
  const totals = definePipeline('totals', (from) =>
    from(numbers)
      .scan((total, value) => ({ ...total, sum: total.sum + value }), { sum: 0, text: 'x'.repeat(500_000) })
      .to('out'),
  );
  topology = await testTopology({ handlers: [totals], plugins: [batches] });
  await topology.publish(
    numbers,
    Array.from({ length: 40 }, (_, second) => at(second, 'a', 1)),
  );
  assert.equal(
    values().map((total) => (total as { sum: number }).sum),
    Array.from({ length: 40 }, (_, count) => count + 1),
  );
  // The later ones may share a commit.
  assert.is(sizes[0], 17);
});

t.run();
