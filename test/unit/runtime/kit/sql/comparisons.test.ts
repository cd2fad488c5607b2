/** The rules of comparisons that the app and `threadkeeper query` share. */

import { DatabaseSync } from 'node:sqlite';
import { analyze, rewrittenExpression } from '../../../../../core/kit/sql/analysis.ts';
import { DECLARED_TYPES } from '../../../../../core/kit/sql/columns.ts';
import { Statement } from '../../../../../core/kit/sql/tokens.ts';
import { requestOf, type SqlParameters } from '../../../../../runtime/kit/sql/requests.ts';
import { SqlReader } from '../../../../../runtime/kit/sql/sql-reader.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('kit/sql/comparisons');
const database = new DatabaseSync(':memory:');
const { time, json } = DECLARED_TYPES;
database.exec(`create table e (n integer, key text, time ${time}, "end" ${time}, data ${json}, field as (data->>'n'));
  create index by_time on e (time);
  create table notes (start text);
  insert into e (n, time) values (9, '2024-01-01T09:00:00.000Z'), (10, '2024-01-01T10:00:00.000Z'), (11, '2024-01-01T11:00:00.000Z');
  update e set key = n, "end" = time, data = json_object('at', time, 'spaced', datetime(time), 'n', n);
  insert into notes values ('soon')`);
const reader = new SqlReader(database, { isVisible: () => true });

const rowsOf = (sql: string, params?: SqlParameters) => [...reader.prepare(requestOf(sql, params)).rows()].join(' ');
const hoursOf = (condition: string, params?: SqlParameters) =>
  rowsOf(`select n from e where ${condition} order by n`, params);
const TEN = "datetime('2024-01-01T11:00', '-1 hour')";

const CONDITIONS = {
  [`time > ${TEN}`]: '11',
  [`${TEN} >= e."time" and n > -1`]: '9 10',
  [`time=${TEN}`]: '10',
  [`not(time) < (select ${TEN})`]: '10 11',
  [`datetime(time) >= ${TEN}`]: '10 11',
  [`data->>'at' <= ${TEN}`]: '9 10',
  [`time not between ${TEN} and '2024-01-01T12'`]: '9',
  [`case when end > ${TEN} then end end is not null`]: '11',
  [`(n, time) > (10, ${TEN}) and n <> 10`]: '11',
  "time > strftime('%Y-%m-%d %H:%M:%S', '2024-01-01T10:30')": '11',
  "time < '2024-01-01 10:30'": '9 10',
  "time < '2024-01-01 10'": '9',
  "time >= '2024-01-01T10:00:00Z'": '10 11',
  "time = '2024-01-01T11:00:00+01:00'": '10',
  "data->>'spaced' > '2024-01-01 09:30:00'": '10 11',
  "time in ('2024-01-01T09:00:00Z', '2024-01-01T11:00:00.000Z')": '9 11',
  [`time not in (${TEN})`]: '9 11',
  [`time in (select ${TEN})`]: '10',
  'datetime(time) not in (select "end" from e where n > 9)': '9',
  [`n in (select n from e where time > ${TEN})`]: '11',
  [`time is ${TEN}`]: '10',
  [`time is not ${TEN}`]: '9 11',
  [`time is not distinct from ${TEN}`]: '10',
  [`(n * (time > ${TEN})) is true`]: '11',
  [`case time when ${TEN} then 1 when '2024-01-01T09:00Z' then 1 end`]: '9 10',
  "time = '2024-01-01T12:00+02'": '10',
  "time = '2024-01-01T10'": '10',
  "time > '2024-01-01T10:00:00'": '11',
  "time <= '2024-01-01T10:00:00'": '9 10',
  "time >= '2024' and time < '2024-02'": '9 10 11',
  "time between '2024-01-01T09' and '2024-01-01T11'": '9 10',
  "time between '2024-01-01T09' and '2024-01-01T11:00Z'": '9 10 11',
  "date(time) between '2023-12-31' and '2024-01-01'": '9 10 11',
  "strftime('%H', time) > 9": '10 11',
  "strftime('%s', time) < unixepoch('2024-01-01T10:00')": '9',
  [`coalesce(time, 'x') = ${TEN}`]: '10',
  [`max(time, ${TEN}) = time`]: '10 11',
  [`(n, time) in (select 10, ${TEN})`]: '10',
  [`(time, "end") = (select ${TEN}, ${TEN})`]: '10',
  [`(n, time) in (values (10, ${TEN}), (9, ${TEN}))`]: '10',
  [`exists (select 1 where e.time > ${TEN})`]: '11',
  [`time collate nocase > ${TEN} = 1`]: '11',
  "time like '2024-01-01T1%' and time is not null and time not null": '10 11',
  "data->>'at' between '2024-01-01T09' and '2024-01-01T11'": '9 10',
  "iif(n = 9, 'never', time) <> 'never' and coalesce(time, '') <> '2024-01-01T10'": '11',
  'key = field': '9 10 11',
  'field in (select key from e where n > 9)': '10 11',
  "key in (select value from json_each('[9, 11]'))": '9 11',
  "data = json(data) and data <> '{}' and data like '%at%'": '9 10 11',
};

for (const [condition, hours] of Object.entries(CONDITIONS))
  t(`${condition} gives the right rows`, () => assert.is(hoursOf(condition), hours));

const STATEMENTS = {
  [`with c(t) as (select ${TEN}) select n from e join c on time > t`]: '11',
  [`select n from e group by n having max(time) filter (where n > 0) > ${TEN}`]: '11',
  [`select lag(time) over (order by n rows between 1 preceding and current row) < ${TEN} from e`]: ' 1 0',
  [`select min(time) over w < ${TEN} from e window w as (order by n desc)`]: '0 0 1',
  "select n from (select n, time at from e) x where x.at = '2024-01-01T10'": '10',
  "select n, time as at from e where at = '2024-01-01T10'": '10,2024-01-01T10:00:00.000Z',
  "with b as (select * from a), a(m, at) as (select n, time from e) select m from b where at = '2024-01-01T10'": '10',
  "select b.n from (e a join e b using (time)) left join notes on 0 where b.time = '2024-01-01T10'": '10',
  [`select count(*) from (select time t from e union all select ${TEN}) where t = '2024-01-01T10'`]: '2',
  [`with c as (select ${TEN}) select n from e where time in c`]: '10',
  [`with recursive h(t) as (select min(time) from e union all select datetime(t, '+1 hour') from h where t < '2024-01-01T11')
    select count(*) from h join e on time = t`]: '3',
  [`select "count(*)" from (select count(*) from e where time > ${TEN})`]: '1',
  "select count(*) from notes where start > 5 and start <> '2024-01-01 10:00'": '1',
  'select count(*) from (select n as time from e) where time > 9': '2',
  [`select datetime(time) from e where time < ${TEN}; -- > datetime()`]: '2024-01-01 09:00:00',
};

for (const [sql, rows] of Object.entries(STATEMENTS))
  t(`${sql} gives the right rows`, () => assert.is(rowsOf(sql), rows));

const REFUSED = {
  'time > unixepoch() - 3600': /found a number\. Write datetime\('now', '-1 hour'\)/,
  'time in (select n from e)': /found a number/,
  "time > data->>'n'": /found a number/,
  "date(time) > julianday('now')": /found a number/,
  "time > date('now') - 7": /date\('now'\) is a time, and no number\. Write datetime\(date\('now'\), '-7 days'\)/,
  '"end" - time > 60': /unixepoch\("end"\)/,
  "0 and time > 'yesterday'": /expected a time, found "yesterday"/,
  "time > '2024-02-30'": /expected a time/,
  "time > '01/02/2024'": /expected a time/,
  'time > (select start from notes)': /expected a time, found "soon"/,
  'n in (select n from e join (select datetime(time) time from e) using (time))': /join with "on a.time = b.time"/,
  "n > '2024-01-01 10:00'": /found a number/,
  "data = 'open'": /Write data->>'\$'/,
  'e.data is true': /Write e.data->>'\$'/,
  "data in ('a', 'b')": /is JSON/,
};

for (const [condition, message] of Object.entries(REFUSED))
  t(`${condition} is refused with the right form`, () => {
    assert.throws(() => hoursOf(condition), message);
  });

t('parameters follow the same rules, also in a statement that has run with others', () => {
  const ten = new Date('2024-01-01T10:00Z');
  for (const one of [ten, ten.toTemporalInstant(), '2024-01-01T12:00+02:00', '2024-01-01T10'])
    assert.is(hoursOf('time > ?', [one]), '11');
  assert.throws(() => hoursOf('time > ?', [ten.getTime()]), /pass a Date/);
  assert.throws(() => hoursOf('n > ?', [ten]), /found a number/);
  assert.throws(() => hoursOf('data = ?', ['open']), /is JSON/);
  assert.is(hoursOf("data->>'spaced' = :ten", { ten }), '10');
  assert.is(hoursOf('time between ? and ?', ['2024', '2024-01-01T10']), '9');
  assert.is(hoursOf('time in (select value from json_each(?))', [[ten, '2024-01-01 09:00']]), '9 10');
});

t('every form of a time gives what plain code computes, with every operator and beside any column', () => {
  const operators = { '<': [-1], '<=': [-1, 0], '=': [0], '<>': [-1, 1], '>=': [0, 1], '>': [1] };
  const forms = ['T10', 'T10:00', 'T10:00:00', ' 10:00', 'T10:00Z', 'T10:00:00.0z', 'T12:00+02', 'T04:30:00-0530'];
  for (const [operator, signs] of Object.entries(operators))
    for (const form of forms)
      for (const beside of ['0', "datetime('now')"]) {
        const sql = `select n from (select n, time t, ${beside} from e) where t ${operator} '2024-01-01${form}' order by n`;
        assert.is(rowsOf(sql), [9, 10, 11].filter((hour) => signs.includes(Math.sign(hour - 10))).join(' '), sql);
      }
});

t('an index on a column of times still serves', () => {
  const columns = [{ name: 'time', kind: 'time' }] as const;
  for (const condition of [`time > ${TEN}`, "time between ? and '2025'", "time in ('2024', ?)"]) {
    const statement = new Statement(`select n from e where ${condition}`);
    const { sql } = analyze(statement, { columnsOf: () => columns, kindOfParameter: () => 'string' });
    assert.match(String(database.prepare(`explain query plan ${sql}`).get()?.detail), /^SEARCH e USING INDEX by_time/);
  }
});

t("a computed column's expression follows the rules", () => {
  const sql = rewrittenExpression("Time = '2024-01-01T10' -- ten", [{ name: 'time', type: 'time' }]);
  assert.is(database.prepare(`select n from e where ${sql}`).get()?.n, 10);
});

t.run();
