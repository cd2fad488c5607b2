/** For examples/analytics: seeded hits, their access log, and their tables as SQLite computes them. */

import { join, resolve } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { pathToFileURL } from 'node:url';
import { Prng } from '../simulation/prng.ts';
import { bytesIn } from '../support/folder-bytes.ts';

export const ANALYTICS = resolve(import.meta.dirname, '../../../examples/analytics');
export const MARKUP = '/<script>document.title=1</script><img/src=x>';
const HOUR = 3_600_000;
const DAY = 24 * HOUR;
const BROWSER = 'Mozilla/5.0 (X11; Linux x86_64; rv:128.0) Gecko/20100101 Firefox/128.0';
const COUNTRIES = [
  'US',
  'US',
  'US',
  'DE',
  'DE',
  'NA',
  'NA',
  'IN',
  'GB',
  'BR',
  'JP',
  'FR',
  'CA',
  'NL',
  'AU',
  'SE',
  null,
];

export const importExample = (file: string) => import(pathToFileURL(join(ANALYTICS, file)).href);

export interface Hit {
  readonly at: number;
  readonly ip: string;
  readonly path: string;
  readonly agent: string;
}

export const countryOf = (ip: string) => COUNTRIES[Number(/\d*$/.exec(ip)?.[0]) % COUNTRIES.length] ?? null;

/** A week that ends a day ago, by time. Some pauses are just as long as the one that ends a visit. */
export function seededHits(count: number): readonly Hit[] {
  const [random, startMs, hits] = [new Prng(1), (Math.floor(Date.now() / DAY) - 8) * DAY, [] as Hit[]];
  while (hits.length < count) {
    const visitor = random.below(Math.ceil(count / 10));
    const ip = `10.${visitor >> 16}.${(visitor >> 8) & 255}.${visitor & 255}`;
    const agent = random.chance(0.02) ? 'Googlebot/2.1' : BROWSER;
    let at = startMs + 1000 * random.below((7 * DAY) / 1000);
    do {
      const page = random.below(1 + random.below(1 + random.below(500)));
      hits.push({ at, ip, path: page === 1 ? MARKUP : `/articles/${page}`, agent });
      at += 1000 * (random.chance(0.05) ? 1799 + random.below(3) : random.below(120));
    } while (hits.length < count && random.chance(0.7));
  }
  return hits.sort((a, b) => a.at - b.at);
}

/** As a server in India writes it. */
export function accessLogOf(hits: readonly Hit[]): string {
  const lines = hits.map(({ at, ip, path, agent }) => {
    const [, day, month, year, clock] = new Date(at + 5.5 * HOUR).toUTCString().split(' ');
    return `${ip} - - [${day}/${month}/${year}:${clock} +0530] "GET ${path}?from=mail HTTP/1.1" 200 5120 "-" "${agent}"\n`;
  });
  return lines.join('');
}

/** The bytes of the topic `hits`, and of everything else. */
export function diskOf(project: string) {
  const input = bytesIn(join(project, 'data/events/hits'));
  return { input, others: bytesIn(join(project, 'data')) - input };
}

const topOf = (column: string): string => `json((
  SELECT json_group_array(json_object('value', value, 'total', total)) FROM (
    SELECT ${column} AS value, count(*) AS total FROM hits WHERE at / ${DAY} = day AND value NOT NULL GROUP BY 1 ORDER BY 2 DESC, 1 LIMIT 10)))`;

/** Each row has its window's start, and then the table's fields. */
const QUERIES = {
  hours: `SELECT json_array(at / ${HOUR} * ${HOUR}, count(*), count(DISTINCT ip)) AS result FROM hits GROUP BY at / ${HOUR}`,
  days: `SELECT json_array(day * ${DAY}, hits, visitors, ${topOf('path')}, ${topOf('country')}) AS result
         FROM (SELECT at / ${DAY} AS day, count(*) AS hits, count(DISTINCT ip) AS visitors FROM hits GROUP BY 1)`,
  visits: `WITH marked AS (SELECT *, iif(at - lag(at) OVER (PARTITION BY ip ORDER BY at) < ${HOUR / 2}, 0, at) AS began FROM hits),
             placed AS (SELECT *, max(began) OVER (PARTITION BY ip ORDER BY at) AS start FROM marked),
             visits AS (SELECT start, count(*) AS hits FROM placed GROUP BY ip, start HAVING max(at) < 1000 * unixepoch() - ${HOUR / 2})
           SELECT json_array(start / ${DAY} * ${DAY}, count(*), sum(hits = 1)) AS result FROM visits GROUP BY start / ${DAY}`,
  paths: 'SELECT json_array(path, count(*)) AS result FROM hits GROUP BY path',
};

export function sqlTablesOf(hits: readonly Hit[]): Record<keyof typeof QUERIES, unknown> {
  const database = new DatabaseSync(':memory:');
  const rowsOf = (sql: string): unknown =>
    JSON.parse(
      (database.prepare(`SELECT json_group_array(json(result)) AS list FROM (${sql})`).get() as { list: string }).list,
    );
  try {
    database.exec('CREATE TABLE hits (at INTEGER, ip, path, country)');
    const add = database.prepare("INSERT INTO hits SELECT ?, ?, ?, ? WHERE ? NOT LIKE '%bot%'");
    for (const { at, ip, path, agent } of hits) add.run(at, ip, path, countryOf(ip), agent);
    const { hours, days, visits, paths } = QUERIES;
    return { hours: rowsOf(hours), days: rowsOf(days), visits: rowsOf(visits), paths: rowsOf(paths) };
  } finally {
    database.close();
  }
}
