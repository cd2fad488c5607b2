/** `threadkeeper query` against an app on the event log. */

import { existsSync, mkdirSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { defineHandler } from '../../../core/hooks/index.ts';
import type { Runtime } from '../../../runtime/app/index.ts';
import { eventually } from '../../support/eventually.ts';
import { findFreePorts } from '../../support/free-ports.ts';
import { start } from '../../support/start-runtime.ts';
import { assert, suite } from '../../support/suite.ts';
import { makeTemporaryDirectory } from '../../support/temporary-directory.ts';
import { runThreadkeeper, ThreadkeeperProcess } from '../../support/threadkeeper-process.ts';
import { unchecked } from '../../support/unchecked.ts';
import { commandsFor, KEYS, meter, READINGS, sumOf } from './support.ts';

const t = suite('scenario/query/command', { timeoutMs: 120_000 });
const directory = makeTemporaryDirectory('query');
const idle = defineHandler({ name: 'idle', state: true, create: () => ({ handle() {} }) });
let [app, clientPort]: [Runtime, number] = [null as never, 0];
const processFlags = () => ['--client-port', `${clientPort}`];
const { run, query, printed, rows, refusal } = commandsFor(processFlags);

t.before(async () => {
  [clientPort = 0] = await findFreePorts(1);
  const ensemble = { clientPort, replicas: 1, dataDir: join(directory.path, 'data'), forceSync: false };
  const topics = { readings: { partitions: 3 }, 'odd.events': {}, large: {}, brief: { propagator: 'memory' } };
  const pipelines = [unchecked<never>(meter), { name: 'carts', topic: 'carts', handler: { use: idle, threads: 0 } }];
  app = await start({ config: { ensemble, propagator: 'log', topics, pipelines }, log() {} });
  await app.publish('readings', READINGS);
  await app.catchUp('meter');
  const data = 'x'.repeat(10_000);
  for (let n = 0; n < 24; n += 1) await app.publish('large', Array(100).fill({ type: 'large', data }));
});

t.after(async () => {
  await app.close();
  directory.remove();
});

function folder(name: string): string {
  mkdirSync(join(directory.path, name));
  return join(directory.path, name);
}

t('a topic, a table and a history give what plain code computes from the events', async () => {
  const [total, keys] = [sumOf(READINGS), KEYS.toSorted()];
  const sumOfKey = (key: string, since = '') =>
    sumOf(READINGS.filter(({ partitionkey, time }) => partitionkey === key && time >= since));
  assert.equal(await rows("select count(*), sum(data->>'wh'), count(distinct id) from readings"), [[240, total, 240]]);
  assert.equal(await rows('select count(*), sum(wh) from "meter/days/history"'), [[12, total]]);
  assert.equal(
    await rows('select key, wh, start, partial from "meter/days" order by key'),
    keys.map((key) => [key, sumOfKey(key, '2024-01-03'), '2024-01-03T00:00:00.000Z', 0]),
  );
  const joined = `select r.key, sum(data->>'wh') - t.value from readings r join "meter/totals" t using (key) group by 1`;
  assert.equal(
    await rows(joined),
    keys.map((key) => [key, 0]),
  );
});

t('--since and --until go by the times of events, and by the starts of windows', async () => {
  const day = ['--since', '2024-01-02', '--until', '2024-01-03'];
  const expected = [[sumOf(READINGS.slice(96, 192))]];
  assert.equal(await rows(...day, "select sum(data->>'wh') from readings"), expected);
  assert.equal(await rows(...day, 'select sum(wh) from "meter/days/history"'), expected);
  assert.equal(await rows("select count(*) from readings where time > datetime('2024-01-03 11:00')"), [[3]]);
});

t('text, bytes, missing keys and fields with awkward names are all readable', async () => {
  await app.publish('odd.events', [
    { id: '1', type: 'text', datacontenttype: 'text/plain', data: 'GET /', time: '2024-01-01T01:00:00+01:00' },
    { id: '2', type: 'bytes', data_base64: '/wA=', partitionkey: 'b' },
    { id: '3', type: 'frame-like', data_base64: 'AAAAAAE=', partitionkey: 'b' },
    { id: '4', type: 'none' },
    { id: '5', type: 'json', data: { order: 7 } },
  ]);
  assert.equal(await rows(`select key, data->>'$', data->>'order' from "odd.events" order by id`), [
    [null, 'GET /', null],
    ['b', '{"base64":"/wA="}', null],
    ['b', '{"base64":"AAAAAAE="}', null],
    [null, null, null],
    [null, '{"order":7}', 7],
  ]);
  assert.equal(await rows(`select time from "odd.events" where id = '1'`), [['2024-01-01T00:00:00.000Z']]);
  const state = { key: 'k', value: 5, order: 7, "it's": true, 'a"b': 1, twin: 1, Twin: 2 };
  await app.setState('carts', 'ada', { state });
  for (const [key, bare] of Object.entries({ nine: 9, ten: 10 })) await app.setState('carts', key, { state: bare });
  const fields = `select key, value->>'key', value->>'value', "order", "it's", value->>'Twin' from "carts:state" limit 1`;
  assert.equal(await rows(fields), [['ada', 'k', 5, 7, 1, 2]]);
  assert.equal(await rows(`select value / 2 from "carts:state" where key <> 'ada' order by value`), [[4], [5]]);
  assert.match(await refusal('select twin from "carts:state"'), "write value->>'twin'");
});

t('it prints a table, CSV in which no text is a formula, and JSON that loses no column or digit', async () => {
  const sql = "select distinct key, -1 n, null gap from readings where key < 'p' order by key";
  assert.is(
    await printed(sql),
    'key           n   gap\n=1+1          -1  -\nhall          -1  -\no\'neil, "jr"  -1  -\n',
  );
  assert.is(await printed('--csv', sql), 'key,n,gap\n\'=1+1,-1,\nhall,-1,\n"o\'neil, ""jr""",-1,\n');
  assert.is(await printed('--json', 'select 9007199254740993 a, 2 a;'), '[{"a":9007199254740993,"a:1":2}]\n');
  assert.is(await printed('--json', 'select 1 where 0'), '[]\n');
  assert.is((await rows('select a.id from readings a, readings b where b.offset < 3')).length % 240, 0);
  assert.not.match(await printed('select char(27)'), '\x1b');
});

t('without a statement, it lists the names and their columns', async () => {
  const listed = await rows();
  const names = 'carts:state carts:topic large meter/days meter/days/history meter/totals odd.events readings';
  assert.equal(listed.map(([name]) => name).sort(), names.split(' '));
  assert.match(String(listed.find(([name]) => name === 'meter/days')), /table,key, value, partial, .*wh/);
  assert.match(await printed(), /^"meter\/days" +kept table +key/m);
});

t('a mistake gets advice', async () => {
  const advice = {
    'select * from reading': 'there is no topic or table reading. Did you mean readings?',
    'select * from meter': 'Did you mean "meter/days" or',
    'select * from meter/days': 'in double quotes: "meter/days"',
    'select * from odd.events': 'in double quotes: "odd.events"',
    'select * from carts': /several meanings: write "carts:\w+" or "carts:\w+"/,
    'select * from brief': 'give it the propagator log or kafka',
    'select wh from readings': "write data->>'wh'",
    'select tme from readings': 'Did you mean time?',
    'select order from readings': 'near "order": syntax error. If order is a name',
    'select (1': 'incomplete input',
  };
  for (const [sql, expected] of Object.entries(advice)) assert.match(await refusal(sql), expected);
  assert.match(await refusal('select', '1'), 'put the statement in quotes');
  const { exitCode, stderr } = await query("select key->>'a' from readings");
  assert.equal([exitCode, stderr], [1, 'threadkeeper: malformed JSON\n']);
});

t('it takes one select, and no statement creates a file', async () => {
  const file = join(directory.path, 'made.sqlite');
  const writing = [
    `attach '${file}' as other`,
    `/* select */ vacuum into '${file}'`,
    'delete from readings',
    "with some as (select 1) replace into readings (key) values ('a')",
    'pragma query_only = off',
    '',
  ];
  for (const sql of writing) assert.match(await refusal(sql), 'query only reads');
  assert.match(await refusal(`select 1; attach '${file}' as other`), 'this has several');
  assert.equal(await rows("with a as (select ';') select replace('a', 'a', 'b') from a -- ; delete"), [['b']]);
  assert.not.ok(existsSync(file));
});

t('it copies only what the statement names', async () => {
  // The file size limit has no room for the large topic.
  const options = { shell: 'ulimit -f 1024; exec "$@"', env: { SQLITE_TMPDIR: folder('named') } };
  const sql = "with large as (select 'large' large) select count(*) n from readings, large";
  assert.is((await runThreadkeeper(['query', sql, ...processFlags()], options)).stdout, 'n\n240\n');
});

t('a disk without room ends it with advice, and leaves no file', async () => {
  const SQLITE_TMPDIR = folder('full');
  const options = { shell: 'ulimit -f 1024; exec "$@"', env: { SQLITE_TMPDIR } };
  for (const words of [['select count(*) from large'], ['--into', join(SQLITE_TMPDIR, 'copy.sqlite'), 'large']]) {
    const { exitCode, stdout, stderr } = await runThreadkeeper(['query', ...words, ...processFlags()], options);
    assert.equal([exitCode, stdout, readdirSync(SQLITE_TMPDIR)], [1, '', []], stderr);
    assert.match(stderr, new RegExp(`query cannot write .*${SQLITE_TMPDIR}.*Free some space`));
  }
});

t('Ctrl-C ends a statement that would run for ever, and leaves no file', async () => {
  const SQLITE_TMPDIR = folder('interrupted');
  const sql =
    'with recursive n(i) as (select count(*) from large union all select i + 1 from n) select i from n where i < 4000';
  const running = new ThreadkeeperProcess(['query', sql, ...processFlags()], { env: { SQLITE_TMPDIR } });
  await eventually(() => running.stdout.includes('3399'), { withinMs: 60_000 });
  assert.equal([await running.signal('SIGINT'), readdirSync(SQLITE_TMPDIR)], [null, []]);
});

t('--into writes a new file, which appears only once it is complete', async () => {
  const path = folder('into');
  const file = join(path, 'copy.sqlite');
  const running = new ThreadkeeperProcess(['query', '--into', file, 'large', ...processFlags()], {});
  await eventually(() => readdirSync(path).length > 0, { withinMs: 60_000, everyMs: 1 });
  assert.equal([await running.signal('SIGINT'), readdirSync(path)], [null, []]);
  assert.match(running.stderr, `interrupted, so ${file} was not written`);

  assert.equal(await rows('--into', file, 'readings', 'meter/days/history'), [
    ['readings', 240],
    ['meter/days/history', 12],
  ]);
  using database = new DatabaseSync(file);
  const sums = database.prepare(`select sum(wh) wh, (select count(*) from readings) n from "meter/days/history"`).get();
  assert.equal({ ...sums }, { wh: sumOf(READINGS), n: 240 });
  assert.match(await refusal('--into', file, 'readings'), 'exists already');
});

t('events tail selects a key, and ends before a position', async () => {
  const ids = async (...flags: string[]) => {
    const { stdout, stderr, exitCode } = await run('events', 'tail', 'readings', '--json', ...flags);
    assert.is(exitCode, 0, stderr);
    return stdout.match(/(?<="id":")r\d+/g) ?? [];
  };
  assert.equal(await ids('--key', 'hall', '-n', '3'), ['r228', 'r232', 'r236']);
  const [[offset] = []] = await rows("select offset from readings where id = 'r8'");
  assert.equal(await ids('--key', 'hall', '--to', `${offset}`), ['r0', 'r4']);
  assert.equal(await ids('--key', 'hall', '--from', 'start', '--to', `${offset}`), ['r0', 'r4']);
  assert.equal(await ids('--from', 'start', '--to', '1h'), []);
});

t('an erased key is in no result', async () => {
  await app.erase('hall');
  for (const name of ['readings', 'meter/days', 'meter/days/history', 'meter/totals'])
    assert.equal(await rows(`select count(distinct key), sum(key = 'hall') from "${name}"`), [[3, 0]], name);
});

t.run();
