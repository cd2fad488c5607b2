/** The backfill that gives a table its past once a deploy has added it: what it writes, what it leaves alone, and when it waits. */

import { propertiesOf } from '../../../core/kit/properties.ts';
import { definePipeline, type Stream } from '../../../plugins/streams/index.ts';
import type { Runtime } from '../../../runtime/app/index.ts';
import { KeptRecords } from '../../../runtime/pipelines/keys/kept-records.ts';
import { eventually } from '../../support/eventually.ts';
import { assert, suite } from '../../support/suite.ts';
import { Site, valuesOf } from './backfill-support.ts';
import { add, at, numbers, SUM, TEN_SECONDS } from './support.ts';

const t = suite('scenario/streams/added-tables', { timeoutMs: 120_000 });
const site = new Site();
t.after.each(() => site.close());
t.after(() => site.directory.remove());

type Build = (values: Stream<number>) => unknown;

const ONE = { topics: { numbers: { partitions: 1 } } };
const defined = (...builds: readonly Build[]) =>
  definePipeline('p', (from) => {
    const values = from(numbers);
    for (const build of builds) build(values);
  });
const old: Build = (values) => values.scan(add, 0, { name: 'old-sum' }).keep({ name: 'old' });
const sums: Build = (values) => values.scan(add, 0, { name: 'sum' }).keep({ name: 'sums' });
/** The table of a `scan` itself refuses `setState`. */
const editable: Build = (values) =>
  values
    .scan(add, 0, { name: 'sum' })
    .flatMap((sum) => [sum])
    .keep({ name: 'sums' });
const copies: Build = (values) => values.to('out');
const tens: Build = (values) =>
  values
    .window(TEN_SECONDS, { name: 'ten', early: true })
    .aggregate(SUM)
    .map(({ sum }) => sum)
    .keep({ name: 'tens', historyMs: 86_400_000 });
const total: Build = (values) =>
  values
    .keyBy(() => 'all')
    .scan(add, 0, { name: 'whole' })
    .keep({ name: 'total' });

async function feed(app: Runtime, ...events: ReturnType<typeof at<number>>[]): Promise<Runtime> {
  if (events.length > 0) await app.publish(numbers, events);
  await app.catchUp('p');
  return app;
}

/** A partial value is a string. */
async function marked(app: Runtime, table: string): Promise<Record<string, unknown>> {
  const values: Record<string, unknown> = {};
  for await (const { key, state, partial } of app.states(`p/${table}`)) values[key] = partial ? `${state}?` : state;
  return values;
}

async function findingsOf(app: Runtime): Promise<string> {
  return ((await app.status()).findings ?? [])
    .map(({ code, detail, advice }) => `${code}: ${detail}. ${advice}`)
    .join();
}

async function countOf({ pipelines: { services } }: Runtime, topic: string): Promise<number> {
  let count = 0;
  for await (const events of services.topics.named(topic).propagator.scan(AbortSignal.timeout(60_000)))
    count += events.length;
  return count;
}

t('added tables get the past, while no older table or output changes, and no tap is called again', async () => {
  let [factor, taps] = [1, 0];
  const older: Build = (values) => {
    const scaled = values.scan((sum, value) => sum + factor * value, 0, { name: 'scaled' });
    scaled.keep({ name: 'old' });
    scaled.to('out');
  };
  const before = await feed(await site.deploy(defined(older)), at(1, 'a', 1), at(2, 'b', 2), at(11, 'a', 4));
  const emitted = await countOf(before, 'out');
  factor = 100;
  const tapped: Build = (values) => values.tap(() => void taps++).keep({ name: 'last' });
  let app = await feed(await site.deploy(defined(older, sums, tens, tapped)));
  assert.equal(
    [await marked(app, 'sums'), await marked(app, 'last')],
    [
      { a: 5, b: 2 },
      { a: 4, b: 2 },
    ],
  );
  assert.equal(await app.historyOf('p/tens', 'a'), [1, 4]);
  assert.equal([await marked(app, 'old'), await countOf(app, 'out'), taps], [{ a: 5, b: 2 }, emitted, 0]);
  assert.is((await app.status()).notices, undefined);
  site.lines.length = 0;
  app = await feed(await site.deploy(defined(older, sums, tens, tapped)), at(12, 'a', 8));
  assert.equal([await marked(app, 'sums'), await app.historyOf('p/tens', 'a')], [{ a: 13, b: 2 }, [1, 12]]);
  assert.not.match(site.lines.join('\n'), 'backfill');
});

t('a table behind an older step gets the past, and that step keeps its state', async () => {
  let factor = 1;
  const scaled = (values: Stream<number>) => values.scan((sum, value) => sum + factor * value, 0);
  await feed(await site.deploy(defined((values) => scaled(values).keep({ name: 'old' }))), at(1, 'a', 1));
  factor = 100;
  const both: Build = (values) => {
    const shared = scaled(values);
    shared.keep({ name: 'old' });
    shared.keep({ name: 'new' });
  };
  const app = await feed(await site.deploy(defined(both)));
  assert.equal([await marked(app, 'old'), await marked(app, 'new')], [{ a: 1 }, { a: 100 }]);
  await feed(app, at(2, 'a', 1));
  assert.equal(await marked(app, 'old'), { a: 101 });
});

for (const [name, rolledBack] of [
  ['other tables', [old]],
  ['no state at all', [copies]],
] as const)
  t(`a table gets the past after a version with ${name}, and again when it returns after a rollback`, async () => {
    await feed(await site.deploy(defined(...rolledBack)), at(1, 'a', 1), at(1, 'b', 1));
    let app = await feed(await site.deploy(defined(...rolledBack, sums)), at(2, 'a', 2));
    assert.equal(await marked(app, 'sums'), { a: 3, b: 1 });
    await feed(await site.deploy(defined(...rolledBack)), at(3, 'a', 4), at(3, 'b', 4));
    app = await feed(await site.deploy(defined(...rolledBack, sums)));
    assert.equal(await marked(app, 'sums'), { a: 7, b: 5 });
    await feed(app, at(4, 'a', 8));
    assert.equal(await marked(app, 'sums'), { a: 15, b: 5 });
  });

t('a table that returns keeps its imported values, and waits for the command', async () => {
  const before = await feed(await site.deploy(defined(old, editable)), at(1, 'a', 1));
  for await (const { state } of before.states('p/sums', { raw: true, prefix: 'a' }))
    await before.setState('p/sums', 'imported', { state }, { raw: true });
  await feed(await site.deploy(defined(old)), at(2, 'a', 2));
  const app = await feed(await site.deploy(defined(old, editable)));
  assert.is(await app.stateOf('p/sums', 'imported'), 1);
  assert.match(JSON.stringify((await app.status()).findings), 'you have imported values');
});

t('it starts without a call, also after a reload that begins to merge', async () => {
  const app = await feed(await site.deploy(defined(old)), at(1, 'a', 1), at(2, 'b', 2), at(3, 'c', 4));
  await site.reload(defined(old, total));
  await eventually(async () => (await marked(app, 'total')).all === 7, { withinMs: 30_000 });
});

t('behind mapAsync it waits for the command, while the table is partial and another one is filled', async () => {
  let calls = 0;
  const called = definePipeline('p', (from) => {
    for (const build of [old, sums]) build(from(numbers));
    const results = from(numbers).mapAsync(async (value) => ++calls && value);
    results.scan(add, 0, { name: 'called-sum' }).keep({ name: 'called' });
  });
  await feed(await site.deploy(defined(old)), at(1, 'a', 1));
  await feed(await site.deploy(called), at(2, 'a', 2));
  const app = await feed(await site.deploy(called));
  assert.equal([await marked(app, 'called'), await marked(app, 'sums'), calls], [{ a: '2?' }, { a: 3 }, 1]);
  assert.match(await findingsOf(app), /^lacks-past: p\/called .* step mapAsync again .* events backfill p\/called`/);
  await app.backfill('p/called');
  await feed(app);
  assert.equal([await marked(app, 'called'), await findingsOf(app)], [{ a: 3 }, '']);
});

t('a table that returns and has to wait marks its old values and windows, until the command', async () => {
  const called = definePipeline('p', (from) => {
    old(from(numbers));
    const results = from(numbers).mapAsync(async (value) => value);
    results.keep({ name: 'last' });
    results.window(TEN_SECONDS, { name: 'ten' }).aggregate(SUM).keep({ name: 'tens', historyMs: 86_400_000 });
  });
  const keys = Array.from({ length: 700 }, (_, key) => `k${key}`);
  await feed(await site.deploy(called, ONE), ...keys.map((key) => at(1, key, 1)), at(21, 'clock', 0));
  await feed(await site.deploy(defined(old), ONE), at(22, 'k0', 2));
  const app = await feed(await site.deploy(called, ONE));
  const marksOf = async () => [
    await app.countStates('p/last', { by: 'partial' }),
    (await app.historyOf('p/tens', 'k699')).map((result) => propertiesOf(result).partial),
  ];
  assert.equal(await marksOf(), [{ true: 701 }, [true]]);
  await app.backfill('p');
  assert.equal([await marksOf(), await app.stateOf('p/last', 'k0')], [[{}, [undefined]], 2]);
});

t('it brings back no erased key, also if the erase has left its events', async () => {
  const before = await feed(await site.deploy(defined(old)), at(1, 'a', 1), at(2, 'b', 2));
  await before.erase('b');
  const byValue: Build = (values) => values.keyBy((value) => (value === 1 ? 'b' : 'c')).keep({ name: 'by-value' });
  const app = await feed(await site.deploy(defined(old, sums, byValue)));
  assert.equal([await marked(app, 'sums'), await marked(app, 'by-value')], [{ a: 1 }, {}]);
  assert.is(await findingsOf(app), '');
});

t('it waits while its pipeline is paused, and covers an older table that its new step feeds', async () => {
  let app = await feed(await site.deploy(defined(old)), at(1, 'a', 1));
  const shared: Build = (values) => {
    const renamed = values.scan(add, 0, { name: 'renamed' });
    renamed.keep({ name: 'old' });
    renamed.keep({ name: 'new' });
  };
  await app.pause('p');
  app = await feed(await site.deploy(defined(shared, sums)));
  assert.match(await findingsOf(app), 'its pipeline is paused');
  await app.resume('p');
  await feed(app, at(2, 'a', 2));
  assert.equal([await marked(app, 'old'), await marked(app, 'sums')], [{ a: 3 }, { a: 3 }]);
  assert.equal([await marked(app, 'new'), await findingsOf(app)], [{ a: 3 }, '']);
});

t('an open dead letter does not hinder it, and its redrive counts once', async () => {
  let isBroken = true;
  const picky: Build = (values) =>
    old(values.map((value) => (isBroken && value === 2 ? assert.unreachable('broken') : value) as number));
  await feed(await site.deploy(defined(picky)), at(1, 'a', 1), at(2, 'a', 2), at(3, 'a', 4));
  const app = await feed(await site.deploy(defined(picky, sums)));
  assert.equal(await marked(app, 'sums'), { a: 5 });
  isBroken = false;
  await app.redrive('p');
  await feed(app);
  assert.equal([await marked(app, 'sums'), await marked(app, 'old')], [{ a: 7 }, { a: 7 }]);
});

t("the redrive of an older step's result counts once in an added total", async () => {
  let isBroken = true;
  const picky = ({ sum }: { sum: number }) => (isBroken && sum === 2 ? assert.unreachable('broken') : sum) as number;
  const windowed =
    (...more: readonly Build[]): Build =>
    (values) => {
      const results = values.window(TEN_SECONDS).aggregate(SUM);
      old(results.map(picky));
      for (const build of more) build(results.map(({ sum }) => sum));
    };
  const before = await feed(await site.deploy(defined(windowed()), ONE), at(1, 'a', 1));
  // From here on, the ids of the results have a suffix.
  await before.backfill('p');
  await feed(before, at(11, 'a', 2), at(21, 'a', 4), at(31, 'a', 0));
  const app = await feed(await site.deploy(defined(windowed(sums)), ONE));
  isBroken = false;
  await app.redrive('p');
  await feed(app);
  assert.equal([await marked(app, 'sums'), await marked(app, 'old')], [{ a: 7 }, { a: 7 }]);
});

t('events that fail only in its backfill leave its values partial, until a backfill has counted them', async () => {
  let isBroken = true;
  const picky: Build = (values) => {
    const checked = values.map((value) => (isBroken && value === 2 ? assert.unreachable('broken') : value) as number);
    for (const build of [sums, tens]) build(checked);
    checked.keep({ name: 'last' });
  };
  await feed(await site.deploy(defined(old), ONE), at(1, 'a', 1), at(2, 'a', 2), at(3, 'b', 4));
  const app = await feed(await site.deploy(defined(old, picky), ONE));
  const all = () => Promise.all(['sums', 'tens', 'last'].map((table) => marked(app, table)));
  assert.equal(await all(), Array(3).fill({ a: '1?', b: '4?' }));
  assert.match(site.lines.join('\n'), /broken\. So its values are partial\. .* events backfill p\/sums/);
  await feed(app, at(4, 'a', 8));
  assert.equal(
    (await all()).map(({ a }) => a),
    ['9?', '9?', 8],
  );
  isBroken = false;
  await app.backfill('p');
  assert.equal(
    (await all()).map(({ a }) => a),
    [11, 11, 8],
  );
});

t('an event whose dead letter you have discarded makes no value partial', async () => {
  const checked =
    (...builds: readonly Build[]): Build =>
    (values) => {
      const valid = values.map((value) => (value === 2 ? assert.unreachable('broken') : value) as number);
      for (const build of builds) build(valid);
    };
  const before = await feed(await site.deploy(defined(checked(old))), at(1, 'a', 1), at(2, 'a', 2), at(3, 'a', 4));
  await before.pipelines.redrive({ pipeline: 'p', discards: true });
  assert.equal(await marked(await feed(await site.deploy(defined(checked(old, sums)))), 'sums'), { a: 5 });
});

t('a table that returns is partial before its backfill has run', async () => {
  await feed(await site.deploy(defined(old, sums)), at(1, 'a', 1), at(1, 'b', 1));
  await (await feed(await site.deploy(defined(old)), at(2, 'a', 2))).pause('p');
  const app = await feed(await site.deploy(defined(old, sums)));
  assert.equal(await marked(app, 'sums'), { a: '1?', b: '1?' });
  await app.resume('p');
  assert.equal(await marked(await feed(app), 'sums'), { a: 3, b: 1 });
});

t('it leaves a value from setState, and deletes one that only the partial state has given', async () => {
  await feed(await site.deploy(defined(old), ONE), at(1, 'a', 10), at(1, 'b', 1));
  const small: Build = (values) =>
    values
      .scan(add, 0, { name: 'small-sum' })
      .flatMap((sum) => (sum < 5 ? [sum] : []))
      .keep({ name: 'small' });
  const waiting = definePipeline('p', (from) => {
    old(from(numbers));
    small(from(numbers).mapAsync(async (value) => value));
  });
  let app = await feed(await site.deploy(waiting, ONE), at(2, 'a', 1));
  await app.setState('p/small', 'b', { state: 99 });
  assert.equal(await marked(app, 'small'), { a: '1?', b: 99 });
  app = await feed(await site.deploy(defined(old, small), ONE));
  assert.equal(await marked(app, 'small'), { b: 99 });
});

for (const [what, state, raw, expected, finding] of [
  ['a value that you set', 99, false, 99, /^$/],
  ['a key that you delete', null, false, undefined, /you have deleted a key/],
  ['a value that you import', { value: 99, rankMs: 0 }, true, 99, /you have imported values/],
] as const)
  t(`${what} stays, also if the backfill has already compared its key`, async () => {
    const before = await feed(await site.deploy(defined(old)), at(1, 'a', 1), at(1, 'b', 2));
    const { replace } = KeptRecords.prototype;
    KeptRecords.prototype.replace = async function (...call) {
      KeptRecords.prototype.replace = replace;
      await before.setState('p/sums', 'a', { state }, { raw });
      return await replace.apply(this, call);
    };
    try {
      await site.reload(defined(old, editable));
      await feed(before);
    } finally {
      KeptRecords.prototype.replace = replace;
    }
    assert.is(await before.stateOf('p/sums', 'a'), expected);
    assert.match(await findingsOf(before), finding);
    await before.backfill('p/sums');
    assert.equal(await marked(before, 'sums'), { a: 1, b: 2 });
  });

t('live events count once while it writes many keys in pieces, and are handled in between', async () => {
  const keys = Array.from({ length: 12_000 }, (_, key) => `k${key}`);
  await feed(await site.deploy(defined(old)), ...keys.map((key) => at(1, key, 1)));
  const app = await site.deploy(defined(old, sums));
  let [isFilled, rounds, seenBetween] = [false, 0, 0];
  const filling = app.catchUp('p').finally(() => (isFilled = true));
  for (; !isFilled; rounds += 1) {
    await app.publish(numbers, [at(2, 'k0', 1), at(2, 'k9999', 1), at(2, `new${rounds}`, 1)]);
    await eventually(async () => (await app.stateOf('p/old', 'k0')) === rounds + 2, { withinMs: 60_000 });
    // The first and the last key that get no live event.
    const [first, last] = [await app.stateOf('p/sums', 'k1'), await app.stateOf('p/sums', 'k9998')];
    seenBetween += Number(first === 1 && last === undefined);
  }
  await filling;
  await feed(app, at(3, 'k1', 1));
  assert.equal(await marked(app, 'sums'), await valuesOf(app, 'p/old'));
  assert.ok(seenBetween > 0, `in ${rounds} rounds, no live event was handled between two pieces`);
});

t.run();
