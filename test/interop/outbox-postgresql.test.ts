/** The `outbox` generator against PostgreSQL, with the documented table and driver: each committed row takes effect once. */

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import pg from 'pg';
import { type CloudEvent, type Runtime, start } from '../../runtime/app/index.ts';
import { startTestEnsemble } from '../../runtime/app/testing.ts';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { startThreadkeeper, type ThreadkeeperProcess } from '../support/threadkeeper-process.ts';
import { type Postgresql, startPostgresql, writeDocumentedDriver } from './postgresql.ts';

const t = suite('interop/outbox with PostgreSQL');

const directory = makeTemporaryDirectory('outbox-postgresql');
const source = readFileSync(new URL('../../../plugins/generators/outbox/index.ts', import.meta.url), 'utf8');
const [CREATE = ''] = /CREATE TABLE outbox .*/.exec(source) ?? [];
const HANDLER = `import { defineHandler } from '${import.meta.resolve('threadkeeper/plugin')}';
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

function configOf(pipeline: object = {}, table = 'outbox', more: object = {}) {
  const generator = {
    use: 'outbox',
    options: { driver, connection: database.connection, everyMs: 20, table, ...more },
  };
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

/** Runs until the table has only `staying` rows. */
async function carry(table: string, sql: string, staying = 0, more: object = {}) {
  await database.query(sql);
  const events: CloudEvent[] = [];
  const lines: string[] = [];
  const config = configOf({ handler: (event: CloudEvent) => void events.push(event) }, table, more);
  runtime = await start({ config, log: (_, text) => void lines.push(text) });
  await eventually(async () => (await database.query(`SELECT 1 FROM ${table}`)).length <= staying, POLLING);
  await runtime.pipelines.drain('shop');
  const letters = runtime.pipelines.deadLetters().map(({ event }) => event);
  return { events, letters, count: (text: RegExp) => lines.filter((line) => text.test(line)).length };
}

t(
  "Prisma's table is read with its 64-bit numbers and its times in UTC, and all its columns, in the order that you name",
  async () => {
    process.env.TZ = 'Asia/Tokyo';
    const { events, count } = await carry(
      '"Outbox"',
      `CREATE TABLE "Outbox" ("id" TEXT PRIMARY KEY, "eventType" TEXT, "partitionKey" TEXT, "payload" JSONB, "notBefore" TIMESTAMP(3), "createdAt" TIMESTAMP(3));
    INSERT INTO "Outbox" SELECT gen_random_uuid(), 'placed', 'ada', '{"n": 9007199254740993}', '2001-01-01 12:00', '2002-01-01'::timestamp + n * interval '1 s' FROM generate_series(1, 250) n`,
      0,
      { orderColumn: '"createdAt"' },
    ).finally(() => delete process.env.TZ);
    const seen = events.map(({ type, partitionkey, data, notbefore }) => [type, partitionkey, data, notbefore]);
    assert.equal(seen, Array(250).fill(['placed', 'ada', { n: '9007199254740993' }, '2001-01-01T12:00:00Z']));
    const created = events.map(({ columns }) => JSON.parse(String(columns)).createdAt);
    assert.equal([created[0], new Set(created).size, count(/^\[shop/)], ['2002-01-01 00:00:01', 250, 0]);
    assert.equal(created, created.toSorted());
  },
);

t('rows with keys and random ids wait until orderColumn is set', async () => {
  await database.query(`ALTER TABLE outbox ALTER id TYPE text; INSERT INTO outbox VALUES ('b7', 'placed', 'ada', '1')`);
  const refused = await relay();
  await reports(/has ids without an order.*orderColumn/);
  assert.equal([refused.ids, await countOf('true')], [[], 1]);
  const { ids } = await relay({ orderColumn: 'id' });
  await untilNone('true');
  assert.equal(ids, ['b7']);
});

t('without a column for the data, the other columns are the data', async () => {
  const { events, count } = await carry(
    'mails',
    `CREATE TABLE mails (id serial, event_type text, partition_key text, body text, time bigint);
    INSERT INTO mails VALUES (1, 'sent', 'ada', 'hello', 1000000000), (2, 'sent', 'ada', 'hello', 1000000000000)`,
  );
  const seen = events.map(({ data, time }) => [data, time]);
  assert.equal([seen, count(/ids/)], [Array(2).fill([{ body: 'hello' }, '2001-09-09T01:46:40.000Z']), 0]);
});

t(
  'an invalid row is whole in its dead letter, and one that is too large for that stays and blocks no other',
  async () => {
    const { events, letters } = await carry(
      'blobs',
      `CREATE TABLE blobs (id serial, type text, payload bytea, shop text);
    INSERT INTO blobs VALUES (1, NULL, '7', 'a'), (2, 'x', decode('ff00', 'hex'), 'b'),
      (3, 'x', convert_to('"' || repeat('x', 17000000) || '"', 'utf8'), 'c'), (4, 'x', '8', 'd')`,
      1,
    );
    assert.equal(letters, [
      { id: '1', data: 7, columns: '{"shop":"a"}' },
      { id: '2', type: 'x', data_base64: '/wA=', columns: '{"shop":"b"}' },
    ]);
    assert.equal(
      events.map(({ data }) => data),
      [8],
    );
    await reports(/row 3 stays in blobs/);
  },
);

t('an invalid row stays if the dead-letter topic cannot take it whole', async () => {
  const broker = await startTestEnsemble({ replicas: 1, kafka: true });
  try {
    const propagator = { use: 'kafka', options: { brokers: broker.kafka.bootstrapServers, eventBytesMax: 2000 } };
    const handler = { ...configOf().pipelines[0]?.handler, deadLetter: { topic: 'small' } };
    const config = { ...configOf({ handler }), topics: { small: { propagator } } };
    await database.query(`INSERT INTO outbox (type, data) VALUES ('', '"${'x'.repeat(3000)}"'); ${insert('ada', 1)}`);
    runtime = await start({ config, log: () => undefined });
    const stall = async () => JSON.stringify((await runtime?.statusOf('shop'))?.stall);
    await eventually(async () => /dead letter of event 1 .*too large for topic small/.test(await stall()));
    assert.is((await database.query('SELECT 1 FROM outbox')).length, 2);
    await database.query('DELETE FROM outbox WHERE id = 1');
    await runtime.close();
    runtime = await start({ config, log: () => undefined });
    assert.equal(await stateOf('ada'), [1]);
  } finally {
    await runtime?.close();
    await broker.close();
  }
});

/** Restarts the pipeline with these options. */
async function relay(more: object = {}) {
  await runtime?.close();
  const [ids, lines]: [string[], string[]] = [[], []];
  const config = configOf({ handler: ({ id }: CloudEvent) => void ids.push(id) }, 'outbox', more);
  runtime = await start({ config, log: (_, text) => void lines.push(text) });
  return { ids, lines };
}

const countOf = async (condition: string) => (await database.query(`SELECT 1 FROM outbox WHERE ${condition}`)).length;

async function untilNone(condition: string): Promise<void> {
  await eventually(async () => (await countOf(condition)) === 0, POLLING);
  await runtime?.pipelines.drain('shop');
}

const ADD_SENT = 'ALTER TABLE outbox ADD "processedAt" TIMESTAMP(3)';
const UNSENT = '"processedAt" IS NULL';
const MARK_FIRST = `UPDATE outbox SET "processedAt" = '2001-01-01' WHERE id = 1`;

t(
  'a new pipeline refuses rows that another relay has marked, and with sentColumn sends and marks only the others',
  async () => {
    await database.query(`${ADD_SENT}; ${insert('ada', 1, 3)}; ${MARK_FIRST}`);
    const refused = await relay();
    await reports(/has values in processedAt.*sentColumn/);
    assert.equal([refused.ids, await countOf('true')], [[], 3]);
    const { ids, lines } = await relay({ sentColumn: 'processedAt' });
    await untilNone(UNSENT);
    assert.equal([ids, await countOf('true'), await countOf(`"processedAt" < '2002-01-01'`)], [['2', '3'], 3, 1]);
    assert.not.match(lines.join(), 'processedAt');
  },
);

t('it also refuses marks that come after its first rows, and with null it sends and deletes them', async () => {
  await database.query(`${ADD_SENT}; ${insert('ada', 1)}`);
  await relay();
  await untilNone('true');
  await database.query(`INSERT INTO outbox (type, "processedAt") VALUES ('placed', now())`);
  await relay();
  await reports(/has values in processedAt/);
  const { ids } = await relay({ sentColumn: null });
  await untilNone('true');
  assert.equal(ids, ['2']);
});

t('a pipeline with the checkpoint of an earlier release refuses marked rows too', async () => {
  await database.query(`${ADD_SENT}; ${insert('ada', 1)}`);
  runtime = await start({ config: configOf({ generator: undefined }), log: () => undefined });
  const client = runtime.client();
  const folder = '/threadkeeper/pipelines/shop';
  for (const path of ['/threadkeeper/pipelines', folder])
    if (!(await client.exists(path))) await client.create(path, '');
  await client.create(`${folder}/checkpoint`, '{"stored":[]}');
  await database.query('UPDATE outbox SET "processedAt" = now()');
  await relay();
  await reports(/has values in processedAt/);
  const { ids } = await relay({ sentColumn: null });
  await untilNone('true');
  assert.equal(ids, ['1']);
});

t('sentColumn may be a flag or a number, also in a table that is empty at first, but no status', async () => {
  const kinds = [
    ['BOOLEAN NOT NULL DEFAULT false', 'true', 'NOT sent'],
    ['SMALLINT DEFAULT 0', '1', 'sent <> 1'],
    ['BIGINT', '1000000000000', 'sent IS NULL OR sent < 1000000000000'],
    ['INTEGER', '1000000000', 'sent IS NULL OR sent < 1000000000'],
  ];
  for (const [type, mark, unsent = ''] of kinds) {
    tests += 1;
    await runtime?.close();
    await database.query(`DROP TABLE outbox; ${CREATE} ALTER TABLE outbox ADD sent ${type}`);
    const { ids } = await relay({ sentColumn: 'sent' });
    await database.query(`${insert('ada', 1, 3)}; UPDATE outbox SET sent = ${mark} WHERE id = 2`);
    await untilNone(unsent);
    assert.equal([ids, await countOf('true')], [['1', '3'], 3], type);
  }
  await database.query("ALTER TABLE outbox ADD status TEXT DEFAULT 'PENDING'");
  await relay({ sentColumn: 'status' });
  await reports(/expected a time or a boolean in sentColumn status, found "PENDING"/);
  await relay({ sentColumn: 'missing' });
  await reports(/missing does not exist/);
});

t('after a kill before its mark, a row is marked and not sent again', async () => {
  await database.query(ADD_SENT);
  await killBeforeDelete(insert('ada', 1, 2));
  runtime = await start({ config: configOf({}, 'outbox', { sentColumn: 'processedAt' }), log: () => undefined });
  await untilNone(UNSENT);
  assert.equal([await runtime.stateOf('shop', 'ada'), await countOf('true')], [[1, 2], 2]);
});

t('a DATE keeps its day in every time zone', async () => {
  process.env.TZ = 'Asia/Tokyo';
  const { events } = await carry(
    'days',
    `CREATE TABLE days (id serial, type text, due date, time date); INSERT INTO days VALUES (1, 'due', '2026-05-01', '2026-04-01')`,
  ).finally(() => delete process.env.TZ);
  assert.equal([events[0]?.data, events[0]?.time], [{ due: '2026-05-01' }, '2026-04-01T00:00:00Z']);
});

t('settings that could lose the event of a deleted row are refused', async () => {
  await assert.rejects(start({ config: configOf({ propagator: 'memory' }) }), /log or kafka/);
  await assert.rejects(start({ config: configOf({ overflow: 'drop-oldest' }) }), /overflow.*wait/);
});

t.run();
