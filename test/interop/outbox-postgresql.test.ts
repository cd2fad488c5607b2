/** The `outbox` generator against PostgreSQL, with the documented table and driver: each committed row takes effect once. */

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import pg from 'pg';
import { type Runtime, start } from '../../runtime/app/index.ts';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { startThreadkeeper, type ThreadkeeperProcess } from '../support/threadkeeper-process.ts';
import { type Postgresql, startPostgresql, writeDocumentedDriver } from './postgresql.ts';

const t = suite('interop/outbox with PostgreSQL', { timeoutMs: 240_000 });

const directory = makeTemporaryDirectory('outbox-postgresql');
const source = readFileSync(new URL('../../../plugins/generators/outbox/index.ts', import.meta.url), 'utf8');
const [CREATE = ''] = /CREATE TABLE outbox .*/.exec(source) ?? [];
const HANDLER = `import { defineHandler } from '${new URL('../../core/hooks/index.js', import.meta.url)}';
export default defineHandler({ name: 'list', state: true, create: () => ({ handle: ({ data }, { state = [] }) => ({ state: [...state, data] }) }) });`;
const POLLING = { everyMs: 100 };

let database: Postgresql;
let driver = '';
let runtime: Runtime | null = null;
let child: ThreadkeeperProcess | null = null;
let tests = 0;

t.before(async () => {
  driver = writeDocumentedDriver(directory.path);
  writeFileSync(join(directory.path, 'list.mjs'), HANDLER);
  database = await startPostgresql();
});
t.before.each(async () => {
  tests += 1;
  await database.query(`DROP TABLE IF EXISTS outbox; ${CREATE}`);
});
t.after.each(async () => {
  await child?.kill9();
  await runtime?.close();
});
t.after(async () => {
  await database.remove();
  directory.remove();
});

function configOf(pipeline: object = {}) {
  const generator = { use: 'outbox', options: { driver, connection: database.connection, everyMs: 20 } };
  const handler = { use: join(directory.path, 'list.mjs'), threads: 0 };
  return {
    ensemble: { replicas: 1, clientPort: 0, dataDir: join(directory.path, `data-${tests}`) },
    pipelines: [
      {
        name: 'shop',
        topic: 'orders',
        propagator: { use: 'log', options: { partitions: 2 } },
        generator,
        handler,
        ...pipeline,
      },
    ],
  };
}

async function run(): Promise<void> {
  runtime = await start({ config: configOf(), log: () => undefined });
}

async function runProcess(): Promise<void> {
  const file = join(directory.path, 'threadkeeper.json');
  writeFileSync(file, JSON.stringify(configOf()));
  child = await startThreadkeeper([file], { cwd: directory.path });
}

const insert = (key: string, from: number, to = from): string =>
  `INSERT INTO outbox (type, partitionkey, data) SELECT 'placed', '${key}', n FROM generate_series(${from}, ${to}) n`;
const emptied = () => eventually(async () => (await database.query('SELECT 1 FROM outbox')).length === 0, POLLING);
const reports = (problem: RegExp) =>
  eventually(() => problem.test(runtime?.pipelines.status().pipelines[0]?.generatorProblem ?? ''));

/** @returns a function that ends the transaction */
async function begin(sql: string): Promise<(end: 'COMMIT' | 'ROLLBACK') => Promise<void>> {
  const client = new pg.Client(database.connection);
  await client.connect();
  await client.query(`BEGIN; ${sql}`);
  return (end) => client.query(end).then(() => client.end());
}

async function stateOf(key: string): Promise<unknown> {
  await emptied();
  await runtime?.pipelines.drain('shop');
  return await runtime?.stateOf('shop', key);
}

/** Kills the process after it has stored the events of these rows, and before it has deleted them. */
async function killBeforeDelete(rows: string): Promise<void> {
  await database.query(rows);
  const unlock = await begin('LOCK TABLE outbox IN SHARE MODE');
  await runProcess();
  await eventually(async () => (await database.query('SELECT 1 FROM pg_locks WHERE NOT granted')).length > 0, POLLING);
  await child?.kill9();
  await unlock('ROLLBACK');
}

t('each committed row counts once, with late commits, rollbacks, a crash of the database and kills', async () => {
  const late = await begin(insert('late', 1));
  const undone = await begin(insert('late', 2));
  await runProcess();
  await database.query(insert('ada', 1, 300));
  await emptied();
  await Promise.all([late('COMMIT'), undone('ROLLBACK')]);
  await database.query(insert('ada', 301, 600));
  await database.stop('SIGQUIT');
  await database.start();
  await emptied();
  await database.query(insert('ada', 601, 900));
  await child?.kill9();
  await killBeforeDelete(insert('ada', 901, 1200));
  await run();
  assert.equal([await stateOf('ada'), await stateOf('late')], [Array.from({ length: 1200 }, (_, at) => at + 1), [1]]);
});

t('after a kill, a stored row is not read again, and another row with its id is not deleted', async () => {
  await killBeforeDelete(insert('ada', 1, 2));
  await database.query("UPDATE outbox SET data = '7' WHERE id = 2");
  await run();
  assert.equal(await stateOf('ada'), [1, 2, 7]);
});

t('an outage, a missing table and a delete without effect are reported and outlasted', async () => {
  await database.query('DROP TABLE outbox');
  await database.stop('SIGINT');
  await run();
  await reports(/the database is unavailable/);
  await database.start();
  await reports(/"outbox" does not exist/);
  await database.query(`${CREATE} CREATE RULE keep AS ON DELETE TO outbox DO INSTEAD NOTHING; ${insert('ada', 1)}`);
  await reports(/deleted rows are still in outbox/);
  await database.query('DROP RULE keep ON outbox');
  await reports(/^$/);
  assert.equal(await stateOf('ada'), [1]);
});

t('a bad row is a dead letter, and large ids, integer keys and timestamps read right', async () => {
  await database.query(`ALTER TABLE outbox ADD notbefore TIMESTAMPTZ DEFAULT '2001-01-01', ALTER partitionkey TYPE INT USING 0;
    INSERT INTO outbox VALUES (1, 'placed', 42, '{oops'), (9007199254740993, 'placed', 42, '{"id": 9007199254740993}')`);
  await run();
  assert.equal(await stateOf('42'), [{ id: '9007199254740993' }]);
  assert.match(runtime?.pipelines.deadLetters()[0]?.cause.message ?? '', /the data of row 1 is not JSON/);
});

t('settings that could lose the event of a deleted row are refused', async () => {
  await assert.rejects(start({ config: configOf({ propagator: 'memory' }) }), /log or kafka/);
  await assert.rejects(start({ config: configOf({ overflow: 'drop-oldest' }) }), /overflow.*wait/);
});

t.run();
