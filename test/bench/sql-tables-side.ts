/** One side of sql-tables-bench.ts, in a process of its own. It keeps its files in `data`, and prints its figures as JSON. */

import { mkdirSync } from 'node:fs';
import { createRequire } from 'node:module';
import { resolve } from 'node:path';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { DatabaseSync } from 'node:sqlite';
import { Prng } from '../simulation/prng.ts';

export type Figures = Record<
  'importMicros' | 'importP99' | 'reportsMs' | 'summariesMs' | 'lookupMs' | 'liveMs' | 'longP99' | 'rssMiB',
  number
>;

type Row = Readonly<Record<string, string | number>> & { readonly key: string };

interface Database {
  put(table: 'flights' | 'planes', rows: readonly Row[]): unknown;
  query(sql: string, key?: string): unknown;
  /** Calls the listener with the first key of each result. */
  follow(sql: string, listener: (key: unknown) => void): unknown;
  readonly median: string;
  close(): unknown;
}

const [side = '', count = '0'] = process.argv.slice(2);
const [FLIGHTS, PLANES, BATCH] = [Number(count), 3300, 1000];
const COLUMNS = {
  carrier: 'text',
  flight: 'integer',
  tailnum: 'text',
  origin: 'text',
  dest: 'text',
  delay: 'integer',
  miles: 'integer',
  sched: 'time',
} as const;
const INDEXES = [['carrier', 'delay'], ['origin', 'dest'], ['tailnum'], ['delay']];
const SCHEMA = `create table flights (key text primary key, ${Object.entries(COLUMNS).map(([name, type]) => `${name} ${type === 'time' ? 'text' : type}`)});
  create table planes (key text primary key, maker text);
  ${INDEXES.map((columns, at) => `create index i${at} on flights (${columns});`).join('')}`;
const TOP_TEN = 'select key, delay from flights order by delay desc limit 10';
const LONG = 'with recursive r (n) as (select 1 union all select n + 1 from r limit 20000000) select max(n) from r';
const FROM_SUMMARIES = [
  `with r as (select carrier, delay, sum(count) over (partition by carrier order by delay) upto, sum(count) over (partition by carrier) n from by_delay)
    select carrier, (min(iif(upto >= (n + 1) / 2, delay, null)) + min(iif(upto >= n / 2 + 1, delay, null))) / 2.0 median from r group by 1`,
  'select origin, dest, count from by_route order by 3 desc limit 10',
  'select maker, sum(count) n from by_plane join planes on planes.key = tailnum group by 1',
];

const reportsOf = ({ median }: Database) => [
  `select carrier, ${median} median from flights group by 1`,
  'select origin, dest, count(*) n from flights group by 1, 2 order by 3 desc limit 10',
  'select maker, count(*) n from flights join planes on planes.key = tailnum group by 1',
];

const random = new Prng(1);
function flight(n: number, delay = Math.floor(random.unit() ** 4 * 300) - 20): Row {
  const [carrier, tailnum] = [`C${random.below(16)}`, `N${random.below(PLANES)}`];
  const route = { origin: `O${random.below(3)}`, dest: `D${random.below(100)}`, miles: random.below(3000) };
  const sched = new Date(Date.UTC(2013, 0, 1) + n * 60_000).toISOString();
  return { key: `f${n}`, carrier, flight: random.below(5000), tailnum, ...route, delay, sched };
}

function openSqlite(): Database {
  const database = new DatabaseSync('data/flights.sqlite');
  database.exec(`pragma journal_mode = wal; pragma synchronous = normal; pragma cache_size = -32768; ${SCHEMA}`);
  const statements = new Map<string, ReturnType<DatabaseSync['prepare']>>();
  const prepared = (sql: string) => statements.getOrInsertComputed(sql, () => database.prepare(sql));
  let onChange = (): void => {};
  return {
    put(table, rows) {
      const names = Object.keys(rows[0] ?? {});
      const insert = prepared(`replace into ${table} (${names}) values (${names.map(() => '?')})`);
      database.exec('begin');
      for (const row of rows) insert.run(...Object.values(row));
      database.exec('commit');
      onChange();
    },
    query: (sql, key) => (key === undefined ? prepared(sql).all() : prepared(sql).all(key)),
    follow: (sql, listener) => (onChange = () => listener(prepared(sql).all()[0]?.key)),
    median: 'median(delay)',
    close: () => database.close(),
  };
}

async function openPglite(): Promise<Database> {
  const load = createRequire(resolve('package.json'));
  const [{ PGlite }, { live }] = [load('@electric-sql/pglite'), load('@electric-sql/pglite/live')];
  const database = await PGlite.create('data', { extensions: { live } });
  await database.exec(SCHEMA);
  return {
    put(table, rows) {
      const updates = Object.keys(rows[0] ?? {}).map((name) => `${name} = excluded.${name}`);
      const source = `select * from json_populate_recordset(null::${table}, $1::text::json)`;
      return database.query(`insert into ${table} ${source} on conflict (key) do update set ${updates}`, [
        JSON.stringify(rows),
      ]);
    },
    query: (sql, key) => database.query(sql.replace('?', '$1'), key === undefined ? [] : [key]),
    follow: (sql, listener) => database.live.query(sql, [], ({ rows }: { rows: Row[] }) => listener(rows[0]?.key)),
    median: 'percentile_cont(0.5) within group (order by delay)',
    close: () => database.close(),
  };
}

async function openTables(): Promise<Database> {
  const [{ defineApp }, { defineTable }] = await Promise.all([import('threadkeeper'), import('threadkeeper/plugin')]);
  const summaries = {
    by_delay: { by: ['carrier', 'delay'] },
    by_route: { by: ['origin', 'dest'] },
    by_plane: { by: ['tailnum'] },
  };
  const tables = [
    defineTable('flights', { rows: 'latest', columns: COLUMNS, indexes: INDEXES, summaries }),
    defineTable('planes', { rows: 'latest', columns: { maker: 'text' } }),
  ];
  const config = { ensemble: { dataDir: 'data' }, topics: { flights: {}, planes: {} } };
  const app = defineApp({ tables: side === 'fill' ? [] : tables, config, log() {} });
  await app.start();
  return {
    put: (table, rows) =>
      app.publish(
        table,
        rows.map(({ key, ...data }) => ({ type: 'row', partitionkey: key, data })),
      ),
    query: (sql, key) => app.query(sql, key === undefined ? [] : [key]),
    follow: (sql, listener) => app.query$(sql).subscribe(([first]) => listener(first?.key)),
    median: 'median(delay)',
    close: () => app.stop(),
  };
}

async function fill(database: Database): Promise<void> {
  await database.put(
    'planes',
    Array.from({ length: PLANES }, (_, n) => ({ key: `N${n}`, maker: `M${n % 35}` })),
  );
  for (let at = 0; at < FLIGHTS; at += BATCH)
    await database.put(
      'flights',
      Array.from({ length: BATCH }, (_, n) => flight(at + n)),
    );
}

/** The median, in milliseconds. */
async function timeOf(times: number, act: (round: number) => unknown): Promise<number> {
  const spans: number[] = [];
  for (let round = 0; round < times; round += 1) {
    const startMs = performance.now();
    await act(round);
    spans.push(performance.now() - startMs);
  }
  return spans.sort((a, b) => a - b)[times >> 1] ?? 0;
}

async function costOf(act: () => Promise<unknown>) {
  const [before, delays] = [process.cpuUsage(), monitorEventLoopDelay({ resolution: 1 })];
  delays.enable();
  await act();
  delays.disable();
  const { user, system } = process.cpuUsage(before);
  return { micros: (user + system) / FLIGHTS, p99: delays.percentile(99) / 1e6 };
}

function timeOfAll(database: Database, statements: readonly string[]): Promise<number> {
  return timeOf(7, async () => {
    for (const sql of statements) await database.query(sql);
  });
}

async function measure(database: Database): Promise<Partial<Figures>> {
  const untilRead = async () => await database.query('select 1 from flights, planes limit 1');
  if (side === 'fill') return await fill(database).then(() => ({}));
  if (side === 'build') {
    const { micros } = await costOf(untilRead);
    const rssMiB = process.resourceUsage().maxRSS / 1024;
    return { importMicros: micros, rssMiB, summariesMs: await timeOfAll(database, FROM_SUMMARIES) };
  }
  const imported = await costOf(() => fill(database).then(untilRead));
  if (side === 'pglite') await database.query('analyze');
  const reportsMs = await timeOfAll(database, reportsOf(database));
  const lookupMs = await timeOf(5000, () =>
    database.query('select * from flights where key = ?', `f${random.below(FLIGHTS)}`),
  );
  let onFirst = (_: unknown): void => {};
  await database.follow(TOP_TEN, (key) => onFirst(key));
  const liveMs = await timeOf(1000, (round) => {
    const [changed, seen] = [flight(round, 1000 + round), Promise.withResolvers<void>()];
    onFirst = (key) => key === changed.key && seen.resolve();
    return Promise.all([seen.promise, database.put('flights', [changed])]);
  });
  const figures = {
    importMicros: imported.micros,
    reportsMs,
    lookupMs,
    liveMs,
    rssMiB: process.memoryUsage.rss() / 2 ** 20,
  };
  if (side !== 'tables') return figures;
  const long = await costOf(async () => await database.query(LONG));
  return {
    ...figures,
    importP99: imported.p99,
    longP99: long.p99,
    summariesMs: await timeOfAll(database, FROM_SUMMARIES),
  };
}

mkdirSync('data', { recursive: true });
const opened = await (side === 'sqlite' ? openSqlite : side === 'pglite' ? openPglite : openTables)();
console.log(JSON.stringify(await measure(opened)));
await opened.close();
