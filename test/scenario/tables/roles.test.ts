/** `query` and `query$` in each role of a process. */

import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { firstValueFrom } from 'rxjs';
import { connectRuntime } from 'threadkeeper/client';
import { defineHandler, definePlugin, defineTable } from 'threadkeeper/plugin';
import { moduleUrl } from '../../../runtime/kit/own-files.ts';
import { eventually } from '../../support/eventually.ts';
import { findFreePorts } from '../../support/free-ports.ts';
import { joinRuntime } from '../../support/join-runtime.ts';
import { openKafkaSite } from '../../support/kafka-site.ts';
import { assert, suite } from '../../support/suite.ts';
import { filesWith, keyed, tableApps, watch } from '../../support/table-apps.ts';
import { runThreadkeeper } from '../../support/threadkeeper-process.ts';

const t = suite('scenario/tables/roles', { timeoutMs: 180_000 });
const apps = tableApps(t);
const columns = { n: 'integer' } as const;
const SUM = 'select sum(n) n from t';
const copy = defineHandler({
  name: 'copy',
  topic: 't',
  state: true,
  create: () => ({ handle: ({ data }) => ({ state: data ?? null }) }),
});
const tables = [defineTable('t', { rows: 'latest', columns }), defineTable('kept', { from: copy, columns })];

t("a guest's live query continues when it takes over, and when a worker takes over from it", async () => {
  const config = {
    ensemble: { dataDir: apps.path('data'), replicas: 1, clientPort: null },
    pipelines: [{ name: 'copy', topic: 't', handler: copy }],
    tables: { t: { rows: 'latest', columns }, kept: { from: 'copy', columns } },
  };
  const join = (pipelines: boolean) => joinRuntime({ config, pipelines, log() {} });
  const first = await join(true);
  const web = await join(false);
  const seen = watch(web.query$(SUM));
  try {
    await web.publish('t', keyed({ a: { n: '9007199254740993' } }));
    assert.equal(await web.query(SUM), [{ n: 9_007_199_254_740_993n }]);
    await web.publish('t', keyed({ a: { n: 1 } }));
    await first.stop();
    await web.publish('t', keyed({ b: { n: 2 } }));
    assert.equal(await web.query(SUM), [{ n: 3 }]);
    await assert.rejects(() => web.query('select * from kept'), /runs no pipeline copy: start its worker/);
    const second = await join(true);
    await second.publish('t', keyed({ c: { n: 4 } }));
    await eventually(() => seen.results.at(-1)?.[0]?.n === 7);
    await web.catchUp('copy');
    assert.equal(await web.query('select sum(n) n from kept'), [{ n: 7 }]);
    await second.stop();
  } finally {
    await Promise.all([web.stop(), first.stop()]);
  }
  assert.is(await eventually(() => seen.end), 'complete');
});

t('a guest that has only tables takes over from a script that has none', async () => {
  const ensemble = { dataDir: apps.path('data'), replicas: 1, clientPort: null };
  const join = (more: object) => joinRuntime({ config: { ensemble, ...more }, log() {} });
  const declared = { tables: { t: { rows: 'latest', columns } } };
  const all = [await join({ topics: { t: {} } })];
  try {
    await all[0]?.publish('t', keyed({ a: { n: 1 } }));
    all.push(await join(declared), await join(declared));
    for (const one of all) assert.equal(await one.query(SUM), [{ n: 1 }]);
    assert.equal(await Promise.all(all.map(({ role$ }) => firstValueFrom(role$))), ['guest', 'owner', 'guest']);
  } finally {
    for (const one of all.toReversed()) await one.stop();
  }
});

t('a remote client asks, and learns why a live query has failed', async () => {
  const [port = 0] = await findFreePorts(1);
  const app = apps.open({ handlers: [copy], tables, config: { ensemble: { ui: { port } } } });
  await app.publish('t', keyed({ a: { n: 1 } }));
  const remote = await connectRuntime(`http://127.0.0.1:${port}`);
  try {
    assert.equal(
      await remote.query('select n from t where time <= ? and key in (select value from json_each(?))', [
        new Date(),
        ['a'],
      ]),
      [{ n: 1 }],
    );
    const wrong = watch(remote.query$('select m from t'));
    assert.match(String(await eventually(() => wrong.end)), /QueryError: no such column: m/);
  } finally {
    await remote.close();
  }
});

t('a read-only API takes no SQL, and still gives the first rows', async () => {
  const [port = 0] = await findFreePorts(1);
  const app = apps.open({ handlers: [copy], tables, config: { ensemble: { ui: { port, readOnly: true } } } });
  await app.publish('t', keyed({ a: { n: 1 } }));
  await app.query(SUM);
  const post = (name: string, params: object) =>
    fetch(`http://127.0.0.1:${port}/api/${name}`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(params),
    });
  for (const name of ['runtime.query', 'runtime.liveQuery'])
    assert.is((await post(name, { request: { sql: SUM, parameters: {} } })).status, 403);
  assert.match(await (await post('tables.rows', { name: 't' })).text(), /"columns":\["key","n",.*"rows":\[\["a",1,/);
});

t('a plugin follows a query from its apply, and its wrong one harms nothing', async () => {
  const sums: unknown[] = [];
  const plugin = definePlugin({
    name: 'board',
    apply({ app }) {
      app.query$?.(SUM).subscribe(([row]) => sums.push(row?.n));
      app.query$?.('select * from typo').subscribe(() => {});
    },
  });
  await apps.open({ handlers: [copy], tables, plugins: [plugin] }).publish('t', keyed({ a: { n: 5 } }));
  await eventually(() => sums.at(-1) === 5 && apps.lines.some((line) => /plugin board .*no table typo/.test(line)));
});

t("it works with ownThread, and in a handler's thread", async () => {
  const main = apps.path('main.mjs');
  writeFileSync(main, `await (await import('${moduleUrl('./own-thread-app.ts', import.meta.url)}')).main();`);
  const { stdout, stderr, exitCode } = await runThreadkeeper([], {
    main,
    cwd: apps.path(),
    nodeArgs: process.execArgv,
  });
  assert.match(stdout, JSON.stringify(Array(3).fill([{ cents: 250 }])), stderr);
  assert.is(exitCode, 0);
});

t('config lint refuses an expression that a start would refuse', async () => {
  const config = {
    tables: { t: { rows: 'latest', columns: { ...columns, twice: { type: 'integer', as: '2 * m' } } } },
  };
  writeFileSync(apps.path('.threadkeeperrc.json'), JSON.stringify(config));
  const { stdout, exitCode } = await runThreadkeeper(['config', 'lint'], {
    cwd: apps.path(),
    nodeArgs: process.execArgv,
  });
  assert.match(stdout, /^error .*tables\.t\.columns\.twice\.as: .*no such column: m/);
  assert.is(exitCode, 2);
});

t('on Kafka, each process has the rows, a web process asks a worker for state, and an erase reaches all', async () => {
  const site = await openKafkaSite(2);
  try {
    const startApp = (name: string) =>
      site.startApp(name, { handlers: [copy], tables, pipelines: !name.startsWith('web') });
    const [a, b, web, away] = [
      await startApp('a'),
      await startApp('b'),
      await startApp('web'),
      await startApp('web-away'),
    ];
    await site.untilShared(a, 'copy', 2);
    assert.equal(
      (await a.status()).tables?.map(({ state }) => state),
      ['unused', 'unused'],
    );
    assert.not.ok(readdirSync(site.path, { recursive: true }).join().includes('@tables'));
    const seen = watch(web.query$('select sum(n) n from kept'));
    await web.publish('t', keyed({ 'secret-key': { n: 1 }, x: { n: 2 }, y: { n: 4 } }));
    for (const app of [a, b, web, away]) assert.equal(await app.query(SUM), [{ n: 7 }]);
    await seen.until([{ n: 7 }]);
    await away.stop();
    await a.erase('secret-key');
    for (const name of ['a', 'b', 'web']) assert.equal(filesWith(`${site.path}/${name}`, 'secret-key'), []);
    for (const app of [a, b, web, await startApp('web-away'), await startApp('web-new')])
      assert.equal(await app.query(`${SUM} union all select sum(n) from kept`), [{ n: 6 }, { n: 6 }]);
    await eventually(() => filesWith(site.path, 'secret-key').length === 0);
    await b.publish('t', keyed({ 'secret-key': { n: 10 } }));
    assert.equal(await web.query(SUM), [{ n: 16 }]);
    await seen.until([{ n: 16 }]);
  } finally {
    await site.close();
  }
});

t('on Kafka, the command reads the tables of the process that it asks', async () => {
  const site = await openKafkaSite(2);
  try {
    const app = await site.startApp('a', { handlers: [copy], tables });
    await app.publish('t', keyed({ x: { n: 2 }, y: { n: 4 }, z: { n: 8 } }));
    await app.publish('t', keyed({ z: null }));
    await app.catchUp('copy');
    const sql = `${SUM} union all select sum(n) from kept union all select count(*) from "t:topic"`;
    mkdirSync(`${site.path}/a`, { recursive: true });
    writeFileSync(`${site.path}/a/.threadkeeperrc.json`, JSON.stringify(site.optionsOf('a').config));
    const { stdout, stderr } = await runThreadkeeper(['query', '--csv', sql], {
      cwd: `${site.path}/a`,
      nodeArgs: process.execArgv,
    });
    assert.equal(stdout.trim().split(/\s+/), ['n', '6', '6', '4'], stderr);
  } finally {
    await site.close();
  }
});

t('on Kafka, an erase waits for each web process that has tables', async () => {
  const site = await openKafkaSite(2);
  try {
    const startApp = (name: string) => site.startApp(name, { handlers: [copy], tables, pipelines: name === 'worker' });
    const worker = await startApp('worker');
    const all = [worker, await startApp('web-1'), await startApp('web-2')];
    // Their periodic checks could be in time once.
    for (const key of ['secret-1', 'secret-2', 'secret-3']) {
      await worker.publish('t', keyed({ [key]: { n: 1 } }));
      for (const app of all) assert.equal(await app.query(SUM), [{ n: 1 }]);
      assert.not.equal(filesWith(`${site.path}/web-1`, key), []);
      const { left } = await worker.erase(key);
      assert.equal(filesWith(site.path, key), []);
      assert.not.ok(left.some(({ kind }) => kind === 'process'));
    }
  } finally {
    await site.close();
  }
});

t.run();
