/** The guard, the parameters and the results of a statement. */

import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { DECLARED_TYPES } from '../../../../../core/kit/sql/columns.ts';
import { QueryError } from '../../../../../core/kit/sql/query-error.ts';
import { ANSWER_BYTES_MAX, answerOf, rowsOf } from '../../../../../runtime/kit/sql/answers.ts';
import { requestOf, requestOfTemplate, type SqlParameters } from '../../../../../runtime/kit/sql/requests.ts';
import { SqlReader } from '../../../../../runtime/kit/sql/sql-reader.ts';
import { assert, suite } from '../../../../support/suite.ts';
import { makeTemporaryDirectory } from '../../../../support/temporary-directory.ts';

const t = suite('kit/sql/reader');
const directory = makeTemporaryDirectory('sql-reader');
const file = join(directory.path, 'tables.sqlite');
const writer = new DatabaseSync(file);
const { boolean, json } = DECLARED_TYPES;
writer.exec(`create table a (key text primary key, n integer, ok ${boolean}, tags ${json});
  create table b (key text, m integer); create index by_key on b (key); create table _own (key text);
  insert into a values ('42', 7, 1, '["x"]'), ('o''neil', 9007199254740993, 0, 5); insert into b values ('42', 1)`);
const database = new DatabaseSync(file);
const reader = new SqlReader(database, { isVisible: (table) => table !== '_own', cellBytesMax: ANSWER_BYTES_MAX });

const prepare = (sql: string, params?: SqlParameters) => reader.prepare(requestOf(sql, params));
const query = (sql: string, params?: SqlParameters) => rowsOf(answerOf(prepare(sql, params)));
const refuses = (sql: string, message: RegExp, params?: SqlParameters) =>
  assert.throws(
    () => query(sql, params),
    (error: unknown) => error instanceof QueryError && message.test(error.message),
    sql,
  );

t.after(() => {
  for (const one of [database, writer]) one.close();
  directory.remove();
});

t('it takes one select that reads only visible tables, although the connection may write', () => {
  for (const sql of ['delete from a', 'with c as (select 1) delete from a', "attach '' as x", 'pragma query_only', ''])
    refuses(sql, /only reads/);
  refuses('select 1; select 2', /has several/);
  refuses('select 1\0, 2', /NUL/);
  refuses("select load_extension('x')", /not authorized/);
  for (const from of ['_own', 'a join _own using (key)', 'a natural join main._OWN', 'a where key in _own', 'c'])
    refuses(`select 1 from ${from}`, /no such table/);
  for (const from of ['sqlite_master', 'sqlite_schema', 'dbstat', "pragma_table_info('_own')"])
    refuses(`select 1 from ${from}`, /no such table/);
  database.exec('begin; insert into _own values (1); rollback');
});

t('it names the tables that a statement reads, also after another connection has made them again', () => {
  const sql = 'select count(*) n from a join b using (key)';
  assert.equal(prepare(sql).tables.toSorted(), ['a', 'b']);
  assert.equal(prepare("with a as (select 'b') select * from a").tables, []);
  assert.equal(query('select * from b'), [{ key: '42', m: 1 }]);
  writer.exec(`drop table b; create table b (key text, m ${boolean}, c text); insert into b values ('42', 1, 'new')`);
  assert.equal(query('select * from b'), [{ key: '42', m: true, c: 'new' }]);
  assert.equal(prepare(sql).tables.toSorted(), ['a', 'b']);
});

t('it knows which statements ask for the present time', () => {
  for (const now of ["date('NOW')", 'unixepoch()', 'current_date', "strftime('%s')", "local_date('now', 'UTC')"])
    assert.ok(prepare(`select ${now}`).usesNow, now);
  assert.ok(prepare('select date(?)', ['now']).usesNow);
  assert.not.ok(prepare('select date(key) now from a').usesNow);
});

t('a whole number is an integer, and other values are converted', () => {
  assert.equal(query('select n / ? half from a where key = ?', [2, 42]), [{ half: 3 }]);
  const params = { ok: false, $big: 9007199254740993n, unused: 1 };
  assert.equal(query('select key from a where ok = :ok and n = $big', params), [{ key: "o'neil" }]);
  assert.equal(query('select ?2 a, ?1 b, ? c', [0.5, null, Temporal.PlainDate.from('2024-01-02')]), [
    { a: null, b: 0.5, c: '2024-01-02' },
  ]);
  assert.equal(query('select value from json_each(?)', [[2n ** 60n, new Date(0)]]), [
    { value: 2n ** 60n },
    { value: '1970-01-01T00:00:00.000Z' },
  ]);
});

t('the values of a template stay values', () => {
  const sql = (strings: TemplateStringsArray, ...values: unknown[]) =>
    rowsOf(answerOf(reader.prepare(requestOfTemplate(strings, values))));
  assert.equal(sql`select count(*) n from a where key in (${"o'neil"}, ${"') or 1 --"})`, [{ n: 1 }]);
  assert.throws(() => sql`select 1 from a where key like '%${'4'}%'`, /A \? inside quotes is only text/);
});

t('a parameter that is missing or has no meaning is refused', () => {
  refuses('select ?, ?', /parameter 2 is missing/, [1]);
  refuses('select :a', /parameter a is missing: pass it in an object/, [1]);
  refuses('select :a', /parameter a is undefined/, { a: undefined });
  refuses('select ?, :a', /both/, [1]);
  for (const value of [undefined, [undefined], Number.NaN, new Date(Number.NaN), 2n ** 63n, new Map(), () => {}])
    refuses('select ?', /^parameter 1 /, [value]);
});

t("a result has booleans and JSON in a table's own columns, and a bigint only where a number would round", () => {
  assert.equal(query('select * from (select *, not ok other from a) order by key'), [
    { key: '42', n: 7, ok: true, tags: ['x'], other: 0 },
    { key: "o'neil", n: 9007199254740993n, ok: false, tags: 5, other: 1 },
  ]);
  assert.equal(query("select * from (select 'x' tags union all select tags from a limit 1)"), [{ tags: 'x' }]);
  assert.equal(query("select 9e999 a, x'ff' b"), [{ a: Infinity, b: Uint8Array.of(255) }]);
  assert.equal(Object.entries(query('select 1 __proto__')[0] ?? {}), [['__proto__', 1]]);
  refuses('select * from a join b on a.key = b.key', /two columns named key/);
});

t('a result has bounds, and the connection works afterwards', () => {
  const endless = 'with recursive n(i) as (select 1 union all select i + 1 from n)';
  refuses(`${endless} select i from n`, /more than 100,000 rows: add a limit/);
  refuses(`${endless} select printf('%.1000000c', 'x') from n`, /more than 16 MiB: add a limit/);
  refuses('select zeroblob(900000000)', /too big: add a limit/);
  assert.equal(query(`${endless} select i from n limit 1`), [{ i: 1 }]);
});

t('local_date and local_time follow the clocks of a zone', () => {
  const local = "select local_date(?1, 'America/New_York') day, local_time(?1, 'America/New_York') time";
  assert.equal(query(local, ['2013-03-10T04:59:59.999Z']), [{ day: '2013-03-09', time: '23:59:59' }]);
  assert.equal(query(local, ['2013-03-10 07:00']), [{ day: '2013-03-10', time: '03:00:00' }]);
  assert.equal(query(local, [null]), [{ day: null, time: null }]);
  refuses("select local_date('2013', 'New York')", /expected a time zone/);
  refuses("select local_date(5, 'UTC')", /expected a time/);
});

t.run();
