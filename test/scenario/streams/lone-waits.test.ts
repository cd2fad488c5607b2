/** A value of `lookup` or `process` that meets an `UnavailableError` waits alone, and arrives once (E715). */

import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { UnavailableError } from '../../../core/hooks/index.ts';
import { definePipeline, type From, type Stream } from '../../../plugins/streams/index.ts';
import { type App, defineApp } from '../../../runtime/app/index.ts';
import { testTopology } from '../../../runtime/testing/test-topology.ts';
import { Prng } from '../../simulation/prng.ts';
import { eventually } from '../../support/eventually.ts';
import { assert, suite } from '../../support/suite.ts';
import { makeTemporaryDirectory } from '../../support/temporary-directory.ts';
import { unchecked } from '../../support/unchecked.ts';
import { at, numbers, SUM, TEN_SECONDS, timeAt, topicOf } from './support.ts';

const t = suite('scenario/streams/lone waits', { timeoutMs: 60_000 });
const directory = makeTemporaryDirectory('lone-waits');
const prices = topicOf<number>('prices');
let down: Set<string>;
let refusals: number;
let end: () => Promise<unknown>;

t.before.each(() => {
  [down, refusals] = [new Set(['cups']), 0];
});
t.after.each(async () => void (await end()));
t.after(() => directory.remove());

function ask<Value>(value: Value, { key }: { readonly key: string }): Value {
  if (!down.has(key)) return value;
  refusals += 1;
  throw new UnavailableError(`${key} is away`);
}

type Build = (from: From) => Stream<unknown>;

const WAITING = {
  lookup: (from) =>
    from(numbers)
      .lookup(from(prices))
      .map(({ left }) => left),
  process: (from) => from(numbers).process<null, number>({ handle: (value) => ({ emit: [value] }) }),
} satisfies Record<string, (from: From) => Stream<number>>;

async function begin(build: Build, handling: object = {}) {
  const definition = definePipeline('p', (from) => build(from).to('out'));
  const topics = { numbers: { partitions: 1 }, prices: { partitions: 1 }, out: {} };
  const topology = await testTopology(
    unchecked({ pipelines: [definition, { name: 'p', handling }], propagator: 'log', topics }),
  );
  end = () => topology.close();
  const out = () => topology.events('out').map(({ event }) => `${event.partitionkey} ${JSON.stringify(event.data)}`);
  const status = () => topology.status().pipelines.find(({ name }) => name === 'p');
  return { topology, out, status };
}

for (const [kind, waiting] of Object.entries(WAITING)) {
  t(`a value of ${kind} waits with its key's later values, also late ones, while other keys go on`, async () => {
    const { topology, out, status } = await begin((from) => waiting(from).map(ask));
    await topology.publish(numbers, [at(10, 'cups', 1), at(11, 'tea', 2), at(12, 'cups', 3), at(13, 'tea', 4)]);
    await topology.publish(numbers, [at(5, 'cups', 5), at(14, 'cups', 6)]);
    await topology.advance(60_000);
    assert.equal(out(), ['tea 2', 'tea 4']);
    assert.match(status()?.stall?.detail ?? '', 'cups is away');
    assert.is(status()?.stall?.cause, 'target-away');
    assert.ok(refusals > 2 && refusals < 20, `${refusals} tries`);
    down.clear();
    await topology.advance(60_000);
    assert.equal(out(), ['tea 2', 'tea 4', 'cups 1', 'cups 3', 'cups 5', 'cups 6']);
    assert.is(topology.events('out')[4]?.event.time, timeAt(5));
    assert.equal([status()?.stall, topology.deadLetters('p')], [null, []]);
  });

  t(`a late value with a Date overtakes no value of its key in ${kind}, and keeps its time and its Date`, async () => {
    const { topology, out } = await begin((from) => {
      const dated = from(numbers).map((value) => new Date(value));
      const dates =
        kind === 'lookup'
          ? dated.lookup(from(prices)).map(({ left }) => left)
          : dated.process<null, Date>({ handle: (date) => ({ emit: [date] }) });
      return dates.map(ask).map((date, { time }) => [date.getTime(), new Date(time).toISOString()]);
    });
    const values = [at(10, 'cups', 1), at(12, 'cups', 2), at(5, 'cups', 3), at(11, 'cups', 4)];
    for (const value of values) await topology.publish(numbers, value);
    down.clear();
    await topology.advance(60_000);
    assert.equal(
      out(),
      values.map(({ data, time }) => `cups ${JSON.stringify([data, time])}`),
    );
  });

  t(`a late value that has passed ${kind} overtakes no value of its key in a later step`, async () => {
    const { topology, out } = await begin((from) =>
      waiting(from)
        .process<null, number>({ name: 'later', handle: (value) => ({ emit: [value] }) })
        .map(ask),
    );
    await topology.publish(numbers, [at(10, 'cups', 1), at(12, 'cups', 2), at(5, 'cups', 3), at(11, 'cups', 4)]);
    down.clear();
    await topology.advance(60_000);
    assert.equal(out(), ['cups 1', 'cups 2', 'cups 3', 'cups 4']);
  });

  t(`no window behind ${kind} closes without a value that waits`, async () => {
    const { topology, out } = await begin((from) =>
      waiting(from)
        .map(ask)
        .window(TEN_SECONDS)
        .aggregate(SUM)
        .map(({ sum }) => sum),
    );
    await topology.publish(numbers, [at(1, 'cups', 1), at(2, 'tea', 2), at(25, 'tea', 3)]);
    assert.equal(out(), []);
    down.clear();
    await topology.advance(1000);
    assert.equal(out(), ['cups 1', 'tea 2']);
  });

  t(`all keys wait if keyBy follows ${kind}`, async () => {
    const { topology, out } = await begin((from) =>
      waiting(from)
        .map(ask)
        .keyBy(() => 'all'),
    );
    await topology.publish(numbers, [at(1, 'cups', 1), at(2, 'tea', 2)]);
    await topology.advance(5000);
    assert.equal(out(), []);
    down.clear();
    await topology.advance(60_000);
    assert.equal(out(), ['all 1', 'all 2']);
  });
}

for (const keys of [1, 1001])
  t(`the partition waits once 1,000 values of ${keys} keys do`, async () => {
    const { topology, out } = await begin((from) => WAITING.process(from).map(ask));
    const failing = Array.from({ length: 1001 }, (_, index) => at(index, `cups${index % keys}`, index));
    down = new Set(failing.map(({ partitionkey = '' }) => partitionkey));
    await topology.publish(numbers, [...failing.slice(0, 1000), at(999, 'tea', 1)]);
    await topology.publish(numbers, [...failing.slice(1000), at(1001, 'tea', 2)]);
    await topology.advance(1500);
    assert.equal(out(), ['tea 1']);
    down.clear();
    await topology.advance(60_000);
    assert.equal(out().sort(), [...failing.map((one) => `${one.partitionkey} ${one.data}`), 'tea 1', 'tea 2'].sort());
  });

t('a value is tried again after the delay of its pipeline, and not only with the next tick', async () => {
  const { topology, out } = await begin((from) => WAITING.process(from).map(ask), { retry: { delayMs: 20 } });
  await topology.publish(numbers, at(1, 'cups', 1));
  down.clear();
  await topology.advance(25);
  assert.equal(out(), ['cups 1']);
});

t('many keys take turns while their target is away, and all follow the first that gets through', async () => {
  const { topology, out } = await begin((from) => WAITING.lookup(from).map(ask), {
    retry: { delayMs: 100, maxDelayMs: 100 },
  });
  down = new Set(Array.from({ length: 100 }, (_, number) => `key-${number}`));
  await topology.publish(
    numbers,
    [...down].map((key) => at(1, key, 1)),
  );
  await topology.advance(2000);
  const before = refusals;
  await topology.advance(5000);
  assert.ok(refusals - before <= 100, `${refusals - before} tries in five seconds`);
  down.clear();
  await topology.advance(1000);
  assert.is(out().length, 100);
});

t('after unavailableMs, the values that wait fail', async () => {
  const { topology, out, status } = await begin((from) => WAITING.lookup(from).map(ask), {
    retry: { unavailableMs: 5000 },
  });
  await topology.publish(numbers, [at(1, 'cups', 1), at(2, 'cups', 2), at(3, 'tea', 3)]);
  await topology.advance(4900);
  assert.is(topology.deadLetters('p').length, 0);
  await topology.advance(200);
  assert.equal([out(), topology.deadLetters('p').length, status()?.stall], [['tea 3'], 2, null]);
});

t('with onPoison park, nothing passes the value', async () => {
  const { topology, out, status } = await begin((from) => WAITING.process(from).map(ask), { onPoison: 'park' });
  await topology.publish(numbers, at(1, 'cups', 1));
  await topology.advance(5000);
  assert.equal([out(), status()?.parked, refusals], [[], 1, 1]);
});

t('a value finds the row of its time, however far the other keys have come, and its misses do not count', async () => {
  const { topology, out, status } = await begin((from) =>
    from(numbers)
      .lookup(from(prices), { historyMs: 1000 })
      .map(({ right }, context) => ask(right, context)),
  );
  down.add('mugs');
  await topology.publish(prices, [at(0, 'cups', 7), at(5, 'cups', 8), at(0, 'tea', 4)]);
  await topology.publish(numbers, [at(1, 'cups', 1), at(2, 'mugs', 1), at(100, 'tea', 1), at(200, 'tea', 1)]);
  await topology.advance(5000);
  await topology.publish(prices, at(0, 'mugs', 9));
  down.clear();
  await topology.advance(60_000);
  assert.equal(out().sort(), ['cups 7', 'mugs 9', 'tea 4', 'tea 4']);
  assert.is(status()?.withoutRow ?? 0, 0);
});

t('each key of a process with timers gets what it gets without outages', async () => {
  const visits: Build = (from) =>
    from(numbers, { outOfOrderMs: 3000 }).process<number, string>({
      handle: (value, context) => ({
        state: (context.state ?? 0) + 1,
        timers: { quiet: { afterMs: 4000 } },
        emit: [`${ask(value, context)} after ${context.state}`],
      }),
      onTimer: (_, { state, time }) => ({ state: null, emit: [`${state} until ${time}`] }),
    });
  for (let seed = 1; seed <= 5; seed += 1) {
    const results: string[][] = [];
    for (const hasOutages of [false, true]) {
      const random = new Prng(seed);
      const { topology, out } = await begin(visits);
      for (let second = 0; second < 60; second += 1) {
        const away = ['a', 'b', 'c'].filter(() => random.chance(0.5));
        down = new Set(hasOutages ? away : []);
        await topology.publish(numbers, at(second - random.below(6), 'abcd'.charAt(random.below(4)), second));
        await topology.advance(random.below(500));
      }
      down.clear();
      await topology.advance(60_000);
      results.push(out().toSorted((one, other) => one.charCodeAt(0) - other.charCodeAt(0)));
      await end();
    }
    assert.equal(results[1], results[0], `seed ${seed}`);
  }
  assert.ok(refusals > 0);
});

const totals = definePipeline('totals', (from) =>
  WAITING.process(from)
    .map(ask)
    .scan((all, value) => [...all, value], [] as number[])
    .keep(),
);

async function startIn(folder: string): Promise<App> {
  const cwd = join(directory.path, folder);
  mkdirSync(cwd, { recursive: true });
  const pipelines = [{ name: 'totals', handling: { retry: { delayMs: 5, maxDelayMs: 20 } } }];
  const app = defineApp({ handlers: [totals], cwd, config: { pipelines }, log() {} });
  end = () => app.stop();
  await app.start();
  return app;
}

async function withWaitingCups(folder: string): Promise<App> {
  const app = await startIn(folder);
  await app.publish(numbers, [at(1, 'cups', 1), at(2, 'cups', 2), at(3, 'tea', 3)]);
  await eventually(async () => refusals > 0 && (await app.stateOf(totals, 'tea')));
  return app;
}

const CALLS = {
  catchUp: (app: App) => app.catchUp('totals'),
  advanceTime: (app: App) => app.advanceTime('totals', timeAt(100)),
};

for (const [name, call] of Object.entries(CALLS))
  t(`${name} waits for such a value, also after a restart`, async () => {
    await (await withWaitingCups(name)).stop();
    const app = await startIn(name);
    const totalAtTheEnd = call(app).then(() => app.stateOf(totals, 'cups'));
    const before = refusals;
    await eventually(() => refusals > before + 5);
    down.clear();
    assert.equal(await totalAtTheEnd, [1, 2]);
  });

t('a late value that is the first after a restart overtakes no value of its key', async () => {
  const first = await withWaitingCups('late');
  await first.pause('totals');
  await first.publish(numbers, at(0, 'cups', 4));
  await first.stop();
  down.clear();
  const app = await startIn('late');
  await app.resume('totals');
  await app.catchUp('totals');
  assert.equal(await app.stateOf(totals, 'cups'), [1, 2, 4]);
});

t('an erase of its key ends the wait', async () => {
  const app = await withWaitingCups('erase');
  await app.erase('cups');
  await app.catchUp('totals');
  await eventually(async () => (await app.status()).pipelines.pipelines[0]?.stall === null);
  down.clear();
  await app.publish(numbers, at(4, 'cups', 4));
  await app.catchUp('totals');
  assert.equal(await app.stateOf(totals, 'cups'), [4]);
});

t.run();
