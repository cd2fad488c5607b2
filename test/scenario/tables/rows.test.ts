/** What a SQL table holds, in the test kit. */

import { defineHandler, defineTable, defineTopic, type TableOptions } from 'threadkeeper/plugin';
import { definePipeline } from 'threadkeeper/streams';
import { type TestTopology, type TestTopologyOptions, testTopology } from 'threadkeeper/testing';
import { defineJob } from 'threadkeeper/workflow';
import { propertiesOf } from '../../../core/kit/properties.ts';
import { assert, suite } from '../../support/suite.ts';
import { keyed, watch } from '../../support/table-apps.ts';
import { unchecked } from '../../support/unchecked.ts';

const t = suite('scenario/tables/rows');
const HOUR_MS = 3_600_000;
const opened: TestTopology[] = [];

async function open(options: TestTopologyOptions): Promise<TestTopology> {
  opened.push(await testTopology(options));
  return unchecked(opened.at(-1));
}

const withTable = (options: TableOptions, more: TestTopologyOptions = {}) =>
  open({ tables: [defineTable('t', options)], ...more });
const cells = async (app: TestTopology, sql: string) => (await app.query(sql)).map(Object.values);

t.after.each(async () => {
  for (const one of opened.splice(0)) await one.close();
});

t('latest has the last event of each key, and null or a tombstone deletes the row', async () => {
  const app = await withTable({ rows: 'latest', columns: { n: 'integer' } });
  await app.publish('t', keyed({ a: { n: 1 }, b: { n: 2 }, c: { n: 3 } }));
  await app.publish('t', keyed({ a: { n: 4 }, b: null, c: undefined }));
  assert.equal(await app.query('select * from t'), [
    { key: 'a', n: 4, time: '2024-01-01T00:00:00.000Z', invalid: null },
  ]);
  await assert.rejects(() => app.publish('t', { type: 'row', data: {} }), /expected a key, because table t/);
});

t('all has each event with its place, and a column of yours takes a built-in name', async () => {
  const app = await withTable({ rows: 'all', columns: { Type: 'text', whole: { type: 'json', of: '$' } } });
  await app.publish('t', [
    { type: 'made', id: 'e1', data: { Type: 'tea' } },
    { type: 'counted', id: 'e2', partitionkey: 'a', data: 7 },
  ]);
  assert.equal(await cells(app, 'select key, type, _type, id, partition, offset, whole from t order by offset'), [
    [null, 'tea', 'made', 'e1', 0, 0, { Type: 'tea' }],
    ['a', null, 'counted', 'e2', 0, 1, 7],
  ]);
});

const NO = Symbol('does not fit');
const FITS = {
  text: [
    ['', ''],
    [42, '42'],
    [true, 'true'],
    [{}, NO],
    [[1], NO],
  ],
  integer: [
    [7, 7],
    ['-7', -7],
    ['7.0', 7],
    ['', null],
    ['9223372036854775807', 2n ** 63n - 1n],
    ['9223372036854775808', NO],
    [1.5, NO],
    ['7 kg', NO],
    [true, NO],
    [2 ** 60, NO],
  ],
  real: [
    [1.5, 1.5],
    ['1e3', 1000],
    ['', null],
    ['0x10', NO],
    ['1e999', NO],
    [' ', NO],
  ],
  boolean: [
    [true, true],
    ['FALSE', false],
    [1, true],
    ['', null],
    [2, NO],
    ['yes', NO],
  ],
  time: [
    ['2024-02-29T23:30:00-01:00', '2024-03-01T00:30:00.000Z'],
    [86_400_000, '1970-01-02T00:00:00.000Z'],
    ['1000', '1970-01-01T00:00:01.000Z'],
    ['2023-02-29T00:00:00Z', NO],
    ['2024-01-01T10:00:00', NO],
    ['2024-01-01', NO],
    [1e18, NO],
  ],
  json: [
    [{ a: [1] }, { a: [1] }],
    ['x', 'x'],
    [false, false],
    [1.5, 1.5],
    ['', null],
  ],
} as const;

for (const [type, pairs] of Object.entries(FITS))
  t(`a value fits a column of the type ${type}, or is NULL and invalid`, async () => {
    const app = await withTable({ rows: 'all', columns: { v: unchecked(type), constructor: 'text' as const } });
    await app.publish('t', [...pairs.map(([v]) => ({ type: 'row', data: { v } })), { type: 'row', data: {} }]);
    const wanted = pairs.map(([, cell]) => (cell === NO ? [null, 'v'] : [cell, null]));
    assert.equal(await cells(app, 'select v, invalid from t order by offset'), [...wanted, [null, null]]);
  });

t('as may read other computed columns, and one that fails costs only its cell', async () => {
  const app = await withTable({
    rows: 'latest',
    columns: {
      label: { type: 'text', as: "day || '/' || (cents / 100)" },
      day: { type: 'text', as: "local_date(at, 'America/New_York')" },
      city: { type: 'text', as: "raw ->> 'city'" },
      later: { type: 'time', as: "datetime(at, '+1 day')" },
      isNew: { type: 'boolean', as: "at >= '2024-01-02T03:00+02:00'" },
      at: 'time',
      cents: { type: 'integer', of: 'price.cents' },
      raw: 'text',
    },
  });
  const at = '2024-01-02T02:00:00Z';
  await app.publish('t', keyed({ a: { at, price: { cents: 250 }, raw: '{"city":"Oslo"}' }, b: { at, raw: '{' } }));
  assert.equal(await cells(app, 'select label, city, later, isNew, invalid from t order by key'), [
    ['2024-01-01/2', 'Oslo', '2024-01-03T02:00:00.000Z', true, null],
    [null, null, '2024-01-03T02:00:00.000Z', true, 'city'],
  ]);
});

t('a wrong definition is refused with its place', async () => {
  const refused = (options: TableOptions, why: RegExp) => assert.rejects(async () => withTable(options), why);
  const computed = (as: string): TableOptions => ({ rows: 'all', columns: { at: 'time', v: { type: 'text', as } } });
  await refused({ columns: {} }, /rows: expected "all" for a row for each event/);
  await refused({ rows: 'all' }, /tables\.t\.columns: expected the types/);
  await refused({ rows: 'all', columns: { v: unchecked('string') } }, /columns\.v: expected one of text/);
  await refused({ rows: 'all', columns: { v: 'text', V: 'text' } }, /differ by more than case/);
  await refused({ rows: 'all', columns: { delay: 'real' }, indexes: [['dealy']] }, /did you mean delay/);
  await refused({ rows: 'all', columns: { v: 'real' }, summaries: { s: { sum: ['v'] } } }, /would drift: store cents/);
  await refused({ rows: 'all', columns: {}, summaries: { T: {} } }, /a name of its own/);
  await refused(computed('absent'), /columns\.v\.as: .*no such column: absent/);
  await refused(computed('random()'), /non-deterministic/);
  await refused(computed("date('now')"), /present time/);
  await refused(computed('(select 1)'), /subqueries/);
  await refused(computed("local_date(at, 'Berlin')"), /time zone/);
  await refused(
    { rows: 'all', columns: { a: { type: 'text', as: 'b' }, b: { type: 'text', as: 'a' } } },
    /depends on itself/,
  );
  assert.throws(() => defineTable('_t', { rows: 'all' }), /begins with a letter/);
});

t('latest is refused with a retention, but its own topic inherits none', async () => {
  const latest = { rows: 'latest', columns: {} } as const;
  for (const option of ['retentionMs', 'retentionBytes', 'keepHandledMs'])
    await assert.rejects(() => withTable(latest, { topics: { t: { [option]: 1000 } } }), /cleanup to "compact"/);
  await assert.rejects(() => withTable(latest, { propagator: 'memory' }), /which is in memory/);
  const app = await withTable(latest, { propagator: { use: 'log', options: { retentionMs: 1000, segmentMs: 1000 } } });
  await app.publish('t', keyed({ a: {} }));
  await app.advance(24 * HOUR_MS);
  assert.equal(await cells(app, 'select key from t'), [['a']]);
});

t('a summary equals its group by, with a group of NULLs, and without an emptied one', async () => {
  const summaries = { s: { by: ['g'], sum: ['n'] }, total: { sum: ['n'] } };
  const app = await withTable({ rows: 'latest', columns: { g: 'text', n: 'integer' }, summaries });
  const huge = String(2n ** 63n - 1n);
  const steps = [
    { a: { g: 'x', n: 1 }, b: { g: 'x' }, c: { n: 5 }, d: { n: -5 } },
    { a: { g: 'y', n: 2 } },
    { b: null, c: null },
    { e: { g: 'y', n: huge }, f: { g: 'y', n: huge } },
    { e: null, f: { g: 'y', n: 3 } },
    { a: null, d: null, f: null },
  ];
  for (const step of steps) {
    await app.publish('t', keyed(step));
    // SQLite's own sum fails beyond 64 bits.
    if ('e' in step && step.e !== null) continue;
    const wanted = await cells(app, 'select g, count(*), sum(n), count(n) from t group by 1 order by 1');
    assert.equal(await cells(app, 'select g, count, n, n_count from s order by 1'), wanted);
    assert.equal(
      await cells(app, 'select * from total'),
      await cells(app, 'select count(*), sum(n), count(n) from t group by null'),
    );
  }
});

t("a typed topic gives the columns and its schema's output, and marks what it refuses", async () => {
  const validate = (value: unknown) =>
    typeof propertiesOf(value).cups === 'number'
      ? { value: { size: 'small', ...propertiesOf(value) } }
      : { issues: [{ message: 'no cups' }] };
  const output = () => ({
    properties: { cups: { type: 'integer' }, size: { anyOf: [{ enum: ['small'] }, { type: 'null' }] } },
  });
  const standard = { version: 1, vendor: 'test', validate, jsonSchema: { output } } as const;
  const app = await withTable({ from: defineTopic('orders', { '~standard': standard }), rows: 'latest' });
  await app.publish('orders', keyed({ a: { cups: 1 }, b: { cups: '2' }, c: { cups: 3 } }));
  await app.publish('orders', keyed({ c: null }));
  assert.equal(await cells(app, 'select key, cups, size, invalid from t order by 1'), [
    ['a', 1, 'small', null],
    ['b', null, null, 'cups, size'],
  ]);
});

t('the schema in the configuration gives the columns', async () => {
  const schema = {
    type: 'object',
    properties: { at: { type: 'string', format: 'date-time' }, tags: { type: 'array' } },
  };
  const app = await open({ tables: { t: { rows: 'all' } }, schemas: { t: { schema } } });
  await app.publish('t', { type: 'row', data: { at: '2024-01-01T01:00:00+01:00', tags: ['a'] } });
  assert.equal(await cells(app, 'select at, tags from t'), [['2024-01-01T00:00:00.000Z', ['a']]]);
});

t('with all, rows leave with the events that retention or compaction removes', async () => {
  for (const options of [{ retentionMs: HOUR_MS }, { cleanup: 'compact' }]) {
    const propagator = { use: 'log', options: { ...options, segmentMs: 1000 } };
    const app = await withTable({ rows: 'all', columns: {}, summaries: { s: {} } }, { propagator });
    let count = 0;
    for (const values of [{ a: 1, b: 1 }, { a: 2 }, { b: undefined }, { c: 1 }, { c: 2 }]) {
      await app.publish('t', keyed(values));
      await app.advance(30 * HOUR_MS);
      const stored = (await Array.fromAsync(app.read('t'))).map(({ id }) => [id]);
      assert.equal(await cells(app, 'select id from t order by offset'), stored);
      assert.equal(await cells(app, 'select total(count) from s'), [[stored.length]]);
      count = stored.length;
    }
    assert.ok(count < 6, 'the topic has removed events');
  }
});

t("a table follows a handler's state, a kept table and its history", async () => {
  const carts = defineHandler({
    name: 'carts',
    state: true,
    create: () => ({ handle: ({ data }) => ({ state: data }) }),
  });
  const hours = definePipeline('hours', (from) =>
    from('carts')
      .window({ tumbling: { sizeMs: HOUR_MS } }, { early: true })
      .aggregate({ count: { by: 'count' } })
      .keep({ name: 'counts', historyMs: 100 * HOUR_MS }),
  );
  const app = await open({
    handlers: [carts, hours],
    tables: [
      defineTable('carts', { from: carts, columns: { n: 'integer' } }),
      defineTable('newest', { from: 'hours/counts', columns: { count: 'integer' } }),
      defineTable('past', { from: 'hours/counts:history', columns: { count: 'integer' } }),
    ],
  });
  await app.publish('carts', keyed({ a: { n: 1 }, b: { n: 2 } }));
  await app.advance(HOUR_MS);
  await app.publish('carts', [...keyed({ a: { n: 3 }, b: null }), ...keyed({ a: { n: 4 } })]);
  await app.advance(5000);
  assert.equal(await cells(app, 'select key, n from carts'), [['a', 4]]);
  assert.equal(await cells(app, 'select key, count, partial from newest order by 1'), [
    ['a', 2, false],
    ['b', 1, false],
  ]);
  assert.equal(await cells(app, "select start, count from past where key = 'a' order by 1"), [
    ['2024-01-01T00:00:00.000Z', 1],
    ['2024-01-01T01:00:00.000Z', 2],
  ]);
  await app.erase('a');
  assert.equal(await cells(app, 'select key from carts union select key from newest union select key from past'), [
    ['b'],
  ]);
  await app.setState('carts', 'z', { state: { n: 9 } });
  await app.reprocess('carts');
  assert.equal(await cells(app, 'select key from carts'), []);
});

t('a source that no table can follow is refused with the reason', async () => {
  const handlers = [
    defineJob({ name: 'mail', run() {} }),
    defineHandler({ name: 'plain', create: () => ({ handle() {} }) }),
  ];
  await assert.rejects(() => withTable({ from: 'other', columns: {} }, { handlers }), /For a topic, set rows/);
  for (const [from, why] of [
    ['mail', /is a job or a workflow/],
    ['plain', /has no state.*To read a topic, set rows/],
  ] as const) {
    const app = await withTable({ from, columns: {} }, { handlers });
    await assert.rejects(() => app.query('select * from t'), why);
  }
});

t('parameters stay values, and a schema types the rows', async () => {
  const app = await withTable({ rows: 'latest', columns: { n: 'integer' } });
  const hostile = `x'; drop table t; --"`;
  await app.publish('t', keyed({ 42: { n: 7 }, [hostile]: { n: 1 } }));
  assert.equal(await app.query`select n / ${2} half from t where key = ${42}`, [{ half: 3 }]);
  assert.equal(await app.query('select n from t where key = :key', { key: hostile }), [{ n: 1 }]);
  await assert.rejects(() => app.query('select ?', [undefined]), /undefined/);
  const validate = async (row: unknown) =>
    propertiesOf(row).n === 7 ? { value: 'seven' } : { issues: [{ message: 'not 7' }] };
  const schema = { '~standard': { version: 1, vendor: 'test', validate } } as const;
  assert.equal(await app.query('select max(n) n from t', [], { schema }), ['seven']);
  await assert.rejects(() => app.query('select min(n) n from t', [], { schema }), /rows\.0: not 7/);
});

t('an undeclared name is refused with the definition to write, and so are our own tables', async () => {
  const app = await withTable({ rows: 'latest', columns: { name: 'text' } });
  await assert.rejects(() => app.query('select * from orders'), /defineTable\('orders', /);
  await assert.rejects(() => app.query('select key from t natural join _tables'), /there is no table _tables/);
  await assert.rejects(async () => (await open({})).query('select * from carts'), /defineTable\('carts', /);
  assert.match(String(await new Promise((error) => app.query$('delete from t').subscribe({ error }))), /select/);
});

t('a live join emits when either side changes its rows, and completes at the close', async () => {
  const app = await open({
    tables: [
      defineTable('flights', { rows: 'latest', columns: { tail: 'text', note: 'text' } }),
      defineTable('planes', { rows: 'latest', columns: { tail: { type: 'text', as: 'key' }, maker: 'text' } }),
    ],
  });
  const seen = watch(app.query$('select maker, count(*) n from flights join planes using (tail) group by 1'));
  await app.advance(0);
  await app.publish('flights', keyed({ f1: { tail: 'N1' } }));
  await app.publish('planes', keyed({ N1: { maker: 'A' } }));
  await app.publish('flights', keyed({ f1: { tail: 'N1', note: 'the same result' } }));
  await app.publish('planes', keyed({ N1: { maker: 'B' } }));
  await app.close();
  assert.equal(seen.results, [[], [{ maker: 'A', n: 1 }], [{ maker: 'B', n: 1 }]]);
  assert.is(seen.end, 'complete');
});

t.run();
