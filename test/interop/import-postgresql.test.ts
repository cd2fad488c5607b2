// timeout: 600s
/** Three months are imported beside live events by the manual's commands, and the hours equal a query in PostgreSQL. */

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { joinRuntime } from '../support/join-runtime.ts';
import { readPage } from '../support/page-files.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper, startThreadkeeper } from '../support/threadkeeper-process.ts';
import { startPostgresql, writeDocumentedDriver } from './postgresql.ts';

const t = suite('interop/import with PostgreSQL', { timeoutMs: 400_000 });
const HOUR_MS = 3_600_000;
const ROOMS = ['hall', 'attic'];
const ends: (() => unknown)[] = [];

t.after(async () => {
  for (const end of ends.reverse()) await end();
});

function reading(ms: number, at: number) {
  const [time, partitionkey] = [new Date(ms).toISOString(), ROOMS[at % ROOMS.length] ?? ''];
  return { specversion: '1.0', type: 'reading', time, partitionkey, data: { wh: (at * 37) % 101 } };
}

/** Three readings per hour for 91 days, in no order. */
function historyBefore(endMs: number) {
  const length = 91 * 24 * 3;
  return Array.from({ length }, (_, at) => reading(endMs - (((at * 4099) % length) + 1) * (HOUR_MS / 3), at));
}

function commandsAfter(path: string, heading: string): string[] {
  return (
    readPage(path)
      .text.split(heading)[1]
      ?.match(/(?<=^npx )threadkeeper events .*/gm) ?? []
  );
}

async function startApp() {
  const database = await startPostgresql();
  const { path: cwd, remove } = makeTemporaryDirectory('import-postgresql');
  ends.push(remove, () => database.remove());
  await database.query('CREATE TABLE hours (room TEXT, start TIMESTAMPTZ, wh INTEGER, PRIMARY KEY (room, start))');
  await database.query('CREATE TABLE readings (event JSONB)');
  const window = { tumbling: { sizeMs: HOUR_MS }, aggregates: { wh: { by: 'sum', of: 'data.wh' } } };
  const upsert = {
    driver: writeDocumentedDriver(cwd),
    connection: database.connection,
    statement: 'INSERT INTO hours VALUES (?, ?, ?) ON CONFLICT (room, start) DO UPDATE SET wh = excluded.wh',
    params: ['data.key', 'data.start', 'data.wh'],
    handled: null,
  };
  const config = {
    ensemble: { replicas: 1, clientPort: 0 },
    topics: { readings: { partitions: 4 } },
    pipelines: [
      { name: 'hourly', topic: 'readings', operators: [{ use: 'window', options: window }], to: 'hours' },
      { name: 'table', topic: 'hours', handler: { use: 'sql', options: upsert } },
    ],
  };
  writeFileSync(join(cwd, '.threadkeeperrc.json'), JSON.stringify(config));
  const worker = await startThreadkeeper([], { cwd });
  ends.push(() => worker.kill9());
  const app = await joinRuntime({ cwd, env: {}, log() {} });
  ends.push(() => app.close());
  const run = async (line: string): Promise<string> => {
    const [command = '', file] = line.split(' < ');
    const input = file === undefined ? 'y\n' : readFileSync(join(cwd, file), 'utf8');
    const args = [...command.split(' ').slice(1), '--pid', String(worker.pid)];
    const { exitCode, stdout, stderr } = await runThreadkeeper(args, { cwd, input });
    assert.is(exitCode, 0, stdout + stderr);
    return stdout;
  };
  return { database, cwd, app, run };
}

t('after one reprocess, the hours equal a query over the history and the live events', async () => {
  const { database, cwd, app, run } = await startApp();
  // The launch is in the middle of an hour, which so has both kinds of events.
  const thisHourMs = Math.floor(Date.now() / HOUR_MS) * HOUR_MS;
  const launchMs = thisHourMs - 2.5 * HOUR_MS;
  const history = historyBefore(launchMs);
  const live = Array.from({ length: 32 }, (_, at) => reading(launchMs + Math.floor(at / 2) * 600_000, at));
  await app.publish('readings', live);
  writeFileSync(join(cwd, 'history.ndjson'), history.map((event) => JSON.stringify(event)).join('\n'));

  let isLive = true;
  const publishing = (async () => {
    for (; isLive; await pause(50)) {
      const event = reading(Date.now(), live.length);
      live.push(event);
      await app.publish('readings', event);
    }
  })();
  const [produce = '', reprocess = ''] = commandsAfter('docs/changing-streams.md', '## Import history');
  const [advance = ''] = commandsAfter('docs/windows.md', '## Close the last windows');
  const catchUp = async (): Promise<void> => {
    for (const name of ['hourly', 'table']) await app.catchUp(name);
  };
  try {
    await run(produce);
    await catchUp();
    assert.ok((await database.query('SELECT * FROM hours')).length < 20, 'the old events are late at first');
    await run(reprocess);
    await catchUp();
  } finally {
    isLive = false;
    await publishing;
  }

  await database.query(`INSERT INTO readings SELECT jsonb_array_elements('${JSON.stringify([...history, ...live])}')`);
  const assertEqualBefore = async (ms: number): Promise<void> => {
    const select = (from: string) =>
      database.query(`SELECT * FROM ${from} WHERE start < to_timestamp(${ms / 1000}) ORDER BY room, start`);
    const expected =
      await select(`(SELECT event->>'partitionkey' AS room, date_trunc('hour', (event->>'time')::timestamptz, 'UTC') AS start,
      sum((event->'data'->>'wh')::int)::int AS wh FROM readings GROUP BY 1, 2) AS query`);
    assert.ok(expected.length > 91 * 24, `${expected.length} rows`);
    assert.equal(await select('hours'), expected);
  };
  await assertEqualBefore(thisHourMs);

  const endMs = thisHourMs + 2 * HOUR_MS;
  const said = await run(advance.replace(/\S+$/, new Date(endMs).toISOString()));
  assert.match(said, /closes: [23] open windows of window.*warning: that time is in the future.*hourly is advanced/s);
  await catchUp();
  await assertEqualBefore(endMs);
});

t.run();
