/** A backfill on the event log: what it covers and computes, its switch, and what ends it. */

import fs from 'node:fs';
import { definePipeline, type Stream } from '../../../plugins/streams/index.ts';
import type { Runtime } from '../../../runtime/app/index.ts';
import { eventually } from '../../support/eventually.ts';
import { assert, suite } from '../../support/suite.ts';
import { unchecked } from '../../support/unchecked.ts';
import { Service, Site, valuesOf } from './backfill-support.ts';
import { add, at, numbers, START_MS, SUM, TEN_SECONDS } from './support.ts';

const t = suite('scenario/streams/backfill', { timeoutMs: 120_000 });
const site = new Site();
t.after.each(() => site.close());
t.after(() => site.directory.remove());

const defined = (build: (values: Stream<number>) => void) => definePipeline('p', (from) => void build(from(numbers)));
const totals = (factor: number) => defined((values) => values.scan((sum, value) => sum + factor * value, 0).keep());
const sumsOf = (values: Stream<number>) =>
  values
    .window(TEN_SECONDS)
    .aggregate(SUM)
    .map(({ sum }) => sum);

async function feed(app: Runtime, ...events: ReturnType<typeof at<number>>[]): Promise<void> {
  await app.publish(numbers, events);
  await app.catchUp('p');
}

async function noticeOf(app: Runtime, code: string) {
  return (await app.status()).notices?.find((notice) => notice.code === code);
}

/** By topic: how many offsets it has. */
async function endsOf({ pipelines: { services } }: Runtime): Promise<Record<string, number>> {
  const stored = services.topics.all().filter(({ isStored }) => isStored);
  const ends = stored.map(async ({ name, propagator }) => [
    name,
    [...(await propagator.writtenEnds()).values()].reduce(add, 0),
  ]);
  return Object.fromEntries(await Promise.all(ends));
}

function scratchStores(): readonly string[] {
  return fs.readdirSync(site.dataDir, { recursive: true, encoding: 'utf8' }).filter((name) => /@9\d{6}$/.test(name));
}

t('it reports what it has read and changed, lasts through a restart, and leaves no files', async () => {
  const counting = (step: number) =>
    defined((values) => {
      values.scan(add, 0, { name: 'sum' }).keep({ name: 'sums' });
      values.scan((count) => count + step, 0, { name: 'count' }).keep({ name: 'counts' });
    });
  await feed(await site.deploy(counting(0)), at(1, 'a', 1), at(2, 'b', 2), at(3, 'a', 4));
  let app = await site.deploy(counting(1));
  await feed(app, at(4, 'a', 8));
  const reads = [{ topic: 'numbers', offsets: 4 }];
  assert.equal(await app.backfill('p/counts'), {
    pipeline: 'p',
    tables: ['p/counts'],
    steps: ['count'],
    calls: [],
    reads,
    changed: 2,
    failed: 0,
    warnings: [],
  });
  assert.equal(await valuesOf(app, 'p/counts'), { a: 3, b: 1 });
  app = await site.deploy(counting(1));
  await feed(app, at(5, 'b', 16));
  assert.equal(await valuesOf(app, 'p/counts'), { a: 3, b: 2 });
  assert.equal(await valuesOf(app, 'p/sums'), { a: 13, b: 18 });
  assert.equal(scratchStores(), []);
});

t('it covers the tables that share state with the named one, and leaves all others', async () => {
  const build = (factor: number) =>
    defined((values) => {
      const scaled = values.map((value) => factor * value);
      const [left, right] = [scaled.scan(add, 0, { name: 'left' }), scaled.scan(add, 0, { name: 'right' })];
      left.keep({ name: 'one' });
      left.combineLatest(right).keep({ name: 'both' });
      right.keep({ name: 'two' });
      scaled.scan(add, 0, { name: 'apart' }).keep({ name: 'other' });
    });
  await feed(await site.deploy(build(1)), at(1, 'a', 1));
  const app = await site.deploy(build(10));
  const preview = await app.backfill('p/one', { dryRun: true });
  assert.equal(
    [preview.tables, preview.steps],
    [
      ['p/one', 'p/both', 'p/two'],
      ['left', 'right', 'combineLatest'],
    ],
  );
  assert.is(await app.stateOf('p/one', 'a'), 1);
  await app.backfill('p/one');
  await feed(app, at(2, 'a', 2));
  const values = await Promise.all(['one', 'two', 'other'].map((table) => app.stateOf(`p/${table}`, 'a')));
  assert.equal(values, [30, 30, 21]);
});

t('it counts an import, emits nothing, leaves open windows open, and later outputs follow the new state', async () => {
  const definition = defined((values) => {
    const sums = sumsOf(values);
    sums.keep({ historyMs: 1e9 });
    sums.to('out');
  });
  const app = await site.deploy(definition);
  const emitted: unknown[] = [];
  app.events('out').subscribe(({ data }) => emitted.push(data));
  await feed(app, at(11, 'a', 1), at(25, 'a', 2));
  // It does not wait for the definition to handle these.
  await app.publish(numbers, [at(1, 'a', 4), at(12, 'a', 8)]);
  assert.is((await app.backfill(definition)).changed, 3);
  assert.equal(await app.historyOf(unchecked(definition), 'a'), [4, 9]);
  await feed(app, at(26, 'a', 16), at(13, 'a', 32), at(31, 'a', 0));
  await eventually(() => emitted.length === 2);
  assert.equal(emitted, [1, 18]);
  assert.equal(await app.historyOf(unchecked(definition), 'a'), [4, 9, 18]);
});

t('a definition that merges is computed from all the inputs of its branch', async () => {
  const build = (factor: number) =>
    definePipeline('p', (from) =>
      from(numbers)
        .lookup(from('rates'))
        .map(({ left, right }) => factor * left * Number(right))
        .keyBy(() => 'all')
        .scan(add, 0)
        .keep(),
    );
  let app = await site.deploy(build(1));
  await app.publish('rates', [at(0, 'a', 2), at(0, 'b', 3), at(2, 'a', 5)]);
  await feed(app, at(1, 'a', 1), at(3, 'b', 1), at(4, 'a', 1));
  app = await site.deploy(build(10));
  await app.backfill('p');
  await feed(app, at(5, 'b', 1));
  await app.advanceTime('p', START_MS + 9000);
  assert.is(await app.stateOf('p', 'all'), 130);
});

t('only differences are written, ranks do not decide, and what the new code does not produce is deleted', async () => {
  const build = (isWrong: boolean) =>
    definePipeline('p', (from) =>
      from(numbers, { time: (value, { time }) => (isWrong && value === 2 ? time + 3_600_000 : time) })
        .filter((value) => isWrong || value !== 3)
        .map((value) => (isWrong && value === 2 ? -2 : value))
        .keep(),
    );
  await feed(await site.deploy(build(true)), at(1, 'same', 1), at(2, 'ahead', 2), at(3, 'gone', 3));
  const app = await site.deploy(build(false));
  await app.setState('p', 'set', { state: 9 });
  const seen: string[] = [];
  app.stateOf$('p', 'same').subscribe((value) => seen.push(`same ${value}`));
  await eventually(() => seen.length === 1);
  assert.is((await app.backfill('p')).changed, 3);
  assert.equal(await valuesOf(app, 'p'), { ahead: 2, same: 1 });
  // The wrong rank is gone, and no mark of a deletion keeps an older value out.
  await feed(app, at(4, 'ahead', 4), at(0, 'gone', 5));
  assert.equal(await valuesOf(app, 'p'), { ahead: 4, gone: 5, same: 1 });
  assert.equal(seen, ['same 1']);
});

t('the stream runs between the pieces of its values, and no reader sees a key missing', async () => {
  const build = (factor: number) => defined((values) => values.scan((sum, value) => sum + factor * value, 0).keep());
  const keys = Array.from({ length: 12_000 }, (_, key) => `k${key}`);
  await feed(await site.deploy(build(1)), ...keys.map((key) => at(1, key, 1)));
  const app = await site.deploy(build(10));
  let [isDone, rounds, seenBetween] = [false, 0, 0];
  const backfill = app.backfill('p').finally(() => (isDone = true));
  for (; !isDone; rounds += 1) {
    await app.publish(numbers, at(2, 'live', 1));
    await eventually(async () => (await app.stateOf('p', 'live')) === 10 * (rounds + 1), { withinMs: 60_000 });
    const [first, last] = [await app.stateOf('p', 'k0'), await app.stateOf('p', 'k9999')];
    assert.ok(first !== undefined && last !== undefined, `in round ${rounds}, a key is missing`);
    seenBetween += Number(first !== last);
  }
  await backfill;
  assert.equal(await valuesOf(app, 'p'), { ...Object.fromEntries(keys.map((key) => [key, 10])), live: 10 * rounds });
  assert.ok(seenBetween > 0, `in ${rounds} rounds, no live event was handled between two pieces`);
});

t('a value whose rank alone was wrong gets the new rank, and its subscribers get nothing', async () => {
  const build = (shiftMs: number) =>
    definePipeline('p', (from) => from(numbers, { time: (_, { time }) => time + shiftMs }).keep());
  await feed(await site.deploy(build(3_600_000)), at(1, 'a', 1));
  const app = await site.deploy(build(0));
  const seen: unknown[] = [];
  app.states$('p').subscribe(({ state }) => seen.push(state));
  await eventually(() => seen.length === 1);
  assert.is((await app.backfill('p')).changed, 0);
  await feed(app, at(2, 'a', 2));
  await eventually(() => seen.includes(2));
  assert.equal(seen, [1, 2]);
});

t('if no value differs, no kept value is written, and the old entries of the steps are deleted', async () => {
  const app = await site.deploy(
    defined((values) => {
      values.scan(add, 0).keep({ name: 'totals' });
      sumsOf(values).keep({ name: 'sums', historyMs: 1e9 });
      values
        .window({ sliding: { sizeMs: 9000 } })
        .aggregate(SUM)
        .keep({ name: 'recent' });
      values
        .groupBy((value) => `${value % 3}`)
        .aggregate(SUM)
        .keep({ name: 'groups' });
    }),
  );
  await feed(app, ...Array.from({ length: 5000 }, (_, count) => at(count / 100, `key-${count % 2500}`, count)));
  const entriesOf = async () => (await app.statusOf('p')).steps?.map(({ state }) => state?.entries);
  const entries = await entriesOf();
  let written = 0;
  const { store } = app.pipelines.keys.statesOf('p');
  store.listen({ onRecord: () => (written += 1) });
  assert.is((await app.backfill('p')).changed, 0);
  assert.is(written, 0);
  await feed(app, at(49.99, 'key-2499', 0));
  await app.backfill('p');
  assert.equal((await entriesOf())?.[1], entries?.[1]);
  const live = new Set<string>();
  for await (const events of app.pipelines.services.topics
    .named('p.state')
    .propagator.scan(AbortSignal.timeout(60_000)))
    for (const { partitionkey = '', data } of events) live[data === undefined ? 'delete' : 'add'](partitionkey);
  const generations = new Set([...live].flatMap((name) => /"steps","\w+:[\w-]+:(\d+)/.exec(name)?.[1] ?? []));
  assert.equal([...generations], ['2']);
});

t('the first failure ends it with nothing changed, and skipFailed counts events and results', async () => {
  const fail = (bad: number) => (value: number) => {
    if (value === bad) throw new Error(`no ${bad}`);
    return value;
  };
  const build = (event: number, result: number) =>
    defined((values) =>
      sumsOf(values.map(fail(event)))
        .map(fail(result))
        .keep(),
    );
  await feed(
    await site.deploy(build(-1, -1)),
    at(1, 'a', 1),
    at(2, 'a', 2),
    at(3, 'a', 4),
    at(11, 'a', 8),
    at(21, 'a', 0),
  );
  const app = await site.deploy(build(2, 8));
  await assert.rejects(app.backfill('p'), /has ended with nothing changed: event \S+ has failed: .*no 2.*skipFailed/);
  assert.is(await app.stateOf('p', 'a'), 8);
  const { failed, warnings } = await app.backfill('p', { skipFailed: true });
  assert.equal([failed, await app.stateOf('p', 'a'), await app.deadLetters('p')], [2, 5, []]);
  assert.match(warnings.join(), 'no 2');
});

/** Starts a backfill, and holds it in its first call. */
async function startHeld(options: Parameters<Runtime['backfill']>[1] = {}) {
  await feed(await site.deploy(defined((values) => values.scan(add, 0).keep())), at(1, 'a', 1), at(2, 'b', 2));
  const service = new Service();
  const next = defined((values) =>
    values
      .mapAsync((value) => (value < 10 ? service.call(10 * value) : Promise.resolve(value)))
      .scan(add, 0)
      .keep(),
  );
  const app = await site.deploy(next);
  await feed(app, at(3, 'a', 100), at(3, 'b', 100));
  service.close();
  const ends = await endsOf(app);
  const backfill = app.backfill('p', options);
  backfill.catch(() => {});
  await eventually(() => service.waiting === 2);
  return { app, service, backfill, ends, next };
}

t('until its switch it writes to no topic, status shows it, and the definition runs on', async () => {
  const { app, service, backfill, ends } = await startHeld();
  assert.equal(await endsOf(app), ends);
  assert.equal((await noticeOf(app, 'backfilling'))?.progress, { done: 2, total: 4 });
  assert.equal((await app.backfill('p', { dryRun: true })).calls, ['mapAsync']);
  await assert.rejects(app.backfill('p'), /already has a backfill in progress/);
  await feed(app, at(4, 'a', 1000));
  assert.equal(await valuesOf(app, 'p'), { a: 1101, b: 102 });
  service.open();
  await backfill;
  assert.equal(await valuesOf(app, 'p'), { a: 1110, b: 120 });
  assert.is(await noticeOf(app, 'backfilling'), undefined);
});

t('an erase ends it at once, and its repeat does not bring the key back', async () => {
  const { app, service, backfill } = await startHeld();
  assert.is(scratchStores().length, 3);
  await app.erase(['a']);
  assert.equal(scratchStores(), []);
  await assert.rejects(backfill, /has ended with nothing changed: an erase has begun/);
  assert.equal(await valuesOf(app, 'p'), { b: 102 });
  service.open();
  await app.backfill('p');
  assert.equal(await valuesOf(app, 'p'), { b: 120 });
});

t('an abort ends it with the reason of its signal', async () => {
  const caller = new AbortController();
  const { app, backfill } = await startHeld({ signal: caller.signal });
  caller.abort(new Error('enough'));
  await assert.rejects(backfill, /^(Error: )?enough$/);
  assert.ok(site.lines.some((line) => line.includes('the backfill of p has ended with nothing changed: enough')));
  assert.equal([await valuesOf(app, 'p'), scratchStores()], [{ a: 101, b: 102 }, []]);
});

t('a stop does not wait for it', async () => {
  const { backfill, next } = await startHeld();
  const app = await site.deploy(next);
  await assert.rejects(backfill, /nothing changed: its process is stopping/);
  assert.equal([await valuesOf(app, 'p'), scratchStores()], [{ a: 101, b: 102 }, []]);
});

t('a reprocess ends it', async () => {
  const { app, backfill, service } = await startHeld();
  await app.reprocess('p');
  await assert.rejects(backfill, /nothing changed: a reprocess has begun/);
  service.open();
});

t('its calls stay within the concurrency, and a live call goes first', async () => {
  const started: number[] = [];
  const service = new Service();
  const call = (value: number) => {
    started.push(value);
    return service.call(value);
  };
  const app = await site.deploy(defined((values) => values.mapAsync(call, { concurrency: 1 }).scan(add, 0).keep()));
  await feed(app, at(1, 'a', 1), at(2, 'a', 2), at(3, 'a', 3));
  service.close();
  const backfill = app.backfill('p');
  await eventually(() => service.waiting === 1);
  await app.publish(numbers, [at(4, 'a', 4)]);
  await eventually(async () => (await app.statusOf('p')).steps?.[1]?.calls?.waiting === 1);
  assert.is(service.waiting, 1);
  service.open();
  await backfill;
  await app.catchUp('p');
  assert.equal(started.slice(3, 7), [1, 4, 2, 3]);
  assert.is(await app.stateOf('p', 'a'), 10);
});

t('if its switch is interrupted, a finding says so, and the next start finishes it', async () => {
  await feed(await site.deploy(totals(1)), at(1, 'a', 1), at(2, 'b', 2));
  let app = await site.deploy(totals(10));
  const { store } = app.pipelines.keys.statesOf('p');
  const { commit } = store.mirror;
  store.mirror.commit = () => Promise.reject(new Error('the disk has failed'));
  await assert.rejects(app.backfill('p'), /was interrupted in its switch, so repeat it/);
  store.mirror.commit = commit;
  assert.equal(await valuesOf(app, 'p'), { a: 1, b: 2 });
  const findingOf = async () => (await app.statusOf('p')).signs?.unfinishedBackfill;
  assert.equal(await findingOf(), ['p']);
  app = await site.deploy(totals(10));
  await eventually(() => site.lines.some((line) => line.includes('the backfill of p is done')));
  await feed(app, at(3, 'a', 4));
  assert.equal([await valuesOf(app, 'p'), await findingOf()], [{ a: 50, b: 20 }, undefined]);
});

t('a stop waits for a switch that has begun', async () => {
  const events = Array.from({ length: 5000 }, (_, count) => at(1, `key-${count}`, 1));
  await feed(await site.deploy(totals(1)), ...events);
  const first = await site.deploy(totals(10));
  let stopping: Promise<unknown> | undefined;
  first.pipelines.keys.statesOf('p').store.listen({ onRecord: () => (stopping ??= first.stop()) });
  assert.is((await first.backfill('p')).changed, 5000);
  await stopping;
  const app = await site.deploy(totals(10));
  await feed(app, ...events);
  assert.equal([...new Set(Object.values(await valuesOf(app, 'p')))], [20]);
  assert.not((await app.status()).findings?.some(({ code }) => code === 'backfill-unfinished'));
});

t('its state and its values spill to disk', async () => {
  process.env.TK_TEST_OPERATOR_CACHE_BYTES = '20000';
  try {
    const events = Array.from({ length: 6000 }, (_, count) => at(count / 100, `key-${count % 3000}`, 1));
    await feed(await site.deploy(totals(1)), ...events);
    const app = await site.deploy(totals(10));
    assert.is((await app.backfill('p')).changed, 3000);
    await feed(app, ...events.slice(3000));
    assert.equal([...new Set(Object.values(await valuesOf(app, 'p')))], [30]);
  } finally {
    delete process.env.TK_TEST_OPERATOR_CACHE_BYTES;
  }
});

t('the first table of a definition that had no state gets its windows', async () => {
  await feed(await site.deploy(defined((values) => values.to('out'))), at(1, 'a', 1), at(11, 'a', 2), at(21, 'a', 4));
  const app = await site.deploy(defined((values) => sumsOf(values).keep()));
  await app.backfill('p');
  await eventually(async () => (await app.stateOf('p', 'a')) === 2);
});

t.run();
