/** What a backfill refuses, and whether its advice works. */

import { definePipeline, type PipelineDefinition, type Stream } from '../../../plugins/streams/index.ts';
import type { Runtime } from '../../../runtime/app/index.ts';
import { startTestEnsemble, type TestTopology, testTopology, VirtualClock } from '../../../runtime/app/testing.ts';
import { grow } from '../../support/growth-results.ts';
import { assert, suite } from '../../support/suite.ts';
import { unchecked } from '../../support/unchecked.ts';
import { removeUpTo, Site, valuesOf } from './backfill-support.ts';
import { add, at, numbers, START_MS, SUM } from './support.ts';

const t = suite('scenario/streams/backfill-limits', { timeoutMs: 120_000 });
const site = new Site();
let kit: TestTopology;
let isOpen = false;
/** Stands for a deploy that corrects a function. */
let factor = 1;
let isBroken = false;

t.after.each(async () => {
  await Promise.all([isOpen && kit.close(), site.close()]);
  [isOpen, factor, isBroken] = [false, 1, false];
});
t.after(() => site.directory.remove());

const DAY_MS = 86_400_000;
const DAYS = { tumbling: { sizeMs: DAY_MS } };
const WEEK = { topics: { numbers: { partitions: 1, retentionMs: 7 * DAY_MS } } };
const scaled = (value: number): number => factor * value;
const defined = (build: (values: Stream<number>) => void) => definePipeline('p', (from) => void build(from(numbers)));
const totals = defined((values) => values.map(scaled).scan(add, 0).keep());

async function simulate(definition: PipelineDefinition, more: object = {}): Promise<void> {
  if (isOpen) await kit.close();
  const clock = new VirtualClock(START_MS + 60_000);
  kit = await testTopology(unchecked({ propagator: 'log', handlers: [definition], clock, ...more }));
  isOpen = true;
}

/** One event for each key, a minute into each day. */
async function live(days: number, keysOn = (_day: number) => ['a']): Promise<void> {
  for (let day = 0; day < days; day += 1) {
    if (day > 0) await kit.advance(DAY_MS);
    await kit.publish(
      numbers,
      keysOn(day).map((key) => at(day * 86_400 + 60, key, 1)),
    );
  }
}

async function refusalOf(backfill: Promise<unknown>): Promise<string> {
  const error = await backfill.then(
    () => null,
    (cause: unknown) => cause,
  );
  assert.instance(error, RangeError);
  return (error as RangeError).message;
}

t('it names what it cannot backfill, and refuses wrong options', async () => {
  await simulate(
    defined((values) => values.keep({ name: 'last' })),
    { pipelines: [{ name: 'plain', topic: 'in', handler() {} }] },
  );
  assert.match(await refusalOf(kit.backfill('plain')), 'it keeps no table');
  assert.match(await refusalOf(kit.backfill('p/lost')), 'no keep with the name lost. Choose one of: p/last');
  await refusalOf(kit.backfill('nobody'));
  await assert.rejects(kit.backfill('p', unchecked({ dryrun: true })), /backfill has no option "dryrun"/);
  await assert.rejects(kit.backfill('p', unchecked({ dryRun: 'no' })), /dryRun: expected true or false/);
  await assert.rejects(kit.backfill('p', unchecked({ from: 'start' })), /from: expected \{ timeMs \}/);
  await simulate(defined((values) => values.to('out')));
  assert.match(await refusalOf(kit.backfill('p')), 'it has no keep');
  await simulate(totals, { propagator: 'memory' });
  assert.match(await refusalOf(kit.backfill('p')), 'its events are not stored');
});

t('it is refused while a dead letter is open, and counts that event once after its redrive', async () => {
  const checked = (value: number) => (factor === 1 && value === 2 ? assert.unreachable('not yet') : value) as number;
  await simulate(defined((values) => values.map(checked).scan(add, 0).keep()));
  await kit.publish(numbers, [at(1, 'a', 1), at(2, 'a', 2)]);
  factor = 2;
  assert.match(await refusalOf(kit.backfill('p')), /open dead letters.*threadkeeper events dlq redrive p/);
  await kit.redrive('p');
  assert.equal([(await kit.backfill('p')).changed, await kit.stateOf('p', 'a')], [0, 3]);
});

/** The value 2 fails while `isBroken`. It is published during the backfill's first call. */
async function checkRefusedAtSwitch(cause: string, event: object, config: object = {}): Promise<Runtime> {
  let isSent = false;
  const call = async (value: number) => {
    if (factor === 1 || isSent) return value;
    isSent = true;
    await app.publish(numbers, [{ ...at(2, 'a', 2), ...event }]);
    await app.catchUp('p');
    return value;
  };
  const checked = (value: number) => (isBroken && value === 2 ? assert.unreachable('not yet') : value) as number;
  const definition = defined((values) => values.mapAsync(call).map(checked).map(scaled).scan(add, 0).keep());
  const app: Runtime = await site.deploy(definition, config);
  await app.publish(numbers, [at(1, 'a', 1)]);
  await app.catchUp('p');
  [factor, isBroken] = [10, true];
  assert.match(await refusalOf(app.backfill('p', { skipFailed: true })), cause);
  assert.ok(site.lines.some((line) => line.includes('nothing changed') && line.includes(cause)));
  assert.match(await refusalOf(app.backfill('p')), cause);
  assert.is(await app.stateOf('p', 'a'), 1);
  isBroken = false;
  return app;
}

async function checkCountedOnce(app: Runtime): Promise<void> {
  await app.catchUp('p');
  await app.backfill('p');
  assert.is(await app.stateOf('p', 'a'), 30);
}

t('it does not switch if a dead letter has come meanwhile, and works once that is discarded', async () => {
  const app = await checkRefusedAtSwitch('open dead letters', {});
  await app.pipelines.redrive({ pipeline: 'p', discards: true });
  await checkCountedOnce(app);
});

t('it does not switch if a delayed event has come meanwhile', async () => {
  await checkRefusedAtSwitch('delayed events', { notbefore: '2999-01-01T00:00:00Z' });
});

t('it does not switch if an event is parked meanwhile, and works once you have fixed what status names', async () => {
  const broker = await startTestEnsemble({ replicas: 1, topics: { seed: {} } });
  const on = (create: boolean) => ({
    propagator: { use: 'kafka', options: { brokers: broker.kafka.bootstrapServers, partitions: 1, create } },
    topics: {},
  });
  try {
    await site.deploy(totals, on(true));
    const parking = await checkRefusedAtSwitch('parked events', {}, on(false));
    const finding = (await parking.status()).findings?.find(({ code }) => code === 'letters-wait');
    assert.match(finding?.detail ?? '', 'topic p.dead-letters cannot be created');
    await checkCountedOnce(await site.deploy(totals, on(true)));
  } finally {
    await site.close();
    await broker.close();
  }
});

t('it is refused while an event is delayed, and counts it once afterwards', async () => {
  await simulate(totals);
  await kit.publish(numbers, [
    { ...at(1, 'a', 1), notbefore: new Date(START_MS + 120_000).toISOString() },
    at(2, 'a', 2),
  ]);
  assert.match(await refusalOf(kit.backfill('p')), 'delayed events');
  await kit.advance(61_000);
  factor = 10;
  await kit.backfill('p');
  assert.is(await kit.stateOf('p', 'a'), 30);
});

t('a paused definition is backfilled once it has no events left', async () => {
  await simulate(totals);
  await kit.pause('p');
  await kit.publish(numbers, [at(1, 'a', 1)]);
  assert.match(await refusalOf(kit.backfill('p')), 'resume it first');
  await kit.resume('p');
  await kit.pause('p');
  factor = 10;
  await kit.backfill('p');
  assert.is(await kit.stateOf('p', 'a'), 10);
});

const TIMED: Record<string, (values: Stream<number>) => Stream<unknown>> = {
  process: (values) => values.process({ handle: (value) => ({ emit: [value] }) }),
  join: (values) => values.join(values.map(scaled), { withinMs: 1000 }),
  window: (values) => values.window({ session: { gapMs: 1000 } }).aggregate(SUM),
};

for (const [name, step] of Object.entries(TIMED)) {
  t(`it is refused if its step ${name} writes to a topic, and works once the table has its own`, async () => {
    await simulate(
      defined((values) => {
        const results = step(values);
        results.to('out');
        results.keep({ name: 'shared' });
        step(values).keep({ name: 'own' });
      }),
    );
    assert.match(await refusalOf(kit.backfill('p/shared')), `step ${name} writes to topic out`);
    assert.equal((await kit.backfill('p/own')).tables, ['p/own']);
  });
}

t('a compacted input may fill a table or a group, but no total of its values', async () => {
  const definition = defined((values) => {
    values.map(scaled).scan(add, 0).keep({ name: 'totals' });
    values
      .map(scaled)
      .groupBy(() => 'all')
      .aggregate(SUM)
      .keep({ name: 'latest' });
  });
  await simulate(definition, { topics: { numbers: { cleanup: 'compact' } } });
  await kit.publish(numbers, [at(1, 'a', 1), at(2, 'a', 2), at(3, 'b', 4)]);
  assert.match(
    await refusalOf(kit.backfill('p/totals')),
    'topic numbers is or was compacted, so it lacks the earlier values that step scan',
  );
  factor = 10;
  await kit.backfill('p/latest');
  assert.equal(await kit.stateOf('p/latest', 'all'), { key: 'all', sum: 60 });
  await kit.reprocess('p');
  assert.equal(await valuesOf(kit, 'p/totals'), { a: 30, b: 40 });
});

t('it does not read across a growth, until the events from before that are gone', async () => {
  const app = await site.deploy(
    defined((values) => values.keep()),
    { topics: { numbers: { partitions: 1 } } },
  );
  await app.publish(numbers, [at(1, 'a', 1)]);
  await app.catchUp('p');
  await grow(app, 2, 'numbers');
  assert.match(await refusalOf(app.backfill('p')), /topic numbers has grown.*Wait until retention has removed/);
  await removeUpTo(app, [1]);
  await app.backfill('p');
  assert.is(await app.stateOf('p', 'a'), 1);
});

t(
  'with 7 days of input and 400 of history, it corrects the last days, and the others stay until they expire',
  async () => {
    const definition = defined((values) =>
      values
        .filter((_, { key, time }) => factor === 1 || key !== 'b' || time < START_MS + 397 * DAY_MS)
        .map(scaled)
        .window(DAYS)
        .aggregate(SUM)
        .map(({ sum }) => sum)
        .keep({ historyMs: 400 * DAY_MS }),
    );
    const historyOf = (key: string) => kit.historyOf<number>(unchecked(definition), key);
    await simulate(definition, WEEK);
    await live(400, (day) => (day === 0 ? ['a', 'b', 'old'] : ['a', 'b']));
    factor = 10;
    assert.match((await kit.backfill('p')).warnings.join(), 'topic numbers no longer has its first events');
    const kept = (await historyOf('a')).indexOf(10);
    assert.ok(kept >= 392 && kept <= 394, `${kept}`);
    const days = (corrected: number) => [...Array(kept).fill(1), ...Array(corrected).fill(10)];
    assert.equal(
      [await historyOf('a'), await historyOf('b'), await historyOf('old')],
      [days(399 - kept), days(397 - kept), [1]],
    );
    assert.equal(await valuesOf(kit, 'p'), { a: 10, b: 10, old: 1 });
    await kit.advanceTime('p', START_MS + 402 * DAY_MS);
    assert.equal([await historyOf('a'), await historyOf('old')], [days(400 - kept).slice(2), []]);
    await kit.advanceTime('p', START_MS + 900 * DAY_MS);
    assert.equal([await historyOf('a'), await historyOf('b')], [[], []]);
  },
);

t('with a partition that retention has emptied, its keys stay, and the others are corrected', async () => {
  await simulate(
    defined((values) => values.map(scaled).keep()),
    { topics: { numbers: { partitions: 2, retentionMs: 7 * DAY_MS } } },
  );
  await live(20, (day) => (day === 0 ? ['a', 'd'] : ['a']));
  factor = 10;
  await kit.backfill('p');
  assert.equal(await valuesOf(kit, 'p'), { a: 10, d: 1 });
});

t('a retention that was raised after it had emptied the input deletes no window', async () => {
  const definition = defined((values) =>
    values
      .window(DAYS)
      .aggregate(SUM)
      .keep({ historyMs: 400 * DAY_MS }),
  );
  const app = await site.deploy(definition, { topics: { numbers: { partitions: 1, retentionMs: 30 * DAY_MS } } });
  const daysAgo = (days: number) => ({ ...at(0, 'a', 1), time: new Date(Date.now() - days * DAY_MS).toISOString() });
  await app.publish(numbers, [daysAgo(3), daysAgo(0)]);
  await app.catchUp('p');
  await removeUpTo(app, [2]);
  await app.advanceTime('p', Date.now() + 2 * DAY_MS);
  await app.backfill('p', { from: { timeMs: Date.now() - 5 * DAY_MS } });
  assert.is((await app.historyOf('p', 'a')).length, 2);
});

t('it leaves room for a dedupe, whose first copy of a value may be gone', async () => {
  const keptWith = async (withinMs: number) => {
    factor = 1;
    const days = (values: Stream<number>) => values.dedupe({ withinMs }).map(scaled).window(DAYS).aggregate(SUM);
    await simulate(
      defined((values) => days(values).keep({ historyMs: 400 * DAY_MS })),
      WEEK,
    );
    await live(20);
    factor = 10;
    await kit.backfill('p');
    return (await kit.historyOf<{ sum: number }>(unchecked('p'), 'a')).findIndex(({ sum }) => sum === 10);
  };
  assert.is((await keptWith(2 * DAY_MS)) - (await keptWith(DAY_MS)), 1);
});

const OF_ANY_AGE: Record<string, (values: Stream<number>) => Stream<unknown>> = {
  scan: (values) => values.scan(add, 0),
  process: (values) => values.process({ handle: (value) => ({ emit: [value] }) }),
  groupBy: (values) => values.groupBy(() => 'all').aggregate(SUM),
  combineLatest: (values) => values.combineLatest(values.map(scaled)),
  window: (values) => values.window({ session: { gapMs: 1000 } }).aggregate(SUM),
  lookup: (values) => values.lookup(values.map(scaled)),
};

for (const [name, step] of Object.entries(OF_ANY_AGE)) {
  t(`with events gone, it is refused for an old step ${name}`, async () => {
    await simulate(
      defined((values) => step(values).keep()),
      WEEK,
    );
    await live(20);
    const cause = `the state of step ${name} has events that are gone`;
    assert.match(await refusalOf(kit.backfill('p')), cause);
    assert.match(await refusalOf(kit.backfill('p', { from: { timeMs: START_MS + 18 * DAY_MS } })), cause);
  });
}

t('with all events stored, the way out for a scan is to leave out from', async () => {
  await simulate(totals);
  await kit.publish(numbers, [at(1, 'a', 1)]);
  assert.match(await refusalOf(kit.backfill('p', { from: { timeMs: START_MS } })), 'so leave out from');
  factor = 10;
  await kit.backfill('p');
  assert.is(await kit.stateOf('p', 'a'), 10);
});

t('a window that still holds events that are gone needs a wait', async () => {
  await simulate(
    defined((values) => values.window({ months: {} }).aggregate(SUM).keep()),
    WEEK,
  );
  await live(20);
  assert.match(await refusalOf(kit.backfill('p')), 'Wait until the time of p has reached 2024-02-01T00:00:00.000Z');
  await kit.advance(14 * DAY_MS);
  await kit.advanceTime('p', Date.UTC(2024, 1, 1));
  const before = await kit.stateOf('p', 'a');
  assert.equal([(await kit.backfill('p')).changed, await kit.stateOf('p', 'a')], [0, before]);
});

t('the advice for a total works with a step that has no name, and its copy says that it is partial', async () => {
  const build = (hasCopy: boolean) =>
    defined((values) => {
      values.scan(add, 0).keep();
      if (hasCopy) values.scan(add, 0, { name: 'copy' }).keep({ name: 'left' });
    });
  const one = { topics: { numbers: { partitions: 1 } } };
  let app = await site.deploy(build(false), one);
  for (const value of [1, 2]) await app.publish(numbers, [at(value, 'a', value)]);
  await app.catchUp('p');
  await removeUpTo(app, [1]);
  assert.match(await refusalOf(app.backfill('p')), /keep this step, and deploy a copy.*its values are partial/);
  app = await site.deploy(build(true), one);
  await app.publish(numbers, [at(4, 'a', 4)]);
  await app.catchUp('p');
  const { tables, warnings } = await app.backfill('p');
  assert.equal([tables, await app.stateOf('p', 'a')], [['p/left'], 7]);
  assert.match(warnings.join(), /it leaves out p: the state of step scan.*step copy lacks the events that are gone/);
  for await (const entry of app.states('p/left'))
    assert.equal(entry, { key: 'a', state: 6, timers: [], partial: true });
});

t('it ends if retention removes events that it has yet to read', async () => {
  let removing: Promise<void> | undefined;
  const call = async (value: number) => {
    if (factor === 10) removing ??= removeUpTo(app, [9000]);
    await removing;
    return scaled(value);
  };
  const app: Runtime = await site.deploy(
    defined((values) => values.mapAsync(call, { concurrency: 500 }).keep()),
    {
      topics: { numbers: { partitions: 1 } },
    },
  );
  const padding = 'x'.repeat(500);
  for (let round = 0; round < 10; round += 1)
    await app.publish(numbers, Array(1000).fill({ ...at(1, 'a', 1), padding }));
  await app.catchUp('p');
  factor = 10;
  await assert.rejects(app.backfill('p'), /nothing changed: topic numbers has lost events that it had yet to read/);
  assert.is(await app.stateOf('p', 'a'), 1);
});

t.run();
