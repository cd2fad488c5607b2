// timeout: 1500s
/** examples/analytics as its README says, compared with SQLite. `HITS=100000 OUTAGE_SECONDS=60` plays the full size. */

import { once } from 'node:events';
import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { gzipSync } from 'node:zlib';
import type { Dashboard } from '../../runtime/app/api/page-server/dashboard.ts';
import { assertAccessible, lookAt } from '../page/browser.ts';
import { hasBrowser, Looking } from '../page/looking.ts';
import { eventually } from '../support/eventually.ts';
import { makePageProject } from '../support/page-files.ts';
import { assert, suite } from '../support/suite.ts';
import { runThreadkeeper, ThreadkeeperProcess } from '../support/threadkeeper-process.ts';
import {
  ANALYTICS,
  accessLogOf,
  countryOf,
  type Hit,
  importExample,
  MARKUP,
  seededHits,
  sqlTablesOf,
} from './analytics-hits.ts';

const t = suite('programs/analytics', { timeoutMs: 1_400_000 });
const HITS = seededHits(Number(process.env.HITS ?? 1500));
const OUTAGE_MS = 1000 * Number(process.env.OUTAGE_SECONDS ?? 0);
const PATIENT = { withinMs: 120_000 + 3 * HITS.length, everyMs: 200 };

const { path: cwd, remove } = makePageProject({ text: '', files: new Map() });
const children: ThreadkeeperProcess[] = [];
let url = '';
/** The country service fails once it has given so many responses. */
let responsesLeft = Infinity;
const countries = createServer((request, response) => {
  const country = countryOf(request.url ?? '');
  if (--responsesLeft < 0) response.writeHead(503).end();
  else response.writeHead(country === null ? 404 : 200).end(country);
});

t.before(async () => {
  cpSync(ANALYTICS, cwd, { recursive: true, filter: (path) => path !== join(ANALYTICS, 'data') });
  await once(countries.listen(0, '127.0.0.1'), 'listening');
});

t.after(async () => {
  await Promise.all(children.map((child) => child.kill9()));
  countries.close();
  remove();
});

function run(main: string, ...args: readonly string[]): ThreadkeeperProcess {
  const env = { PORT: '0', COUNTRY_URL: `http://127.0.0.1:${(countries.address() as AddressInfo).port}` };
  const child = new ThreadkeeperProcess(args, { cwd, main, env });
  children.push(child);
  return child;
}

async function serve(): Promise<ThreadkeeperProcess> {
  const server = run('main.mjs');
  await eventually(() => /dashboard is at \S+\n/.test(server.stdout));
  url = /dashboard is at (\S+)/.exec(server.stdout)?.[1] ?? '';
  return server;
}

function importLog(hits: readonly Hit[]): ThreadkeeperProcess {
  writeFileSync(join(cwd, 'access.log'), accessLogOf(hits));
  return run('import.mjs', 'shop', 'access.log');
}

async function ask<Result>(name: string, params: object = {}): Promise<Result> {
  const response = await fetch(`${url}/admin/api/${name}?params=${encodeURIComponent(JSON.stringify(params))}`);
  const text = await response.text();
  assert.ok(response.ok, text);
  return JSON.parse(text);
}

const post = (site: string, hit: unknown) =>
  fetch(`${url}/hits?site=${site}`, { method: 'POST', body: JSON.stringify(hit) });
const cardOf = async () => (await ask<Dashboard>('dashboard')).pipelines[0];
const isWaiting = async () => (await cardOf())?.findings.some(({ code }) => code === 'target-away') === true;
const visitorsNow = async () => ((await (await fetch(`${url}/report?site=blog`)).json()) as { now: number }).now;
const countDays = async () =>
  (await ask<{ entries: unknown[] }>('keys.history', { pipeline: 'site/days', key: 'shop', limit: 1000 })).entries
    .length;

type Result = Record<'hits' | 'visitors' | 'pages' | 'countries', unknown> & {
  start: string;
  visits: number;
  bounceRate: number;
};

async function assertEqualsSql(hits: readonly Hit[]): Promise<void> {
  const rowsOf = async (table: string, fieldsOf: (result: Result) => unknown[]) => {
    const params = { pipeline: `site/${table}`, key: 'shop', limit: 1000 };
    const { entries } = await ask<{ entries: { value: Result }[] }>('keys.history', params);
    return entries.map(({ value }) => [Date.parse(value.start), ...fieldsOf(value)]);
  };
  const { hours, days, visits } = sqlTablesOf(hits);
  assert.equal(await rowsOf('hours', (hour) => [hour.hits, hour.visitors]), hours);
  assert.equal(await rowsOf('days', (day) => [day.hits, day.visitors, day.pages, day.countries]), days);
  assert.equal(await rowsOf('visits', (day) => [day.visits, Math.round(day.visits * day.bounceRate)]), visits);
  assert.is((await cardOf())?.letters, 0);
}

t(
  'it equals SQLite through an outage, a kill, a deploy that adds a table, and an import behind live hits',
  async () => {
    const first = HITS.filter((_, at) => at % 50 !== 49);
    let server = await serve();
    responsesLeft = HITS.length / 50;
    const importing = importLog(first);
    await eventually(isWaiting, PATIENT);
    await pause(OUTAGE_MS);
    await eventually(async () => {
      const card = await cardOf();
      return card !== undefined && card.handled + card.work.waiting >= first.length;
    }, PATIENT);
    await importing.kill9();
    responsesLeft = HITS.length / 25;
    await eventually(() => responsesLeft < 0, PATIENT);
    await server.kill9();

    responsesLeft = HITS.length / 25;
    server = await serve();
    await eventually(isWaiting, PATIENT);
    await server.signal('SIGTERM');
    const [, table] = /^```js\n(from.+)$/m.exec(readFileSync(join(cwd, 'README.md'), 'utf8')) ?? [];
    writeFileSync(join(cwd, 'site.mjs'), readFileSync(join(cwd, 'site.mjs'), 'utf8').replace('  ];', `${table}];`));
    responsesLeft = Infinity;
    await serve();
    const live = ['10.0.0.1', '10.0.0.2', '10.0.0.1'].map((ip) => ({ at: 0, ip, path: MARKUP, agent: '' }));
    for (const hit of live) assert.is((await post('blog', hit)).status, 202);
    await eventually(async () => (await visitorsNow()) === 2, PATIENT);
    // No backfill has had a chance to repair anything.
    await eventually(() => assertEqualsSql(first).then(() => true), { everyMs: 2000 });

    const daysBefore = await countDays();
    let fewestDays = daysBefore;
    const grown = importLog([...first, ...HITS.filter((_, at) => at % 50 === 49)]);
    let exitCode: number | null | undefined;
    void grown.ended.then((code) => (exitCode = code));
    // The page never goes blank.
    await eventually(async () => {
      fewestDays = Math.min(fewestDays, await countDays());
      return exitCode !== undefined;
    }, PATIENT);
    assert.equal([exitCode, fewestDays], [0, daysBefore], grown.stderr);
    assert.match(grown.stdout, 'imported');
    await assertEqualsSql(HITS);
    const paths = await ask<{ entries: { key: string; state: number }[] }>('keys.states', {
      pipeline: 'site/paths',
      limit: 1000,
    });
    assert.equal(
      paths.entries.map(({ key, state }) => [key, state]),
      sqlTablesOf([...HITS, ...live]).paths,
    );
  },
);

t('both pages follow a hit, and show markup in its path as text', async () => {
  if (!hasBrowser) return console.log('programs/analytics: no page test, there is no Chromium');
  await post('shop', { path: MARKUP, ip: '10.0.0.5' });
  const looking = await Looking.begin();
  try {
    const page = await looking.at(`${url}/?site=shop`, { colorScheme: 'dark' });
    await page.getByText('1 visitor now').waitFor();
    await post('shop', { path: MARKUP, ip: '10.0.0.6' });
    await page.getByText('2 visitors now').waitFor();
    await page.getByRole('button').nth(25).click();
    for (const text of ['/articles/0', 'Namibia']) await page.getByText(text).waitFor();
    await lookAt(page, 'analytics');
    await page
      .getByRole('button', { name: /: [1-9]/ })
      .last()
      .click();
    await page.getByText(MARKUP).waitFor();
    await assertAccessible(page);
    assert.is(await page.locator('main :is(script, img)').count(), 0);

    await page.getByRole('link', { name: 'The pipeline' }).click();
    await page.getByRole('row', { name: 'shop' }).getByText(MARKUP).waitFor();
    await page.getByRole('link', { name: 'shop' }).click();
    await page.getByRole('heading', { name: /History of shop \d+ windows/ }).waitFor();
    assert.is(await page.locator('main :is(script, img)').count(), 0);
    await lookAt(page, 'analytics-admin');
  } finally {
    await looking.end();
  }
});

t('it refuses a bad hit, and the visitors now return to zero', async () => {
  for (const bad of [null, { path: 1 }, { path: '/', ip: 'me' }, { path: 'x'.repeat(200_000) }])
    assert.is((await post('blog', bad)).status, 400);
  assert.is((await post('', { path: '/' })).status, 400);
  const to = new Date(Date.now() + 300_000).toISOString();
  const { exitCode, stderr } = await runThreadkeeper(['events', 'advance', 'site', '--to', to, '--yes'], { cwd });
  assert.equal([exitCode, await visitorsNow()], [0, 0], stderr);
});

t('it reads the usual forms of a log, and imports nothing of one with a bad line', async () => {
  const { readAccessLog } = await importExample('access-log.mjs');
  const read = (content: string | Buffer) => {
    writeFileSync(join(cwd, 'some.log'), content);
    return readAccessLog('shop', join(cwd, 'some.log'));
  };
  const common = '::1 - ada lovelace [01/Mar/2024:00:30:00 +0100] "GET /é?a=b.css HTTP/2.0" 304 -';
  const line = `${common} "-" "a \\"b\\"" 0.012`;
  for (const form of [common, `\ufeff${line}\r\n\r\n`, gzipSync(line), Buffer.from(`\ufeff${line}`, 'utf16le')]) {
    const {
      events: [{ time, data }],
      problems,
    } = await read(form);
    assert.equal([time, data.ip, data.path, problems], ['2024-02-29T23:30:00.000Z', '::1', '/é', []]);
  }
  await read([line, line.replace('é', 'a.png'), line.replace('01/Mar', '30/Feb'), `${common} "-" "cut`].join('\n'));
  const refused = run('import.mjs', 'shop', 'some.log');
  assert.is(await refused.ended, 1);
  assert.match(refused.stdout, '1 page views, 1 other requests, 2 bad lines');
  assert.match(refused.stderr, /some.log:3: expected a time.*\nsome.log:4: expected a line.*\nnothing was imported/);
});

t('it finds the visitor after a virtual host, and in a list of forwarded addresses', async () => {
  const { readAccessLog } = await importExample('access-log.mjs');
  const read = (...lines: readonly string[]) => {
    writeFileSync(join(cwd, 'some.log'), lines.join('\n'));
    return readAccessLog('shop', join(cwd, 'some.log'));
  };
  const rest = '- ada lovelace [01/Mar/2024:00:30:00 +0100] "GET / HTTP/2.0" 200 5 "-" "Firefox"';
  const hosts = ['example.com', 'example.com:443', '10.0.0.5', '10.0.0.5:80', '[::1]:443', '::1', '_', '-'];
  const lists = ['192.0.2.7, 10.0.0.1', '192.0.2.7,10.0.0.1,::1', '"192.0.2.7, 10.0.0.1"', 'unknown, 192.0.2.7'];
  for (const line of [
    ...hosts.map((host) => `${host} 192.0.2.7 ${rest}`),
    ...lists.flatMap((list) => [`${list} ${rest}`, `10.0.0.5 ${list} ${rest}`, `${list} 10.0.0.2 ${rest}`]),
    `10.0.0.2 ${rest} "192.0.2.7, 10.0.0.1"`,
    `192.0.2.7 ${rest} "198.51.100.1"`,
  ]) {
    const { events, problems } = await read(line);
    assert.equal([events[0]?.data.ip, problems], ['192.0.2.7', []], line);
  }
  assert.is((await read(`10.0.0.2 ${rest} "-"`)).events[0].data.ip, '10.0.0.2');
  assert.match((await read(`example.com - ${rest}`)).problems[0], "expected a visitor's IP address");

  await read(`a.example:80 ::1 ${rest}`, `a.example:443 ::1 ${rest}`, `b.example:80 ::1 ${rest}`, 'bad');
  const refused = run('import.mjs', 'shop', 'some.log');
  assert.is(await refused.ended, 1);
  assert.match(refused.stderr, 'some.log has 2 virtual hosts, such as a.example and b.example. They all count as shop');
});

t.run();
