import { DatabaseSync } from 'node:sqlite';
import { termsOfSelect } from '../../../../runtime/cli/query/statement.ts';
import { withRightTimes } from '../../../../runtime/cli/query/time-comparisons.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('cli/query/time comparisons');
const database = new DatabaseSync(':memory:', { returnArrays: true });
database.exec(`create table e (n, time, "end", data);
  insert into e (n, time) values (9, '2024-01-01T09:00:00.000Z'), (10, '2024-01-01T10:00:00.000Z'), (11, '2024-01-01T11:00:00.000Z');
  update e set "end" = time, data = json_object('at', time, 'spaced', datetime(time))`);

const rewritten = (sql: string) => withRightTimes(sql, termsOfSelect(sql));
const hoursOf = (sql: string) => database.prepare(rewritten(sql)).all().join(' ');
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
};

for (const [condition, hours] of Object.entries(CONDITIONS))
  t(`${condition} gives the right rows`, () => assert.is(hoursOf(`select n from e where ${condition}`), hours));

t('aliases, aggregates and window functions compare rightly too', () => {
  assert.is(hoursOf(`with c(t) as (select ${TEN}) select n from e join c on time > t`), '11');
  assert.is(hoursOf(`select n from e group by n having max(time) filter (where n > 0) > ${TEN}`), '11');
  assert.is(hoursOf(`select lag(time) over (order by n) < ${TEN} from e`), ' 1 0');
});

t('a statement keeps its results, and its text where no other form is compared', () => {
  assert.is(hoursOf(`select datetime(time) from e where time < ${TEN}`), '2024-01-01 09:00:00');
  const same = [
    "select * from e where time between '2024-01-01T09' and '2024-01-01T10:00:00.000Z' -- > datetime()",
    'select datetime(a.time) from e a join e b on a.time = b.time where a.n > 9',
  ];
  for (const sql of same) assert.is(rewritten(sql), sql);
});

t.run();
