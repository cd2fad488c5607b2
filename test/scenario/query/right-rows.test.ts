/** A statement of `threadkeeper query` gives the right rows, or is refused with the right form. */

import { join } from 'node:path';
import { definePipeline } from '../../../plugins/streams/index.ts';
import type { Runtime } from '../../../runtime/app/index.ts';
import { findFreePorts } from '../../support/free-ports.ts';
import { start } from '../../support/start-runtime.ts';
import { assert, suite } from '../../support/suite.ts';
import { makeTemporaryDirectory } from '../../support/temporary-directory.ts';
import { runThreadkeeper } from '../../support/threadkeeper-process.ts';
import { unchecked } from '../../support/unchecked.ts';
import { commandsFor } from './support.ts';

const t = suite('scenario/query/right-rows', { timeoutMs: 120_000 });
const directory = makeTemporaryDirectory('query-rows');
let [app, clientPort]: [Runtime, number] = [null as never, 0];
const processFlags = () => ['--client-port', `${clientPort}`];
const { run, query, printed, rows, refusal } = commandsFor(processFlags);

const shop = definePipeline('shop', (from) => {
  const hits = from('hits');
  const daysIn = (timezone: string, name: string) =>
    hits
      .window({ days: { timezone } }, { early: true })
      .aggregate({ hits: { by: 'count' } })
      .keep({ name, historyMs: 1e12 });
  const kept = ['orders', 'customers', 'tickets', 'posts', 'refunds', 'returns'].map((name) =>
    from(name).keep({ name }),
  );
  return [...kept, daysIn('Europe/Berlin', 'berlin'), daysIn('UTC', 'days')];
});
const event = (partitionkey: string, data: unknown) => ({ type: 'seen', partitionkey, data });
const DAYS = ['02-01', '02-01', '03-01', '03-01', '03-01'];

t.before(async () => {
  [clientPort = 0] = await findFreePorts(1);
  const ensemble = { clientPort, replicas: 1, dataDir: join(directory.path, 'data'), forceSync: false };
  app = await start({ config: { ensemble, propagator: 'log', pipelines: [unchecked<never>(shop)] }, log() {} });
  await app.publish('customers', [event('42', { name: 'Ada' }), event('x7', { name: 'Bo' })]);
  await app.publish('orders', [event('o1', { customer: 42 }), event('o2', { customer: 'x7' })]);
  await app.publish('tickets', [event('t1', 'open'), event('t2', true)]);
  await app.publish(
    'hits',
    DAYS.map((day) => ({ ...event('site', 1), time: `2024-${day}T12:00:00Z` })),
  );
  await app.catchUp('shop');
});

t.after(async () => {
  await app.close();
  directory.remove();
});

t('a comparison with a time compares instants, or is refused', async () => {
  assert.match(await refusal('select * from hits where time > unixepoch() - 3600'), "datetime('now', '-1 hour')");
  assert.match(await refusal("select * from hits where time > date('now') - 7"), "'-7 days'");
  assert.equal(await rows("select count(*) from hits where time = '2024-02-01T14:00+02'"), [[2]]);
  assert.equal(await rows(`select hits from "shop/days/history" where start = '2024-02-01'`), [[2]]);
  assert.equal(await rows(`select hits from "shop/days" where start = '2024-03-01'`), [[3]]);
});

t('JSON is compared with no plain string or boolean', async () => {
  for (const plain of ["'open'", 'true']) {
    assert.match(await refusal(`select key from "shop/tickets" where value = ${plain}`), "Write value->>'$'");
    assert.is((await rows(`select key from "shop/tickets" where value->>'$' = ${plain}`)).length, 1);
  }
});

t('a key finds a field that is a number', async () => {
  const [orders, customers] = ['"shop/orders" o', '"shop/customers" c'];
  for (const joined of [
    `${orders} join ${customers} on c.key = o.customer`,
    `${customers} left join ${orders} on customer = c.key where o.key not null`,
    `${customers} where key in (select customer from ${orders})`,
    `${customers} join (select data->>'customer' id from orders) on id = key`,
    `${customers} join (select customer key from ${orders}) using (key)`,
  ])
    assert.equal(await rows(`select name from ${joined} order by 1`), [['Ada'], ['Bo']], joined);
});

t('a table without rows has any field, and a table with rows has not', async () => {
  assert.equal(await rows('select cents, "paid at" from "shop/refunds" where cents > 5'), []);
  assert.equal(await rows('select b.cents, a.why from "shop/refunds" a join "shop/returns" b using (item)'), []);
  const joined = 'from "shop/customers" c left join "shop/refunds" r using (key)';
  assert.equal(await rows(`select count(name), sum(r.cents) ${joined}`), [[2, null]]);
  assert.match(await refusal(`select c.nme ${joined}`), 'Did you mean name?');
});

t("--since and --until cut a history's days in its zone, and are refused for a table", async () => {
  const february = ['--since', '2024-02-01', '--until', '2024-03-01'];
  assert.equal(await rows(...february, 'select sum(hits) from "shop/berlin/history"'), [[2]]);
  assert.equal(await rows('--since', '2024-02-01T00:00Z', 'select sum(hits) from "shop/berlin/history"'), [[3]]);
  assert.equal(await rows('--since', '1h', 'select hits from "shop/berlin/history"'), []);
  assert.match(await refusal(...february, 'select * from "shop/berlin"'), 'only to topics and histories');
  assert.match(await refusal(...february, '--into', join(directory.path, 'x'), 'shop/berlin'), 'only to topics');
  const { stdout, stderr } = await query(...february, 'select count(*) n from hits join "shop/berlin" using (key)');
  assert.is(stdout, 'n\n2\n');
  assert.match(stderr, 'you get all rows of "shop/berlin"');
});

t('64-bit integers compare and sort as integers', async () => {
  const ids = ['999', '1712790000100000123', '1712790000200000000', '1712790000300000123', '1712790000400000000'];
  for (const id of ids) assert.is((await run('events', 'produce', 'posts', '--key', id, `{"id":${id}}`)).exitCode, 0);
  await app.catchUp('shop');
  for (const posts of [`(select key, data->>'id' id from posts)`, '"shop/posts"']) {
    assert.is(await printed('--csv', `select id from ${posts} order by id`), `id\n${ids.join('\n')}\n`);
    const found = `select sum(id = ${ids[1]}), sum(id in ('${ids[1]}', '${ids[2]}')), sum(id > ${ids[3]}), sum(id = key)`;
    assert.equal(await rows(`${found} from ${posts}`), [[1, 2, 1, 5]]);
  }
});

t('a number is no formula, and no format lets text turn the terminal round', async () => {
  assert.is(await printed('--csv', "select printf('%.2f', -12.5) a, '-1+2' b"), "a,b\n-12.50,'-1+2\n");
  assert.is(await printed('select char(8238) a'), 'a\n\\u202e\n');
  assert.is(await printed('--json', 'select char(8238, 155) a'), '[{"a":"\\u202e\\u009b"}]\n');
});

t('a result that no string could hold is streamed, and such a row is refused', async () => {
  const sql = 'with recursive n(i) as (select 1 union all select i + 1 from n limit 300) select zeroblob(1e6) b from n';
  const { stdout, stderr } = await runThreadkeeper(['query', '--csv', sql, ...processFlags()], {
    shell: '"$@" | wc -l',
  });
  assert.equal([stdout.trim(), stderr], ['301', '']);
  assert.match((await query('select zeroblob(8e8)')).stderr, 'select less');
  assert.match((await query('select zeroblob(4e7), zeroblob(4e7)')).stderr, 'a row has more than 64 MiB');
});

t.run();
