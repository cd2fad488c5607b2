/** Definitions, each with the query that gives its results, and seeded events for both. To add a step, add a case. */

import { DatabaseSync } from 'node:sqlite';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { type EventInit, UnavailableError } from '../../../core/hooks/index.ts';
import { definePipeline, type PipelineDefinition, type Stream } from '../../../plugins/streams/index.ts';
import type { StartOptions } from '../../../runtime/app/index.ts';
import { Prng } from '../../simulation/prng.ts';
import { unchecked } from '../../support/unchecked.ts';
import { topicOf } from './support.ts';

/** The topic `hits`, by site, and the table of that name. */
interface Hit {
  /** It rises with the time. A site's hits of one time arrive in this order. */
  readonly n: number;
  readonly at: number;
  readonly site: string;
  readonly user: string | null;
  readonly path: string;
  /** In quarters, so that SQLite's sums are exact too. */
  readonly ms: number | null;
  readonly status: number;
}

/** The topic `users`, by user. The table `changes` has each event, with null as the seats of a deletion. */
interface User {
  readonly plan: string | null;
  readonly seats: number;
}

interface Inputs {
  hits(): Stream<Hit>;
  users(): Stream<User | null>;
}

interface SqlCase {
  build(inputs: Inputs): Stream<object, unknown>;
  /** Selects a JSON object for each result, as `result`. */
  readonly sql: string;
  /** Only each key's last result is compared, because the others depend on the order of arrival. An empty group has no row. */
  readonly isTable?: boolean;
  /** Its results are the histories of all sites in this table. */
  readonly history?: string;
}

const SPAN_MS = 40_000;
/** After every result. */
export const END_MS = 3_600_000;
/** Long enough for large sessions to merge. */
const DELAY_MAX_MS = 12_000;
const BATCH_MS = 4000;

const topOf = (rows: string, value: string, total: string, max: number): string => `json((
  SELECT json_group_array(json_object('value', value, 'total', total)) FROM (
    SELECT ${value} AS value, ${total} AS total FROM ${rows} GROUP BY 1 HAVING total NOT NULL ORDER BY 2 DESC, 1 LIMIT ${max})))`;

const IN_WINDOW = 'hits WHERE site = w.site AND at / 10000 = w.number';
const IN_SLIDE = 'hits WHERE site = m.site AND at > m.at - 3000 AND at <= m.at AND (at < m.at OR n <= m.n)';
const IN_PLAN = 'users WHERE plan = u.plan';

/** A service whose responses overtake each other, and whose first response for some requests is an error. */
function service(): (n: number) => Promise<void> {
  const failed = new Set<number>();
  return async (n) => {
    for (let turns = n % 5; turns > 0; turns -= 1) await nextTurn();
    if (n % 29 > 0 || failed.has(n)) return;
    failed.add(n);
    throw n % 2 === 0 ? new Error('busy') : new UnavailableError('down');
  };
}

function located(hits: Stream<Hit>) {
  const ask = service();
  return hits
    .filter((hit) => hit.status !== 404)
    .mapAsync(async (hit) => ({ ...hit, zone: await ask(hit.n).then(() => hit.n % 3) }), { retry: { delayMs: 1 } });
}

export const SQL_CASES: Readonly<Record<string, SqlCase>> = {
  mapAsync: {
    build: ({ hits }) =>
      located(hits())
        .window({ tumbling: { sizeMs: 5000 } })
        .aggregate({ count: { by: 'count' }, zones: { by: 'sum', of: (hit) => hit.zone } })
        .map(({ key, count, zones }, { time }) => ({ key, time, count, zones })),
    sql: `SELECT json_object('key', site, 'time', at / 5000 * 5000 + 4999, 'count', count(*), 'zones', sum(n % 3)) AS result
          FROM hits WHERE status != 404 GROUP BY site, at / 5000`,
  },
  'mapAsync-merged': {
    build: ({ hits, users }) =>
      located(hits())
        .flatMap((hit) => [hit, { ...hit, zone: 3 }])
        .keyBy((hit) => hit.zone)
        .mapAsync(async (hit, { key }) => ({ ...hit, path: key + hit.path }), { concurrency: 3 })
        .lookup(
          users().mapAsync(async (user) => user && user.seats * 2),
          { by: (hit) => hit.user },
        )
        .map(({ left, right }, { key, time }) => ({ key, time, n: left.n, path: left.path, seats: right })),
    sql: `WITH zoned AS (SELECT *, n % 3 AS zone FROM hits UNION ALL SELECT *, 3 FROM hits)
          SELECT json_object('key', zone || '', 'time', at, 'n', n, 'path', zone || path,
            'seats', (SELECT 2 * seats FROM changes WHERE user = h.user AND at <= h.at ORDER BY at DESC LIMIT 1)) AS result
          FROM zoned h WHERE status != 404`,
  },
  top: {
    build: ({ hits }) =>
      hits()
        .window({ tumbling: { sizeMs: 10_000 } })
        .aggregate({
          paths: { by: 'top', of: (hit) => hit.path, max: 4 },
          slow: { by: 'top', of: (hit) => hit.n % 23, weight: (hit) => hit.ms, where: (hit) => hit.status < 500 },
        })
        .map(({ key, paths, slow }, { time }) => ({ key, time, paths, slow })),
    sql: `SELECT json_object('key', site, 'time', number * 10000 + 9999,
            'paths', ${topOf(IN_WINDOW, 'path', 'count(*)', 4)},
            'slow', ${topOf(`${IN_WINDOW} AND status < 500`, 'n % 23', 'sum(ms)', 10)}) AS result
          FROM (SELECT DISTINCT site, at / 10000 AS number FROM hits) w`,
  },
  sliding: {
    build: ({ hits }) =>
      hits()
        .window({ sliding: { sizeMs: 3000 } })
        .aggregate({
          count: { by: 'count' },
          errors: { by: 'count', where: (hit) => hit.status >= 500 },
          sum: { by: 'sum', of: (hit) => hit.ms },
          mean: { by: 'mean', of: (hit) => hit.ms },
          min: { by: 'min', of: (hit) => hit.ms },
          slowest: { by: 'max', of: (hit) => hit.ms, take: (hit) => hit.path },
          users: { by: 'distinct', of: (hit) => hit.user },
          paths: { by: 'top', of: (hit) => hit.path, max: 3 },
          gains: { by: 'top', of: (hit) => hit.status, weight: (hit) => (hit.n % 7) - 4, max: 2 },
          first: { by: 'first', of: (hit) => hit.ms },
          last: { by: 'last', of: (hit) => hit.path, where: (hit) => hit.status < 500 },
        })
        .map(({ start, end, ...rest }, { time }) => ({ time, ...rest })),
    sql: `WITH moments AS (SELECT site, at, n FROM hits UNION SELECT site, at + 3000, -1 FROM hits)
          SELECT (SELECT json_object('time', m.at, 'key', m.site, 'count', count(*), 'errors', count(*) FILTER (WHERE status >= 500),
            'sum', total(ms), 'mean', avg(ms), 'min', min(ms),
            'slowest', (SELECT path FROM ${IN_SLIDE} AND ms NOT NULL ORDER BY ms DESC, at, path LIMIT 1),
            'users', count(DISTINCT user), 'paths', ${topOf(IN_SLIDE, 'path', 'count(*)', 3)},
            'gains', ${topOf(IN_SLIDE, 'status', 'sum(n % 7 - 4)', 2)},
            'first', (SELECT ms FROM ${IN_SLIDE} ORDER BY n LIMIT 1),
            'last', (SELECT path FROM ${IN_SLIDE} AND status < 500 ORDER BY n DESC LIMIT 1)) FROM ${IN_SLIDE}) AS result
          FROM moments m`,
  },
  groupBy: {
    isTable: true,
    build: ({ users }) =>
      users()
        .groupBy((user) => user.plan)
        .aggregate({
          count: { by: 'count' },
          seats: { by: 'sum', of: (user) => user.seats, where: (user) => user.seats > 0 },
          mean: { by: 'mean', of: (user) => user.seats },
          min: { by: 'min', of: (user) => user.seats },
          max: { by: 'max', of: (user) => user.seats },
          sizes: { by: 'distinct', of: (user) => user.seats },
          largest: { by: 'top', of: (_, { key }) => key, weight: (user) => user.seats, max: 3 },
          first: { by: 'first', of: (_, { key }) => key },
          last: { by: 'last', of: (user) => user.seats },
        }),
    sql: `WITH users AS (SELECT * FROM changes c WHERE at = (SELECT max(at) FROM changes WHERE user = c.user))
          SELECT json_object('key', plan, 'count', count(*), 'seats', total(seats) FILTER (WHERE seats > 0), 'mean', avg(seats),
            'min', min(seats), 'max', max(seats), 'sizes', count(DISTINCT seats),
            'largest', ${topOf(IN_PLAN, 'user', 'sum(seats)', 3)},
            'first', (SELECT user FROM ${IN_PLAN} ORDER BY at LIMIT 1),
            'last', (SELECT seats FROM ${IN_PLAN} ORDER BY at DESC LIMIT 1)) AS result
          FROM users u WHERE plan NOT NULL GROUP BY plan`,
  },
  lookup: {
    build: ({ hits, users }) =>
      hits()
        .lookup(users(), { by: (hit) => hit.user })
        .map(({ left, right }, { key }) => ({ key, n: left.n, seats: right?.seats ?? null })),
    sql: `SELECT json_object('key', site, 'n', n,
            'seats', (SELECT seats FROM changes WHERE user = h.user AND at <= h.at ORDER BY at DESC LIMIT 1)) AS result
          FROM hits h`,
  },
  history: {
    history: 'visits',
    build: ({ hits }) =>
      hits()
        .window({ session: { gapMs: 900 } }, { early: true })
        .aggregate({ count: { by: 'count' } })
        .map(({ key, start, count }) => ({ key, start: Date.parse(start), count }))
        .keep({ name: 'visits', historyMs: END_MS - 10_000 }),
    sql: `WITH marked AS (SELECT *, iif(at - lag(at) OVER (PARTITION BY site ORDER BY n) < 900, 0, at) AS began FROM hits),
            placed AS (SELECT *, max(began) OVER (PARTITION BY site ORDER BY n) AS start FROM marked)
          SELECT json_object('key', site, 'start', start, 'count', count(*)) AS result
          FROM placed GROUP BY site, start HAVING max(at) + 900 > 10000`,
  },
  sessions: {
    build: ({ hits }) =>
      hits()
        .window({ session: { gapMs: 900 } }, { time: 'start' })
        .aggregate({ count: { by: 'count' }, paths: { by: 'top', of: (hit) => hit.path, max: 3 } })
        .window({ tumbling: { sizeMs: 5000 } })
        .aggregate({
          visits: { by: 'count' },
          hits: { by: 'sum', of: (visit) => visit.count },
          first: { by: 'first', of: (visit) => visit.paths },
        })
        .map(({ key, visits, hits, first }, { time }) => ({ key, time, visits, hits, first })),
    sql: `WITH marked AS (SELECT *, iif(at - lag(at) OVER (PARTITION BY site ORDER BY n) < 900, 0, at) AS began FROM hits),
            placed AS MATERIALIZED (SELECT *, max(began) OVER (PARTITION BY site ORDER BY n) AS start FROM marked),
            periods AS (SELECT site, min(start) AS start, count(DISTINCT start) AS visits, count(*) AS hits FROM placed GROUP BY site, start / 5000)
          SELECT json_object('key', site, 'time', start / 5000 * 5000 + 4999, 'visits', visits, 'hits', hits,
            'first', ${topOf('placed WHERE site = p.site AND start = p.start', 'path', 'count(*)', 3)}) AS result
          FROM periods p`,
  },
};

const hitTopic = topicOf<Hit>('hits');
const userTopic = topicOf<User | null>('users');
export const INPUTS = [hitTopic.name, userTopic.name];

export const outputOf = (name: string): string => `${name}-out`;

/** @param look  sees each value of each definition */
export function sqlDefinitions(isOrdered: boolean, look: () => void = () => {}): readonly PipelineDefinition[] {
  const options = { outOfOrderMs: isOrdered ? 0 : DELAY_MAX_MS + BATCH_MS };
  return Object.entries(SQL_CASES).map(([name, { build }]) =>
    definePipeline(name, (from) => {
      const inputs = { hits: () => from(hitTopic, options).tap(look), users: () => from(userTopic, options).tap(look) };
      build(inputs).to(outputOf(name));
    }),
  );
}

interface Batch {
  readonly topic: string;
  readonly events: readonly EventInit[];
}

/** Times lie on a grid, so that values share them, and enter a sliding window as others leave. */
function rowsOf(random: Prng) {
  const timesOf = (length: number) =>
    Array.from({ length }, () => 100 * random.below(SPAN_MS / 100)).sort((a, b) => a - b);
  const orNull = <Value>(value: Value): Value | null => (random.chance(0.15) ? null : value);
  const hits = timesOf(400).map(
    (at, n): Hit => ({
      n,
      at,
      site: random.pick(['blog', 'blog', 'blog', 'blog', 'blog', 'shop', 'shop', 'docs', 'wiki', 'news']),
      user: orNull(`u${random.below(30)}`),
      path: `/${random.below(1 + random.below(40))}`,
      ms: orNull(random.below(40) / 4),
      status: random.pick([200, 200, 404, 500]),
    }),
  );
  const changes = [...new Set(timesOf(150))].map((at) => {
    const row = orNull<User>({
      plan: orNull(`p${random.below(1 + random.below(8))}`),
      seats: random.between(-4, 9) / 2,
    });
    return { at, user: `u${random.below(25)}`, row };
  });
  return { hits, changes };
}

export function sqlWorld(seed: number, isOrdered: boolean) {
  const random = new Prng(seed);
  const { hits, changes } = rowsOf(random);
  const delays = Array.from({ length: SPAN_MS / 100 }, () => (isOrdered ? 0 : random.below(DELAY_MAX_MS)));
  const arriving = (topic: string, at: number, partitionkey: string, data: unknown) => {
    const event = { type: 'row', time: new Date(at).toISOString(), partitionkey, data };
    return { topic, event, arrivalMs: at + (delays[at / 100] ?? 0) };
  };
  const arrivals = [
    ...changes.map(({ at, user, row }) => arriving('users', at, user, row)),
    ...hits.map((hit) => arriving('hits', hit.at, hit.site, hit)),
  ].sort((a, b) => a.arrivalMs - b.arrivalMs);
  const batches: Batch[] = [];
  for (let part = 0; part * BATCH_MS < SPAN_MS + DELAY_MAX_MS; part += 1)
    for (const topic of ['users', 'hits']) {
      const own = arrivals.filter((one) => one.topic === topic && Math.floor(one.arrivalMs / BATCH_MS) === part);
      if (own.length > 0) batches.push({ topic, events: own.map(({ event }) => event) });
    }
  return { batches, expected: () => queried(hits, changes) };
}

/** By case, its results as `comparable` gives them. */
function queried(hits: readonly Hit[], changes: ReturnType<typeof rowsOf>['changes']) {
  const database = new DatabaseSync(':memory:');
  try {
    database.exec(`CREATE TABLE hits (n, at INTEGER, site, user, path, ms, status); CREATE INDEX by_site ON hits (site, at);
      CREATE TABLE changes (at INTEGER, user, plan, seats)`);
    const addHit = database.prepare('INSERT INTO hits VALUES (CAST(? AS INTEGER), ?, ?, ?, ?, ?, ?)');
    for (const { n, at, site, user, path, ms, status } of hits) addHit.run(n, at, site, user, path, ms, status);
    const addChange = database.prepare('INSERT INTO changes VALUES (?, ?, ?, ?)');
    for (const { at, user, row } of changes) addChange.run(at, user, row?.plan ?? null, row?.seats ?? null);
    const results = Object.entries(SQL_CASES).map(([name, { sql }]) => {
      const { list } = database.prepare(`SELECT json_group_array(json(result)) AS list FROM (${sql})`).get() as {
        list: string;
      };
      return [name, comparable(name, JSON.parse(list))] as const;
    });
    return new Map(results);
  } finally {
    database.close();
  }
}

/** Sorted lines. SQLite prints only 15 digits of a mean. */
export function comparable(name: string, results: readonly unknown[]): readonly string[] {
  const rows = results as readonly { readonly key?: string; readonly count?: number }[];
  const latest = [...new Map(rows.map((row) => [row.key, row])).values()].filter(({ count }) => count !== 0);
  const rounded = (_: string, value: unknown) => (typeof value === 'number' ? Number(value.toPrecision(12)) : value);
  return (SQL_CASES[name]?.isTable ? latest : rows).map((row) => JSON.stringify(row, rounded)).sort();
}

export function sqlTopics(partitions: number) {
  return Object.fromEntries(INPUTS.map((topic) => [topic, { partitions }]));
}

/** For a real app. Its batches are small, so that a kill comes between commits. */
export function sqlConfig(definitions: readonly PipelineDefinition[]): NonNullable<StartOptions['config']> {
  const settings = definitions.map(({ name }) => ({ name, handling: { batchMax: 20 } }));
  const ensemble = { replicas: 1, clientPort: null, dataDir: 'data' };
  return unchecked({ ensemble, propagator: 'log', topics: sqlTopics(2), pipelines: [...definitions, ...settings] });
}
