/** A backfill of unchanged code leaves a right table as it is, whatever has become of its inputs. */

import { writeFileSync } from 'node:fs';
import { SHARED } from '../../../core/events/operators/shared-entries.ts';
import { STEP_LIST_ENTRY } from '../../../core/events/operators/state-log.ts';
import { StateTable } from '../../../core/events/operators/state-table.ts';
import { propertiesOf } from '../../../core/kit/properties.ts';
import { ENTRIES } from '../../../plugins/streams/entries.ts';
import { definePipeline, type Stream } from '../../../plugins/streams/index.ts';
import type { Runtime } from '../../../runtime/app/index.ts';
import { testTopology } from '../../../runtime/app/testing.ts';
import { moduleUrl } from '../../../runtime/kit/own-files.ts';
import { OperatorRunner } from '../../../runtime/streams/operators/operator-runner.ts';
import { eventually } from '../../support/eventually.ts';
import { assert, suite } from '../../support/suite.ts';
import { unchecked } from '../../support/unchecked.ts';
import { Site, valuesOf } from './backfill-support.ts';
import { add, at, numbers, SUM, TEN_SECONDS } from './support.ts';

const t = suite('scenario/streams/backfill-proof', { timeoutMs: 120_000 });
const site = new Site();
/** Stands for a deploy that corrects a function. */
let factor = 1;
t.after.each(async () => {
  await site.close();
  factor = 1;
});
t.after(() => site.directory.remove());

const ONE = { topics: { numbers: { partitions: 1 } } };
const scaled = (value: number): number => factor * value;
const sums = (values: Stream<number>) =>
  values
    .map(scaled)
    .window(TEN_SECONDS)
    .aggregate(SUM)
    .map(({ sum }) => sum)
    .keep({ historyMs: 1e10 });
const sumsOf = (topic: string) => definePipeline('p', (from) => void sums(unchecked(from(topic))));
const historyOf = (app: Runtime) => app.historyOf<number>(unchecked('p'), 'a');

async function feed(app: Runtime, topic: string, ...events: ReturnType<typeof at<unknown>>[]): Promise<void> {
  for (const event of events) await app.publish(topic, [event]);
  await app.catchUp('p');
}

async function removeBefore(app: Runtime, offset: number): Promise<void> {
  await (await (await app.eventLog()).openTopic('numbers')).partition(0).removeBefore(offset);
}

t('after a change of the input, the windows of the earlier topic stay, and the later ones are corrected', async () => {
  await feed(await site.deploy(sumsOf('numbers')), 'numbers', at(1, 'a', 1), at(11, 'a', 2));
  const app = await site.deploy(sumsOf('later'), { topics: { later: { partitions: 2 } } });
  await feed(app, 'later', at(12, 'a', 4), at(21, 'a', 8), at(31, 'a', 0));
  factor = 10;
  assert.match((await app.backfill('p')).warnings.join(), 'it no longer reads topic numbers');
  assert.equal(await historyOf(app), [1, 6, 80]);
});

t('after a topic was created again, its earlier windows stay', async () => {
  await feed(await site.deploy(sumsOf('numbers')), 'numbers', at(1, 'a', 1), at(11, 'a', 2));
  const bare = await site.deploy(sumsOf('numbers'), { pipelines: [], topics: {} });
  await (await bare.eventLog()).deleteTopic('numbers');
  const app = await site.deploy(sumsOf('numbers'));
  await feed(app, 'numbers', at(21, 'a', 4), at(31, 'a', 0));
  factor = 10;
  assert.match((await app.backfill('p')).warnings.join(), 'topic numbers was created again');
  assert.equal(await historyOf(app), [1, 2, 40]);
});

t('with events gone, it fills the windows of an import, and no late record passes for a whole window', async () => {
  const app = await site.deploy(sumsOf('numbers'), ONE);
  await feed(app, 'numbers', at(101, 'a', 1), at(111, 'a', 2), at(102, 'a', 4), at(121, 'a', 8), at(131, 'a', 0));
  await feed(app, 'numbers', at(1, 'a', 16), at(11, 'a', 32));
  const [stays] = (await historyOf(app)).slice(-3);
  await removeBefore(app, 2);
  factor = 10;
  await app.backfill('p');
  assert.equal([await historyOf(app), await app.stateOf('p', 'a')], [[160, 320, stays, 2, 80], 80]);
});

t('a late value for a window that has stayed never replaces its result by a part of it', async () => {
  const app = await site.deploy(sumsOf('numbers'), ONE);
  await feed(app, 'numbers', at(1, 'a', 1), at(2, 'a', 2), at(11, 'a', 0), at(21, 'a', 0));
  await removeBefore(app, 1);
  await app.backfill('p');
  await feed(app, 'numbers', at(3, 'a', 4));
  assert.ok([3, 7].includes((await historyOf(app))[0] ?? 0));
});

t('from a compacted input, it deletes nothing and replaces no newer value', async () => {
  const definition = definePipeline('p', (from) => void from(numbers).map(scaled).keep());
  const topics = { numbers: { partitions: 1, cleanup: 'compact' } };
  const app = await site.deploy(definition, { topics });
  await feed(app, 'numbers', at(5, 'paid', 2), at(1, 'gone', 3), at(1, 'paid', 1), at(1, 'same', 4));
  // Compaction leaves a key's last event, which here is its older one.
  await removeBefore(app, 2);
  await app.setState('p', 'set', { state: 9 });
  factor = 10;
  assert.match((await app.backfill('p')).warnings.join(), 'nothing is deleted, and newer values stay');
  assert.equal(await valuesOf(app, 'p'), { gone: 3, paid: 2, same: 40, set: 9 });
});

const WITH_ROWS: Readonly<Record<string, (rows: Stream<number>) => Stream<number>>> = {
  groupBy: (rows) =>
    rows
      .groupBy((_, { key }) => key)
      .aggregate(SUM)
      .map(({ sum }) => sum),
  combineLatest: (rows) => rows.combineLatest(rows.map(() => 0)).map(({ left }) => left ?? 0),
};

for (const [step, withRows] of Object.entries(WITH_ROWS))
  t(`it leaves out a table whose ${step} has a newer row than compaction has left, and its advice works`, async () => {
    const definition = definePipeline('p', (from) => {
      withRows(from(numbers).map(scaled)).keep({ name: 'rows' });
      from(numbers).map(scaled).keep({ name: 'other' });
    });
    const propagator = { use: 'log', options: { segmentMs: 5000 } };
    const topics = { numbers: { partitions: 1, cleanup: 'compact', propagator } };
    const kit = await testTopology({ handlers: [definition], topics });
    const states = async () => [await kit.stateOf('p/rows', 'paid'), await kit.stateOf('p/rows', 'k0')];
    try {
      await kit.publish(numbers, [at(5, 'paid', 2), at(1, 'paid', 1)]);
      await kit.advance(60_000);
      // The key in question is on the second page of rows.
      await kit.publish(
        numbers,
        Array.from({ length: 300 }, (_, n) => at(6, `k${n}`, 3)),
      );
      await kit.advance(60_000);
      factor = 10;
      await assert.rejects(
        kit.backfill('p/rows'),
        new RegExp(`step ${step} has a newer value of key "paid".*Publish that`),
      );
      assert.match((await kit.backfill('p')).warnings.join(), 'it leaves out p/rows');
      assert.equal([await states(), await kit.stateOf('p/other', 'k0')], [[2, 3], 30]);
      await kit.publish(numbers, at(5, 'paid', 2));
      await kit.backfill('p');
      assert.equal(await states(), [20, 30]);
    } finally {
      await kit.close();
    }
  });

t('it also finds such a row in the table of a thread', async () => {
  const deploy = async (max: number) => {
    const file = `${site.directory.path}/rows-${max}.mjs`;
    writeFileSync(
      file,
      `import { definePipeline } from ${JSON.stringify(moduleUrl('../../../plugins/streams/index.ts', import.meta.url))};
      export default definePipeline('p', (from) => from('numbers').filter((value) => value < ${max}, { deletes: false })
        .groupBy(() => 'all').aggregate({ sum: { by: 'sum', of: Number } }).keep(), { threads: 1, file: import.meta.url });`,
    );
    return site.deploy((await import(file)).default, { topics: { numbers: { partitions: 1, cleanup: 'compact' } } });
  };
  const before = await deploy(9);
  await feed(before, 'numbers', at(1, 'a', 1), at(2, 'a', 5));
  assert.is((await before.backfill('p')).changed, 0);
  // The new filter hides the newer row from the backfill, as compaction would.
  await assert.rejects((await deploy(2)).backfill('p'), /step groupBy has a newer value of key "a"/);
});

t('a topic that was compacted once does not pass for a whole one', async () => {
  await feed(await site.deploy(sumsOf('numbers'), ONE), 'numbers', at(1, 'a', 1));
  let app = await site.deploy(sumsOf('numbers'), { topics: { numbers: { partitions: 1, cleanup: 'compact' } } });
  await feed(app, 'numbers', at(11, 'a', 2));
  await app.status();
  const client = await app.client();
  const noted = () => client.getData('/threadkeeper/pipelines/p/first-inputs').then(({ data }) => String(data), String);
  await eventually(async () => (await noted()).includes('"compacted":["numbers"]'));
  app = await site.deploy(sumsOf('numbers'), { topics: { numbers: { partitions: 1, cleanup: 'delete' } } });
  await assert.rejects(app.backfill('p'), /topic numbers is or was compacted/);
});

t('it uses the edit of a dead letter, and so do a later table and a reprocess', async () => {
  const checked = (value: number) => (value < 0 ? assert.unreachable('negative') : value) as number;
  const definition = definePipeline('p', (from) => {
    const values = from(numbers).map(checked);
    sums(values);
    values.scan(add, 0).keep({ name: 'totals' });
  });
  const app = await site.deploy(definition, ONE);
  await feed(app, 'numbers', at(1, 'a', 1), at(2, 'a', -2));
  const [letter] = await app.deadLetters('p');
  await app.pipelines.redrive({
    pipeline: 'p',
    limit: 1,
    edited: unchecked({ ...propertiesOf(letter?.event), data: 2 }),
  });
  await eventually(async () => (await app.stateOf('p/totals', 'a')) === 3);
  await feed(app, 'numbers', at(11, 'a', 4), at(21, 'a', 0));
  factor = 10;
  const { warnings, failed } = await app.backfill('p');
  assert.equal([await historyOf(app), await app.stateOf('p/totals', 'a'), failed, warnings], [[30, 40], 7, 0, []]);
  await app.reprocess('p');
  await app.catchUp('p');
  assert.equal([await app.stateOf('p/totals', 'a'), await app.deadLetters('p')], [7, []]);
  const withLater = definePipeline('p', (from) => {
    const values = from(numbers).map(checked);
    sums(values);
    values.scan(add, 0).keep({ name: 'totals' });
    values.scan(add, 0, { name: 'again' }).keep({ name: 'later' });
  });
  const later = await site.deploy(withLater, ONE);
  await later.catchUp('p');
  assert.equal([await later.stateOf('p/later', 'a'), await later.countStates('p/later', { by: 'partial' })], [7, {}]);
  await later.erase('a', { topics: [] });
  assert.is(String((await later.client().getData('/threadkeeper/pipelines/p/edits/0')).data), '[]');
});

t('it gives what the live stream would have given in the order of time, and so does countLate', async () => {
  const definition = definePipeline('p', (from) => {
    const usage = from(numbers).window(TEN_SECONDS).aggregate(SUM);
    usage
      .combineLatest(from('limits'))
      .flatMap(({ left, right }) => (left !== null && left.sum > Number(right) ? [1] : []))
      .scan(add, 0)
      .keep({ name: 'over' });
    from(numbers)
      .scan((all: number[], value) => [...all, value], [], { name: 'all' })
      .keep({ name: 'order' });
  });
  const app = await site.deploy(definition);
  await feed(app, 'limits', at(0, 'a', 100));
  await feed(app, 'numbers', at(11, 'a', 50), at(21, 'a', 1), at(31, 'a', 2));
  await feed(app, 'limits', at(32, 'a', 5));
  await feed(app, 'numbers', at(41, 'a', 3), at(1, 'a', 60));
  await app.backfill('p');
  assert.equal([await valuesOf(app, 'p/over'), await app.stateOf('p/order', 'a')], [{}, [60, 50, 1, 2, 3]]);
  await app.reprocess('p', { countLate: true });
  await app.catchUp('p');
  assert.equal([await valuesOf(app, 'p/over'), await app.stateOf('p/order', 'a')], [{}, [60, 50, 1, 2, 3]]);
});

async function emittedBy(app: Runtime): Promise<{ id: string; data?: unknown }[]> {
  const all = [];
  const { propagator } = app.pipelines.services.topics.named('out');
  for await (const events of propagator.scan(AbortSignal.timeout(60_000))) all.push(...events);
  return all;
}

t("a definition's first window emits nothing of its past", async () => {
  const stateless = definePipeline('p', (from) => void from(numbers).to('other'));
  await feed(await site.deploy(stateless, ONE), 'numbers', at(1, 'a', 1), at(11, 'a', 2), at(21, 'a', 4));
  const definition = definePipeline('p', (from) => {
    const results = from(numbers).window(TEN_SECONDS).aggregate(SUM);
    results.keep();
    results.map(({ sum }) => sum).to('out');
  });
  const app = await site.deploy(definition, ONE);
  await app.backfill('p');
  await feed(app, 'numbers', at(31, 'a', 0));
  assert.equal(
    (await emittedBy(app)).map(({ data }) => data),
    [4],
  );
});

t('the results after it repeat no earlier id', async () => {
  const definition = definePipeline('p', (from) => {
    const kept = from(numbers).flatMap((value) => (factor === 1 || value !== 1 ? [value] : []));
    const results = kept.window(TEN_SECONDS, { early: true }).aggregate(SUM);
    results.keep();
    results.to('out');
  });
  let app = await site.deploy(definition);
  await feed(app, 'numbers', at(1, 'a', 1), at(2, 'a', 2));
  factor = 10;
  await app.backfill('p');
  app = await site.deploy(definition);
  await feed(app, 'numbers', at(3, 'a', 4));
  assert.is(new Set((await emittedBy(app)).map(({ id }) => id)).size, 3);
});

t('a key that it deletes does not return with an older value', async () => {
  const definition = definePipeline(
    'p',
    (from) =>
      void from(numbers)
        .map((value) => (factor === 10 && value === 2 ? null : value))
        .keep(),
  );
  const app = await site.deploy(definition);
  await feed(app, 'numbers', at(5, 'a', 2));
  factor = 10;
  await app.backfill('p');
  await feed(app, 'numbers', at(1, 'a', 1));
  assert.equal(await valuesOf(app, 'p'), {});
});

t('it closes the dead letters of the values that it has counted, and status advises it only until then', async () => {
  const definition = definePipeline('p', (from) => {
    const sessions = from(numbers).window({ session: { gapMs: 1000 } });
    sessions.aggregate(SUM).keep({ historyMs: 1e10 });
  });
  const app = await site.deploy(definition, ONE);
  await feed(app, 'numbers', at(1, 'a', 1), at(11, 'a', 2), at(21, 'a', 0), at(1, 'a', 4), at(11, 'a', 8));
  const advice = async () => (await app.status()).findings?.map((finding) => finding.advice).join() ?? '';
  assert.match(await advice(), /events backfill p`\./);
  await app.backfill('p');
  assert.equal([await app.deadLetters('p'), await advice()], [[], '']);
  await feed(app, 'numbers', { ...at(22, 'a', 1), partitionkey: unchecked(undefined) }, at(31, 'a', 0));
  const keyless = await app.deadLetters('p');
  assert.is(keyless.length, 1);
  await app.backfill('p');
  assert.equal(await app.deadLetters('p'), keyless);
});

t('a dead letter stays if the result that lacks its value stays', async () => {
  const definition = definePipeline('p', (from) => {
    const results = from(numbers).window(TEN_SECONDS).aggregate(SUM);
    results.keep({ historyMs: 1e10 });
    results.to('out');
  });
  const app = await site.deploy(definition, ONE);
  await feed(app, 'numbers', at(1, 'a', 1), at(11, 'a', 2), at(21, 'a', 0), at(0, 'a', 4), at(12, 'a', 8));
  await removeBefore(app, 1);
  await app.backfill('p');
  assert.equal(
    (await app.deadLetters('p')).map(({ offset }) => offset),
    [3],
  );
});

t('a state that is too large ends it before its switch, with the name of its step', async () => {
  const definition = definePipeline('p', (from) =>
    from(numbers)
      .scan((_, value) => 'x'.repeat(factor * value), '')
      .map(({ length }) => length)
      .keep(),
  );
  const app = await site.deploy(definition);
  await feed(app, 'numbers', at(1, 'a', 1));
  factor = 20 << 20;
  await assert.rejects(app.backfill('p'), /nothing changed: the state of step scan for key "a" is too large/);
  assert.not((await app.status()).findings?.some(({ code }) => code === 'backfill-unfinished'));
});

t('a failure while the switch copies the state is taken back', async () => {
  const app = await site.deploy(sumsOf('numbers'), ONE);
  await feed(app, 'numbers', at(1, 'a', 1), at(11, 'a', 2));
  const { edit } = OperatorRunner.prototype;
  let edits = 0;
  // The first edit notes the switch, and the next two clear the steps' next generations.
  OperatorRunner.prototype.edit = function (...args) {
    return ++edits === 4 ? Promise.reject(new Error('no room')) : edit.apply(this, args);
  };
  factor = 10;
  const backfill = app.backfill('p').finally(() => Object.assign(OperatorRunner.prototype, { edit }));
  await assert.rejects(backfill, /nothing changed: no room/);
  await feed(app, 'numbers', at(21, 'a', 0));
  assert.equal([await historyOf(app), (await app.statusOf('p')).signs?.unfinishedBackfill], [[1, 2], undefined]);
});

t('an erase deletes a group that a crash in the switch has copied without its cursor', () => {
  const table = new StateTable();
  const [own, left] = [0, 1].map((generation) => `process:process:${generation}\0${SHARED}0`) as [string, string];
  table.put(STEP_LIST_ENTRY, { steps: [{ kind: 'process', name: 'process', generation: 0 }] });
  for (const name of [own, left]) table.put(name, { keys: ['secret'], members: [[1, 0]] });
  ENTRIES.splitEntry(left, table, new Set(['secret']));
  assert.equal(table.names('process'), [own]);
});

t.run();
