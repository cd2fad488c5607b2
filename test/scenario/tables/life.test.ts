/** SQL tables in a real app: restarts, changed definitions, damage, erases, and what `status` says. */

import { existsSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { DatabaseSync } from 'node:sqlite';
import { type App, start } from 'threadkeeper';
import { defineHandler, defineTable, type TableOptions } from 'threadkeeper/plugin';
import { eventually } from '../../support/eventually.ts';
import { findFreePorts } from '../../support/free-ports.ts';
import { assert, suite } from '../../support/suite.ts';
import { filesWith, keyed, tableApps, watch } from '../../support/table-apps.ts';

const t = suite('scenario/tables/life', { timeoutMs: 120_000 });
const apps = tableApps(t);
const LATEST = { rows: 'latest', columns: { n: 'integer' } } as const;
const many = (count: number, value: (n: number) => unknown, lead = 'k') =>
  keyed(Object.fromEntries(Array.from({ length: count }, (_, n) => [`${lead}${n}`, value(n)])));
const withTable = (options: TableOptions = LATEST, config = {}) =>
  apps.open({ tables: [defineTable('t', options)], config });
const cells = async (app: Pick<App, 'query'>, sql: string) => (await app.query(sql)).map(Object.values);
const startRuntime = (config: object) =>
  start({ config: { ensemble: { dataDir: apps.path('data'), clientPort: 0, replicas: 1 }, ...config }, log() {} });

/** Only a table that is not built again keeps this change. */
function markRows(): void {
  using database = new DatabaseSync(apps.file());
  database.exec('update t set n = -n');
}

t('a query sees each write that has resolved', async () => {
  const app = withTable(LATEST, { topics: { t: { partitions: 3 } } });
  const writeAndRead = async (key: string): Promise<void> => {
    for (let n = 0; n < 20; n += 1) {
      await app.publish('t', keyed({ [key]: { n } }));
      assert.equal(await app.query`select n from t where key = ${key}`, [{ n }]);
    }
  };
  await Promise.all(['a', 'b', 'c', 'd'].map(writeAndRead));
});

t('a restart, a new index and a new summary read only new events, and a new column reads all', async () => {
  let app = withTable();
  await app.publish('t', keyed({ a: { n: 1, m: 10 } }));
  await app.query('select * from t');
  await app.stop();
  markRows();
  app = withTable({ ...LATEST, indexes: [['n']], summaries: { s: { sum: ['n'] } } });
  await app.publish('t', keyed({ b: { n: 5, m: 20 } }));
  assert.equal(await cells(app, 'select count, n from s'), [[2, 4]]);
  await app.stop();
  app = withTable({ rows: 'latest', columns: { n: 'integer', m: 'integer' } });
  assert.equal(await cells(app, 'select sum(n), sum(m) from t'), [[6, 30]]);
  await assert.rejects(() => app.query('select * from s'), /there is no table s/);
});

t('a table of state reads only what has changed since it was closed, unless a view shows it', async () => {
  const create = () => ({ handle: ({ data }: { data?: unknown }) => ({ state: data ?? null }) });
  const copy = defineHandler({ name: 'copy', topic: 'in', state: true, create });
  const tables = [defineTable('t', { from: copy, columns: { n: 'integer' } })];
  const run = async (options: Parameters<typeof apps.open>[0], values: Record<string, unknown>) => {
    const app = apps.open({ handlers: [copy], ...options });
    await app.publish('in', keyed(values));
    await app.catchUp('copy');
    const rows = await cells(app, 'select key, n from t order by 1');
    await app.stop();
    return String(rows);
  };
  await run({ tables }, { a: { n: 1 }, b: { n: 2 }, c: { n: 3 } });
  await run({ tables }, { d: { n: 4 } });
  // With this file, the table has missed the next run.
  const older = readFileSync(apps.file());
  await run({ tables }, { b: { n: 20 }, c: null });
  writeFileSync(apps.file(), older);
  markRows();
  assert.is(await run({ tables }, { e: { n: 5 } }), 'a,-1,b,20,d,4,e,5');
  const view = { show: (state: unknown) => state, store: (state: unknown) => ({ state }) };
  const handlers = [defineHandler({ name: 'copy', topic: 'in', state: true, view, create })];
  assert.is(await run({ tables, handlers }, { e: { n: 6 } }), 'a,1,b,20,d,4,e,6');
});

t('a flood goes in without the indexes, and they are back for a query, or once it is over', async () => {
  const app = withTable({ ...LATEST, indexes: [['n']], summaries: { s: { sum: ['n'] } } });
  const untilStatus = (state: string, rows: number) =>
    eventually(async () => (await app.status()).tables?.some((one) => one.state === state && one.rows === rows));
  await untilStatus('ready', 0);
  await app.publish(
    't',
    many(10_000, (n) => ({ n })),
  );
  await untilStatus('building', 10_000);
  await untilStatus('ready', 10_000);
  await app.publish(
    't',
    many(20_000, () => ({ n: 2 })),
  );
  await untilStatus('building', 20_000);
  assert.equal(await cells(app, 'select count, n from s'), [[20_000, 40_000]]);
});

t('a Protobuf file gives the columns', async () => {
  const proto = `syntax = "proto3"; import "google/protobuf/timestamp.proto";
    message Other {}
    message Order {
      enum Size { SMALL = 0; LARGE = 1; }
      int64 total_cents = 1; double kg = 2; bool paid = 3; Size size = 4; google.protobuf.Timestamp at = 5; repeated string tags = 6;
    }`;
  writeFileSync(apps.path('order.proto'), proto);
  const app = withTable({ rows: 'latest' }, { schemas: { t: { schema: 'order.proto', message: 'Order' } } });
  await app.publish('t', keyed({ a: { totalCents: 7, kg: 1.5, at: '2024-01-01T01:00:00+01:00', tags: ['x'] } }));
  assert.equal(await cells(app, 'select totalCents, kg, paid, size, at, tags, invalid from t'), [
    [7, 1.5, false, 'SMALL', '2024-01-01T00:00:00.000Z', ['x'], null],
  ]);
});

const DAMAGES: Readonly<Record<string, (file: string) => void>> = {
  missing: (file) => rmSync(file),
  'no database': (file) => writeFileSync(file, 'x'.repeat(5000)),
  'cut off': (file) => writeFileSync(file, readFileSync(file).subarray(0, statSync(file).size / 2)),
  'partly overwritten': (file) => writeFileSync(file, readFileSync(file).fill(0xff, 40_960)),
};

t('a file that is missing or damaged is built again', async () => {
  const first = withTable();
  await first.publish(
    't',
    many(3000, (n) => ({ n })),
  );
  await first.query('select * from t limit 1');
  await first.stop();
  for (const [name, damage] of Object.entries(DAMAGES)) {
    damage(apps.file());
    const app = withTable();
    assert.equal(await cells(app, 'select count(*), sum(n) from t'), [[3000, 4_498_500]], name);
    await app.stop();
  }
});

t('a live query continues when its file is deleted under it', async () => {
  const app = withTable();
  const seen = watch(app.query$('select count(*) n from t'));
  await app.publish(
    't',
    many(10, (n) => ({ n })),
  );
  await seen.until([{ n: 10 }]);
  rmSync(apps.path('data', 'stores'), { recursive: true });
  await eventually(() => existsSync(apps.file()));
  await app.publish('t', keyed({ last: {} }));
  await seen.until([{ n: 11 }]);
  assert.equal(
    seen.results.filter(([row]) => row?.n !== 0),
    [[{ n: 10 }], [{ n: 11 }]],
  );
  await app.stop();
  await eventually(() => seen.end === 'complete');
});

t('config apply adds, changes and removes a table, and a live query never sees half of it', async () => {
  const runtime = await startRuntime({ topics: { t: {} } });
  const apply = (tables: object) => runtime.liveConfig.apply({ content: { topics: { t: {} }, tables } });
  try {
    await runtime.publish(
      't',
      many(20_000, (n) => ({ n, m: 1 })),
    );
    assert.not.ok(existsSync(apps.file()));
    assert.equal((await apply({ t: LATEST })).steps, [{ type: 'add-table', table: 't' }]);
    const seen = watch(runtime.query$('select count(*) count, max(n) n from t'));
    await seen.until([{ count: 20_000, n: 19_999 }]);
    await assert.rejects(
      () => apply({ t: { ...LATEST, columns: { n: { type: 'text', as: 'm' } } } }),
      /no such column: m/,
    );
    await apply({ t: { ...LATEST, columns: { n: { type: 'integer', of: 'm' } } } });
    await seen.until([{ count: 20_000, n: 1 }]);
    assert.is(seen.results.length, 2);
    await apply({});
    assert.match(String(await eventually(() => seen.end)), /removed/);
    assert.not.ok(existsSync(apps.file()));
  } finally {
    await runtime.close();
  }
});

t("after a growth, a key's later event wins, also in a new build", async () => {
  const config = { topics: { t: { partitions: 2 } }, tables: { t: LATEST } };
  const runtime = await startRuntime(config);
  try {
    for (const [n, partitions] of [
      [1, 3],
      [2, 5],
      [3, 5],
    ] as const) {
      await runtime.publish(
        't',
        many(100, (key) => (n === 3 && key < 50 ? null : { n })),
      );
      await (await runtime.eventLog()).growTopic('t', partitions);
    }
    assert.equal(await cells(runtime, 'select n, count(*) from t group by 1'), [[3, 50]]);
    await runtime.liveConfig.apply({ content: { ...config, tables: { t: { ...LATEST, columns: { n: 'real' } } } } });
    assert.equal(await cells(runtime, 'select n, count(*) from t group by 1'), [[3, 50]]);
    await runtime.liveConfig.apply({ content: { ...config, topics: { t: { partitions: 5, cleanup: 'compact' } } } });
    await assert.rejects(() => runtime.query('select * from t'), /is compacted and has grown/);
    await assert.rejects(
      async () => (await runtime.eventLog()).growTopic('t', 6),
      /cannot grow: it is compacted, table t/,
    );
  } finally {
    await runtime.close();
  }
});

t('with all, rows leave when the log removes their segments', async () => {
  for (const options of [{ retentionBytes: 8192 }, { cleanup: 'compact' }]) {
    const topic = Object.keys(options).join();
    const app = withTable(
      { from: topic, rows: 'all', columns: {} },
      { propagator: { use: 'log', options: { ...options, segmentBytes: 4096 } } },
    );
    for (let round = 0; round < 10; round += 1)
      await app.publish(
        topic,
        many(30, (n) => ({ n })),
      );
    await eventually(async () => {
      const stored = (await Array.fromAsync(app.read(topic))).map(({ id }) => id);
      return stored.length < 300 && String(await cells(app, 'select id from t order by offset')) === String(stored);
    });
    await app.stop();
  }
});

t('a table that has missed a tombstone is built again', async () => {
  const propagator = { use: 'log', options: { cleanup: 'compact', segmentBytes: 4096 } };
  const first = withTable(LATEST, { propagator });
  await first.publish('t', keyed({ gone: { n: 1 } }));
  await first.query('select * from t');
  await first.stop();
  const without = await startRuntime({ propagator, topics: { t: {} } });
  try {
    await (await without.eventLog()).openTopic('t', { kafkaConfigs: { 'delete.retention.ms': '1' } });
    await without.publish('t', keyed({ gone: undefined }));
    const hasForgotten = async () => {
      await without.publish(
        't',
        many(50, (n) => ({ n })),
      );
      return (await Array.fromAsync(without.read('t', { key: 'gone' }))).length === 0;
    };
    await eventually(hasForgotten, { everyMs: 200 });
  } finally {
    await without.close();
  }
  assert.ok(existsSync(apps.file()));
  assert.equal(await cells(withTable(LATEST, { propagator }), 'select count(*) from t'), [[50]]);
});

t("SQLite's log stays bounded while queries overlap and events never pause", async () => {
  const app = withTable({ rows: 'latest', columns: { text: 'text' } });
  let [isWriting, largest] = [true, 0];
  const slow =
    'with recursive r (n) as (select count(*) from t union all select n + 1 from r limit 100000) select max(n) from r';
  const ask = async (): Promise<void> => {
    while (isWriting) await app.query(slow);
  };
  const asking = Promise.all([ask(), ask(), ask()]);
  for (let round = 0; round < 130; round += 1) {
    await app.publish(
      't',
      many(10, (n) => ({ text: `${round}${n}`.padEnd(100_000, String(round)) })),
    );
    largest = Math.max(largest, statSync(`${apps.file()}-wal`, { throwIfNoEntry: false })?.size ?? 0);
  }
  isWriting = false;
  await asking;
  assert.ok(largest > 0 && largest < 100 << 20, `${largest} bytes`);
});

t('an erase leaves no bytes of a key in any file, and later events start afresh', async () => {
  const copy = defineHandler({
    name: 'copy',
    topic: 'people',
    state: true,
    create: () => ({ handle: ({ data }) => ({ state: data }) }),
  });
  const columns = { name: 'text', n: 'integer' } as const;
  const app = apps.open({
    handlers: [copy],
    tables: [
      defineTable('t', { rows: 'latest', columns, indexes: [['name']], summaries: { names: { by: ['name'] } } }),
      defineTable('past', { from: 't', rows: 'all', columns }),
      defineTable('kept', { from: copy, columns }),
    ],
    config: { topics: { t: { partitions: 2 } } },
  });
  const count = (where: string) =>
    cells(
      app,
      `select count(*) from t ${where} union all select count(*) from past ${where} union all select count(*) from kept ${where}`,
    );
  for (const topic of ['t', 'people', 't']) {
    await app.publish(
      topic,
      many(500, (n) => ({ name: `secret-name-${n}`, n: 'unfit' }), 'secret-key-'),
    );
    await app.publish(
      topic,
      many(500, (n) => ({ name: `other-${n}`, n })),
    );
  }
  await app.catchUp('copy');
  assert.equal(await count(''), [[1000], [2000], [1000]]);
  await app.erase({ prefix: 'secret-key-' });
  assert.equal(filesWith(apps.path('data'), 'secret-'), []);
  assert.equal(await count(''), [[500], [1000], [500]]);
  assert.equal((await app.status()).findings, []);
  // The rewritten file must still know the place of each row.
  await app.publish('t', keyed({ 'secret-key-1': { n: 1 } }));
  await app.erase('k1', { pipelines: ['copy'] });
  assert.equal(await count("where key in ('k1', 'secret-key-1')"), [[2], [3], [0]]);
  assert.equal(await cells(app, 'select count(*) from past where _rowid_ != (partition << 53) + offset'), [[0]]);
});

t('a process without the tables deletes their file in an erase', async () => {
  const first = withTable();
  await first.publish('t', keyed({ 'secret-key': { n: 1 }, other: { n: 2 } }));
  await first.query('select * from t');
  await first.stop();
  const script = apps.open({});
  await script.erase('secret-key', { topics: ['t'] });
  assert.equal(filesWith(apps.path('data'), 'secret-'), []);
  await script.stop();
  assert.equal(await cells(withTable(), 'select key from t'), [['other']]);
});

t('a start finishes an interrupted erase before it answers', async () => {
  const first = withTable();
  await first.publish('t', keyed({ 'secret-key': { n: 1 }, other: { n: 2 } }));
  await first.query('select * from t');
  await first.stop();
  const intent = { keys: ['secret-key'], pipelines: [], topics: ['t'], ends: [['t', [2]]] };
  writeFileSync(apps.path('data', 'events', '@erasing.json'), JSON.stringify(intent));
  assert.equal(await cells(withTable(), 'select key from t'), [['other']]);
  assert.equal(filesWith(apps.path('data'), 'secret-'), []);
});

t('status and the metrics show each table, its bad values, and statements without their parameters', async () => {
  const [metricsPort] = await findFreePorts(1);
  const app = withTable(
    { rows: 'latest', columns: { n: 'integer', total: { type: 'integer', of: 'data.total' } } },
    { ensemble: { metricsPort } },
  );
  await app.publish('t', keyed({ a: { n: 1, total: 1 }, b: { n: 'two' } }));
  await app.query('select n from t where key = ?', ['private']);
  const status = await app.status();
  const { name, state, rows, lag, bytes = 0 } = status.tables?.[0] ?? {};
  assert.equal([name, state, rows, lag, bytes > 0], ['t', 'ready', 2, 0, true]);
  assert.equal(
    status.findings?.map(({ detail }) => detail),
    ['table t has values that do not fit: n of key "b"'],
  );
  assert.equal(
    status.notices?.map(({ detail }) => detail),
    ['column total of table t is empty, because no value has had data.total'],
  );
  assert.equal(
    status.statements?.map(({ sql, runs }) => [sql, runs]),
    [['select n from t where key = ?', 1]],
  );
  const scrape = async () => await (await fetch(`http://127.0.0.1:${metricsPort}/metrics`)).text();
  await eventually(async () =>
    /threadkeeper_table_rows\{table="t"\} 2\n.*statement_runs_total\{statement="select n/s.test(await scrape()),
  );
  await app.publish('t', keyed({ b: { n: 2 } }));
  await app.query('select * from t');
  assert.equal((await app.status()).findings, []);
});

t('a thousand subscribers share one run for each change, and another table causes none', async () => {
  const app = apps.open({ tables: [defineTable('t', LATEST), defineTable('other', LATEST)] });
  const sql = 'select sum(n) n from t';
  const runs = async () => (await app.status()).statements?.find((one) => one.sql === sql)?.runs ?? 0;
  await app.query('select 1 from t, other');
  const all = Array.from({ length: 1000 }, () => watch(app.query$(sql)));
  await eventually(() => all.every(({ results }) => results.length === 1));
  const before = await runs();
  for (const n of [1, 2, 3]) {
    await app.publish('other', keyed({ a: { n } }));
    await app.query('select * from other');
    await app.publish('t', keyed({ a: { n } }));
    await eventually(() => all.every(({ results }) => results.at(-1)?.[0]?.n === n));
  }
  assert.is((await runs()) - before, 3);
});

t('a live query that asks for the present time runs again without a change', async () => {
  const seen = watch(withTable().query$("select unixepoch('now') at, count(*) n from t"));
  await eventually(() => seen.results.length >= 2);
});

t.run();
