/** The mark of a value that may lack events: where it is stored and shown, which values inherit it, and what ends it. */

import type { StateUpdate } from '../../../core/events/state/state-updates.ts';
import { definePipeline } from '../../../plugins/streams/index.ts';
import type { Runtime } from '../../../runtime/app/index.ts';
import { eventually } from '../../support/eventually.ts';
import { assert, suite } from '../../support/suite.ts';
import { unchecked } from '../../support/unchecked.ts';
import { afterCall, Site } from './backfill-support.ts';
import { add, at, numbers, SUM, TEN_SECONDS } from './support.ts';

const t = suite('scenario/streams/partial', { timeoutMs: 120_000 });
const site = new Site();
t.after.each(() => site.close());
t.after(() => site.directory.remove());

const COUNT = { n: { by: 'count' } } as const;
const BOTH = { ...COUNT, ...SUM };
const ONE = { topics: { numbers: { partitions: 1 } } };
const historyMs = 86_400_000;

function tables(rules: object) {
  return definePipeline('p', (from) => {
    const results = afterCall(from(numbers))
      .window(TEN_SECONDS, { name: 'ten' })
      .aggregate(unchecked<typeof BOTH>(rules));
    const sums = results.map(({ sum }) => sum ?? 0);
    results.keep({ name: 'results', historyMs });
    sums.keep({ name: 'sums', historyMs });
    sums.scan(add, 0).keep({ name: 'totals' });
    const twenty = sums.window({ tumbling: { sizeMs: 20_000 } }, { name: 'twenty', early: true });
    twenty.aggregate(SUM).keep({ name: 'larger', historyMs });
  });
}

async function feed(app: Runtime, ...events: ReturnType<typeof at<number>>[]): Promise<void> {
  await app.publish(numbers, events);
  await app.catchUp('p');
}

async function listed(app: Runtime, table: string, where = {}): Promise<readonly string[]> {
  const lines = [];
  for await (const { key, state, partial } of app.states(`p/${table}`, { where }))
    lines.push(`${key} ${JSON.stringify(state)}${partial ? ' partial' : ''}`);
  return lines;
}

/** As the command line and the page get it. */
async function historyIn(app: Runtime, table: string): Promise<readonly string[]> {
  const request = { pipeline: `p/${table}`, key: 'a', after: undefined, limit: 10 };
  const { entries } = await app.pipelines.keys.historyOf(request);
  return entries.map(({ value, partial }) => `${value}${partial ? ' partial' : ''}`);
}

/** The sum is added in the middle of the first window, which then closes. */
async function afterHalfASum(): Promise<Runtime> {
  await feed(await site.deploy(tables(COUNT), ONE), at(1, 'a', 1), at(2, 'b', 0));
  const app = await site.deploy(tables(BOTH), ONE);
  await feed(app, at(3, 'a', 2), at(11, 'a', 4));
  return app;
}

t(
  'a sum that was added in the middle of a window is partial in the table and its history, until a backfill',
  async () => {
    let app = await afterHalfASum();
    assert.equal(await listed(app, 'sums'), ['a 2 partial', 'b 0 partial']);
    await feed(app, at(21, 'a', 8));
    app = await site.deploy(tables(BOTH), ONE);
    assert.equal(await listed(app, 'sums'), ['a 4', 'b 0 partial']);
    assert.equal(await listed(app, 'sums', { partial: true }), ['b 0 partial']);
    assert.equal(await historyIn(app, 'sums'), ['2 partial', '4']);
    assert.equal(await app.historyOf('p/sums', 'a'), [2, 4]);
    const fields = async () =>
      (await app.historyOf<{ sum: number; partial?: true }>('p/results', 'a')).map(({ sum, partial }) => [
        sum,
        partial,
      ]);
    assert.equal(await fields(), [
      [2, true],
      [4, undefined],
    ]);

    const updates: StateUpdate[] = [];
    await new Promise<void>((onCaughtUp) =>
      app.states$('p/sums', { prefix: 'b', onCaughtUp }).subscribe((one) => updates.push(one)),
    );
    await app.backfill('p');
    assert.equal(await historyIn(app, 'sums'), ['3', '4']);
    assert.equal((await fields())[0], [3, undefined]);
    // The value was right all along, so only its mark changes.
    await eventually(() => updates.length === 2);
    assert.equal(updates, [
      { key: 'b', state: 0, partial: true },
      { key: 'b', state: 0 },
    ]);
  },
);

t('a total of partial values stays partial, and so does only the larger window that has one', async () => {
  const app = await afterHalfASum();
  await feed(app, at(21, 'a', 8), at(31, 'a', 16));
  const larger = async () =>
    (await app.historyOf<{ sum: number; partial?: true }>('p/larger', 'a')).map(
      ({ sum, partial }) => `${sum} ${partial}`,
    );
  assert.equal([(await listed(app, 'totals'))[0], await larger()], ['a 14 partial', ['6 true', '8 undefined']]);
  await app.backfill('p');
  await feed(app, at(41, 'a', 0));
  assert.equal([(await listed(app, 'totals'))[0], await larger()], ['a 31', ['7 undefined', '24 undefined']]);
});

const marksIn = async (app: Runtime, table: string) =>
  (await app.historyOf<{ partial?: true }>(`p/${table}`, 'a')).map(({ partial = false }) => partial);

t('what a table had before an aggregate was added is partial too, and no later window is', async () => {
  await feed(await site.deploy(tables(COUNT), ONE), at(1, 'a', 1), at(2, 'b', 2), at(11, 'a', 4), at(21, 'c', 0));
  let app = await site.deploy(tables(BOTH), ONE);
  await feed(app, at(31, 'a', 8), at(41, 'a', 16), at(51, 'c', 0));
  assert.match(site.lines.join('\n'), /values of p\/results, .* are partial until their backfill/);
  app = await site.deploy(tables(BOTH), ONE);
  await app.catchUp('p');
  assert.equal(await historyIn(app, 'sums'), ['0 partial', '0 partial', '8', '16']);
  assert.equal(await listed(app, 'sums'), ['a 16', 'b 0 partial', 'c 0 partial']);
  assert.equal(await listed(app, 'totals'), ['a 24 partial', 'b 0 partial', 'c 0 partial']);
  await app.backfill('p');
  assert.equal(await historyIn(app, 'sums'), ['1', '4', '8', '16']);
  assert.equal(await listed(app, 'totals'), ['a 29', 'b 2', 'c 0']);
});

t(
  'the windows of an earlier size are partial, also one that was still open, but a removed aggregate marks nothing',
  async () => {
    const sized = (sizeMs: number, rules: object) =>
      definePipeline('p', (from) => {
        afterCall(from(numbers))
          .window({ tumbling: { sizeMs } })
          .aggregate(unchecked<typeof SUM>(rules))
          .keep({ name: 'sums', historyMs });
      });
    await feed(await site.deploy(sized(10_000, BOTH), ONE), at(1, 'a', 1), at(11, 'a', 2));
    let app = await site.deploy(sized(10_000, SUM), ONE);
    await app.catchUp('p');
    assert.equal(await marksIn(app, 'sums'), [false]);
    app = await site.deploy(sized(20_000, SUM), ONE);
    await feed(app, at(21, 'a', 4), at(41, 'a', 0));
    assert.equal(await marksIn(app, 'sums'), [true, true, false]);
  },
);

t('a group that no row has touched since an aggregate was added is partial, until a backfill', async () => {
  const groups = (rules: object) =>
    definePipeline('p', (from) => {
      const results = afterCall(from(numbers))
        .groupBy((value) => String(value % 2))
        .aggregate(unchecked<typeof BOTH>(rules));
      results.map(({ sum }) => sum ?? 0).keep({ name: 'groups' });
      results.keep({ name: 'results' });
    });
  await feed(await site.deploy(groups(COUNT), ONE), at(1, 'a', 1), at(2, 'b', 2));
  const app = await site.deploy(groups(BOTH), ONE);
  await feed(app, at(3, 'b', 4));
  assert.equal(await listed(app, 'groups'), ['0 4', '1 0 partial']);
  assert.equal(await app.stateOf('p/results', '1'), { key: '1', n: 1, partial: true });
  await app.backfill('p');
  await app.catchUp('p');
  assert.equal(await listed(app, 'groups'), ['0 4', '1 1']);
});

t('an export and its import keep the mark, and a setState ends it', async () => {
  const app = await afterHalfASum();
  for await (const { state } of app.states('p/sums', { raw: true, prefix: 'a' }))
    await app.setState('p/sums', 'copy', { state }, { raw: true });
  await app.setState('p/sums', 'a', { state: 3 });
  assert.equal(await listed(app, 'sums'), ['a 3', 'b 0 partial', 'copy 2 partial']);
});

t('no aggregate may have the name of the mark', () => {
  assert.throws(() => tables({ partial: { by: 'count' } }), /has the field partial: choose another name/);
});

t.run();
